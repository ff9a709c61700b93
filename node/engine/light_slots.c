#include "node/engine/light_slots.h"

#include <stddef.h>

#include "base/assert.h"
#include "fs/stripped.h"

/* Returns the field of @m that points to its slots. It is valid only if @count is not 0. */
static struct pvalue **slots_of(struct message *m, uint32_t *count)
{
    if (m->kind == MESSAGE_P2A) {
        *count = m->p2a.count;
        return &m->p2a.pvalues;
    }
    if (m->kind == MESSAGE_DECISIONS) {
        *count = m->decisions.count;
        return &m->decisions.pvalues;
    }
    *count = m->kind == MESSAGE_P1B ? m->p1b.count : 0;
    return &m->p1b.pvalues;
}

struct sender {
    void (*send)(void *context, uint32_t to, const struct message *m);
    void *context;
};

/* Strips all commands of @m but those of the node @author, which may be 0. */
static void send_stripped(struct sender s, uint32_t to, struct message m, uint64_t author)
{
    uint32_t count;
    struct pvalue slots[ENTRIES_MAX], **field = slots_of(&m, &count);
    ASSERT(count > 0 && count <= ENTRIES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        slots[i] = (*field)[i];
        struct command *full = slots[i].command;
        struct command *stripped = full->node == author ? NULL : stripped_copy(full);
        slots[i].command = stripped ? stripped : command_ref(full);
    }
    *field = slots;
    s.send(s.context, to, &m);
    for (uint32_t i = 0; i < count; i++)
        command_unref(slots[i].command);
}

void light_slots_send(const struct configuration *c, uint32_t to, const struct message *m,
                      void (*send)(void *context, uint32_t to, const struct message *m),
                      void *context)
{
    const struct sender sender = {send, context};
    struct message copy = *m;
    uint32_t count;
    struct pvalue **slots = slots_of(&copy, &count);
    uint32_t light = count > 0 ? to & c->light : 0;
    if (to & ~light)
        send(context, to & ~light, m);
    for (uint32_t i = 0; i < count && light; i++) {
        uint64_t author = (*slots)[i].command->node;
        uint32_t own = light & UINT32_C(1) << configuration_seat(c, author);
        if (own)
            send_stripped(sender, own, copy, author);
        light &= ~own;
    }
    if (light)
        send_stripped(sender, light, copy, 0);
}

bool light_slots_are_stripped(const struct message *m)
{
    struct message copy = *m;
    uint32_t count;
    struct pvalue **slots = slots_of(&copy, &count);
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++)
        bytes += stripped_bytes((*slots)[i].command);
    for (uint32_t i = 0; m->kind == MESSAGE_SUBMIT && i < m->submit.count; i++)
        bytes += stripped_bytes(m->submit.commands[i]);
    return bytes > 0;
}
