#include "rpc/tls/key_list.h"

static uint32_t index_of(const struct key_list *l, uint64_t node)
{
    uint32_t i = 0;
    while (i < l->count && l->at[i].node != node)
        i++;
    return i;
}

const struct public_keys *key_list_find(const struct key_list *l, uint64_t node)
{
    uint32_t i = index_of(l, node);
    return i < l->count ? &l->at[i].keys : nullptr;
}

bool key_list_holds(const struct key_list *l, uint64_t node, const struct key_id *id)
{
    const struct public_keys *keys = key_list_find(l, node);
    return keys && public_keys_have(keys, id);
}

bool key_list_has(const struct key_list *l, const struct key_id *id)
{
    for (uint32_t i = 0; i < l->count; i++)
        if (public_keys_have(&l->at[i].keys, id))
            return true;
    return false;
}

bool key_list_excludes(const struct key_list *l, uint64_t node)
{
    const struct public_keys *keys = key_list_find(l, node);
    return keys && !key_id_is_set(&keys->key);
}

bool key_list_pin(struct key_list *l, const struct membership *m, uint64_t node,
                  const struct public_keys *keys)
{
    uint32_t i = index_of(l, node);
    if (l->version != 0 || !key_id_is_set(&keys->key) || key_list_excludes(l, node) ||
        (i < l->count && public_keys_equal(&l->at[i].keys, keys)))
        return false;
    if (i == MEMBERS_MAX)
        for (i = 0; i < MEMBERS_MAX && membership_seat(m, l->at[i].node) < MEMBERS_MAX;)
            i++;
    if (i == MEMBERS_MAX)
        return false;
    l->at[i] = (struct listed_keys){node, *keys};
    l->count += i == l->count;
    return true;
}

bool key_list_follow(struct key_list *l, const struct membership *m)
{
    if (m->version == 0 || m->version < l->version)
        return false;
    struct key_list next = {.version = m->version};
    for (const struct member *member = m->members; member < m->members + MEMBERS_MAX; member++) {
        bool is_registered = key_id_is_set(&member->keys.key);
        const struct public_keys *keys = is_registered && !key_list_excludes(l, member->node)
                                             ? &member->keys
                                             : key_list_find(l, member->node);
        if (member->node != 0 && keys)
            next.at[next.count++] = (struct listed_keys){member->node, *keys};
    }
    if (l->version != 0 && next.count == l->count &&
        memcmp(next.at, l->at, l->count * sizeof l->at[0]) == 0)
        return false;
    *l = next;
    return true;
}

/* A host that has lost its log keeps its keys under a new node ID. */
static bool has_host(const struct key_list *l, const struct listed_keys *host)
{
    return key_list_find(l, host->node) || key_list_has(l, &host->keys.key) ||
           key_list_has(l, &host->keys.next);
}

bool key_list_exclude_missing(struct key_list *l, const struct key_list *other)
{
    bool has_changed = false;
    for (uint32_t i = 0; other->version > l->version && i < l->count; i++) {
        if (key_id_is_set(&l->at[i].keys.key) && !has_host(other, &l->at[i])) {
            l->at[i].keys = (struct public_keys){};
            has_changed = true;
        }
    }
    return has_changed;
}
