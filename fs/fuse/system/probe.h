/* fs/fuse/system/probe.h: a FUSE connection for a test of the kernel. It is attached to no
 * directory. The caller serves it, while child processes make the calls. */
#ifndef FS_FUSE_SYSTEM_PROBE_H
#define FS_FUSE_SYSTEM_PROBE_H

#include <stdint.h>
#include <sys/types.h>

#include <linux/fuse.h>

enum { PROBE_POLL_NS = 100000 };

struct probe {
    int device, root;
    uint64_t deadline_ns;
};

struct probe_request {
    struct fuse_in_header header;
    union {
        struct fuse_init_in init;
        struct fuse_read_in read;
        char bytes[2 * FUSE_MIN_READ_BUFFER];
    };
};

/* Fails without the right to mount. The caller closes both descriptors. */
bool probe_open(struct probe *p);
bool probe_has_time(const struct probe *p);
/* Waits for up to PROBE_POLL_NS. */
bool probe_has_request(const struct probe *p);
/* Waits until the deadline. */
bool probe_receive(const struct probe *p, struct probe_request *request);
/* @result: the size of @reply, or a negative errno. */
bool probe_reply(const struct probe *p, const struct probe_request *request, void *reply,
                 int result);
/* Waits for a request, which must have @opcode, and sends it @reply. */
bool probe_serve(const struct probe *p, uint32_t opcode, void *reply, int size);
bool probe_serve_init(const struct probe *p);

/* Runs @step in a process that ends with this one. Returns its ID, or -1. */
pid_t probe_start(const struct probe *p, void (*step)(const struct probe *p));
bool probe_has_exited(pid_t child);
/* Kills and reaps @child, after the device was closed. Returns its exit code, or 0 without one. */
int probe_end(pid_t child);

#endif
