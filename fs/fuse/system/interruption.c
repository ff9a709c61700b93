#include "fs/fuse/system/interruption.h"

#include <errno.h>
#include <signal.h>

#include "fs/fuse/system/caller.h"
#include "fs/fuse/system/process.h"

#define BIT_OF(number) (UINT64_C(1) << ((number) - 1))

/* The signals whose default action does not end a process. */
static constexpr uint64_t HARMLESS = BIT_OF(SIGCHLD) | BIT_OF(SIGCONT) | BIT_OF(SIGSTOP) |
                                     BIT_OF(SIGTSTP) | BIT_OF(SIGTTIN) | BIT_OF(SIGTTOU) |
                                     BIT_OF(SIGURG) | BIT_OF(SIGWINCH);
static constexpr uint64_t REQUESTS_TO_END = BIT_OF(SIGINT) | BIT_OF(SIGTERM) | BIT_OF(SIGQUIT);

/* A process that has begun to exit may have no pending signal left. Only then is it safe to ask for
 * its exit status, because that query waits for an execve(), which also closes files. */
static bool is_killed(pid_t thread, struct caller_signals s)
{
    return (s.pending & BIT_OF(SIGKILL)) || (s.is_exiting && process_was_killed(thread));
}

bool interruption_is_killed(pid_t thread)
{
    return is_killed(thread, caller_signals(thread));
}

/* The kernel usually turns a fatal signal into SIGKILL for every thread. It does not if the signal
 * dumps core, or if each thread already has a pending signal. The process could then survive, if
 * the handler of that other signal runs first and prevents the death. A tracer can discard any
 * signal but SIGKILL, as gdb does after Ctrl-C. */
static bool has_fatal_signal(struct caller_signals s)
{
    return !s.is_traced && (s.pending & ~s.caught & ~HARMLESS);
}

static bool is_excepted(pid_t thread, struct caller_signals s, enum interrupted_call call)
{
    if (call == INTERRUPTED_LOCK_WAIT)
        return s.is_hidden || (s.pending & (s.caught | ~HARMLESS));
    /* A system call that changes something begins with reads too, such as LOOKUP. */
    return call == INTERRUPTED_READ && (s.pending & REQUESTS_TO_END) && caller_only_reads(thread);
}

int interruption_error(pid_t thread, enum interrupted_call call, uint64_t waited_ns)
{
    const struct caller_signals s = caller_signals(thread);
    if (is_killed(thread, s))
        return EINTR;
    if (has_fatal_signal(s) || (s.is_hidden && waited_ns >= HIDDEN_PATIENCE_NS))
        return call == INTERRUPTED_CHANGE ? EIO : EINTR;
    return waited_ns >= INTERRUPT_PATIENCE_NS && is_excepted(thread, s, call) ? EINTR : 0;
}
