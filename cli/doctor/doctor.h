/* cli/doctor/doctor.h: what the parts of `paxfs doctor` share. Each looks at one thing, and
 * says what it finds; none needs a quorum, and none waits for long. */
#ifndef MOUNT_HELPER_DOCTOR_H
#define MOUNT_HELPER_DOCTOR_H

#include <stdbool.h>

#include "cli/doctor/findings.h"
#include "state/config.h"
#include "state/token.h"
#include "rpc/admin.h"

struct doctor {
    struct findings findings;
    const char *state_dir;
    struct config config;
    pid_t daemon;                 /* 0: none answers */
    struct admin_response status; /* only if a daemon answers */
};

/* doctor_host.c: this host, paxfs or not. @daemon: whose limits count; 0: this process's. */
void doctor_look_at_host(struct findings *f, const char *state_dir, pid_t daemon);
/* doctor_kernel.c */
void doctor_look_at_kernel(struct doctor *d);
/* doctor_denials.c */
void doctor_look_at_denials(struct doctor *d);
/* doctor_updatedb.c. @dir: the mount point. */
void doctor_look_at_updatedb(struct findings *f, const char *dir);
/* doctor_state.c: the state directory, its disk, and the address that it names */
void doctor_look_at_state(struct doctor *d);
/* The disk of @dir. */
void doctor_look_at_disk(struct findings *f, const char *dir);
/* Whether a daemon could listen on @address. */
void doctor_look_at_free_address(struct findings *f, const char *address);
/* doctor_before.c: a host without a state directory. @token: of the cluster that it is to join;
 * NULL: none was given */
void doctor_look_before(struct findings *f, const struct token *token);
/* doctor_mount.c */
void doctor_look_at_mount(struct doctor *d);
/* doctor_members.c: the daemon, and the other hosts */
void doctor_look_at_members(struct doctor *d);
/* Tries to connect from @own to a host that is not connected. */
void doctor_look_at_way(struct findings *f, const char *name, const char *address, const char *own);
/* Warns a host that has just joined of what its members told of users and firewalls. */
void doctor_tell_newcomer(const char *state_dir);
/* Judges the daemon's answer to `examine`: what it heard of the other members. */
void doctor_judge_members(struct findings *f, const msgpack_object *examined);

#endif
