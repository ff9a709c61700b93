#include "rpc/submitted.h"

#include "base/hash.h"

/* Marks a command as a name. Names are never shared, so it has nothing to do. */
static void release_name(struct command *c)
{
    (void)c;
}

const struct command_name *command_as_name(const struct command *c)
{
    return c->release == release_name ? (const struct command_name *)(const void *)c : NULL;
}

/* The index of this very object, or `count`. */
static uint32_t index_of(const struct submitted *s, const struct command *c)
{
    uint32_t i = 0;
    while (i < s->count && s->commands[i] != c)
        i++;
    return i;
}

static void remove_at(struct submitted *s, uint32_t index)
{
    command_unref(s->commands[index]);
    s->count--;
    for (uint32_t i = index; i < s->count; i++)
        s->commands[i] = s->commands[i + 1];
}

void submitted_add(struct submitted *s, const struct message *m, uint64_t author)
{
    for (uint32_t i = 0; m->kind == MESSAGE_SUBMIT && i < m->submit.count; i++) {
        struct command *c = m->submit.commands[i];
        if (c->size < SUBMITTED_SIZE_MIN || c->node != author || !c->release ||
            index_of(s, c) < s->count)
            continue;
        if (s->count == SUBMITS_MAX)
            remove_at(s, 0);
        s->commands[s->count++] = command_ref(c);
    }
}

void submitted_sweep(struct submitted *s)
{
    for (uint32_t i = s->count; i > 0; i--)
        if (atomic_load(&s->commands[i - 1]->refs) == 1)
            remove_at(s, i - 1);
}

void submitted_clear(struct submitted *s)
{
    while (s->count > 0)
        remove_at(s, s->count - 1);
}

static struct command *name_of(const struct command *c, struct command_name *name)
{
    *name = (struct command_name){.command = {.refs = 1,
                                              .node = c->node,
                                              .epoch = c->epoch,
                                              .sequence = c->sequence,
                                              .low = c->low,
                                              .release = release_name},
                                  .hash = XXH3_64bits(c->bytes, c->size)};
    return &name->command;
}

bool submitted_abridge(struct submitted *s, const struct message *m, struct abridged_p2a *out)
{
    if (s->count == 0 || m->kind != MESSAGE_P2A)
        return false;
    uint32_t count_before = s->count;
    out->message = *m;
    out->message.p2a.pvalues = out->pvalues;
    for (uint32_t i = 0; i < m->p2a.count; i++) {
        const struct pvalue *v = &m->p2a.pvalues[i];
        uint32_t index = index_of(s, v->command);
        out->pvalues[i] = *v;
        if (index == s->count)
            continue;
        out->pvalues[i].command = name_of(v->command, &out->names[i]);
        remove_at(s, index);
    }
    return s->count < count_before;
}

/* The numbers alone are not enough: a daemon that takes over a session may use a sequence number of
 * its predecessor for different bytes. */
struct command *submitted_find(const struct submitted *s, const struct command_name *name)
{
    const struct command *n = &name->command;
    for (uint32_t i = 0; i < s->count; i++) {
        struct command *c = s->commands[i];
        if (c->sequence == n->sequence && c->epoch == n->epoch && c->node == n->node &&
            c->low == n->low && XXH3_64bits(c->bytes, c->size) == name->hash)
            return c;
    }
    return NULL;
}
