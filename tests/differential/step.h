/* tests/differential/step.h: one thing a program may do to files, with everything it depends on
 * written down: the same step can be done on any directory, and again. A sequence is made from a
 * seed alone, without looking at what its steps do: so some may be left out and the others keep
 * their meaning, which is what makes shrinking work. */
#ifndef DIFFERENTIAL_STEP_H
#define DIFFERENTIAL_STEP_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/prng.h"

enum { PATH_SIZE_MAX = 300, HANDLES_MAX = 8, HOSTS_MAX = 8, USERS_COUNT = 3 };

enum op {
    /* by path */
    OP_OPEN, /* into a handle */
    OP_STAT,
    OP_ACCESS,
    OP_READLINK,
    OP_MKDIR,
    OP_RMDIR,
    OP_UNLINK,
    OP_RENAME,
    OP_LINK,
    OP_SYMLINK,
    OP_MKNOD,
    OP_CHMOD,
    OP_CHOWN,
    OP_UTIMENS,
    OP_TRUNCATE,
    OP_LIST,
    OP_LIST_IN_PARTS, /* and again from a place in the middle */
    OP_TMPFILE,       /* O_TMPFILE into a handle */
    OP_SETXATTR,
    OP_GETXATTR,
    OP_LISTXATTR,
    OP_REMOVEXATTR,
    OP_SET_ACL,
    OP_GET_ACL,
    OP_COPY, /* copy_file_range from one file to another */
    OP_TREE, /* compare all there is */
    /* by handle, on the host it was opened on */
    OP_CLOSE,
    OP_READ,
    OP_WRITE,
    OP_PREAD,
    OP_PWRITE,
    OP_SEEK,
    OP_SEEK_DATA, /* or SEEK_HOLE */
    OP_FSTAT,
    OP_FTRUNCATE,
    OP_FALLOCATE,
    OP_FSYNC,
    OP_FCHMOD,
    OP_FCHOWN,
    OP_FUTIMENS,
    OP_SETFL,
    OP_MMAP_READ,
    OP_MMAP_WRITE,
    OP_FLOCK,       /* never waits, as the next */
    OP_OFD_LOCK,    /* or asks who has it */
    OP_LINK_HANDLE, /* linkat(AT_EMPTY_PATH): gives an unlinked file no name again */
    /* by handle, only in the sequences of descriptors.h */
    OP_IO_OPEN,
    OP_IO_READ,
    OP_IO_WRITE,
    OP_IO_INVALID, /* a write from an invalid address */
    OP_IO_REFUSED, /* a write during a fault */
    OP_COUNT,
};

struct step {
    enum op op;
    uint32_t number; /* in its sequence */
    uint8_t host;    /* whose mount */
    uint8_t user;    /* 0: root */
    uint8_t handle;  /* which */
    char a[PATH_SIZE_MAX],
        b[PATH_SIZE_MAX]; /* paths below the root of the sequence; xattr name in b */
    int flags;
    uint32_t mode, uid, gid;
    int64_t offset, size;
};

extern const struct user {
    uint32_t uid, gid;
} users[USERS_COUNT];

/* The next step of the sequence that @p makes. */
void step_make(struct prng *p, uint32_t number, uint32_t hosts, struct step *s);
/* As a line that a person and step_parse() can read, without its end. */
void step_print(FILE *out, const struct step *s);
/* False: it is none. What follows a '#' is for people. @line is changed. */
bool step_parse(char *line, uint32_t hosts, struct step *s);

#endif
