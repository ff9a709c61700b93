#include "node/engine/lock_pairs.h"

#include "fs/command.h"

/* The leader waits while at least two of three waits would succeed. */
enum { SCORE_TO_WAIT = 4, SCORE_MAX = 8, MISS_PENALTY = 2 };

static void on_lock_command(struct lock_pairs *p, uint64_t node, uint64_t ino, uint64_t now_ns)
{
    if (ino != p->ino) {
        p->score = 0;
    } else if (p->node != 0 && p->node != node && now_ns < p->until_ns) {
        p->score += p->score < SCORE_MAX;
        p->node = 0;
        p->has_other_work = true;
        return;
    } else if (p->node != 0) {
        p->score = p->score > MISS_PENALTY ? p->score - MISS_PENALTY : 0;
    }
    p->ino = ino;
    p->node = node;
    p->until_ns = now_ns + LOCK_PAIR_NS;
    p->has_other_work |= p->is_waiting;
    p->is_waiting = p->score >= SCORE_TO_WAIT;
}

/* A postponed flush would also delay the announcement of this command's decision. */
static void on_other_command(struct lock_pairs *p)
{
    *p = (struct lock_pairs){.has_other_work = true};
}

static void on_submit(struct lock_pairs *p, const struct command *command, uint64_t now_ns)
{
    struct fs_command c;
    bool is_lock = fs_command_has_op(command->bytes, command->size, FS_LOCK) ||
                   fs_command_has_op(command->bytes, command->size, FS_UNLOCK);
    if (is_lock && fs_command_decode(command->bytes, command->size, &c) == 0)
        on_lock_command(p, command->node, c.ino, now_ns);
    else
        on_other_command(p);
}

void lock_pairs_on_event(struct lock_pairs *p, const struct event *event)
{
    const struct message *m = event->kind == EVENT_MESSAGE ? event->message.message : NULL;
    if (event->kind == EVENT_FLUSH)
        p->is_waiting = p->has_other_work = false;
    else if (event->kind == EVENT_SUBMIT)
        on_other_command(p);
    else if (event->kind == EVENT_READ || (m && m->kind == MESSAGE_READ))
        p->has_other_work = true;
    else if (m && m->kind == MESSAGE_SUBMIT)
        for (uint32_t i = 0; i < m->submit.count; i++)
            on_submit(p, m->submit.commands[i], event->now_ns);
}

uint64_t lock_pairs_wait_ns(const struct lock_pairs *p, uint64_t now_ns)
{
    return p->is_waiting && !p->has_other_work && now_ns < p->until_ns ? p->until_ns - now_ns : 0;
}
