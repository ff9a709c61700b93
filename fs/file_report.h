/* fs/file_report.h: what one host tells another about the files that it changes and uses
 * (fs/exchange/exchange.h). A report replaces all earlier ones, so any may be lost or repeated. */
#ifndef FS_FILE_REPORT_H
#define FS_FILE_REPORT_H

#include <stdint.h>

enum { REPORT_CHANGED_MAX = 64, REPORT_USED_MAX = 256 };

struct changed_file {
    uint64_t ino;
    uint64_t slot; /* a reply waits until the file is settled through this one; 0: none does */
};

enum : uint32_t {
    USED_HELD = 1 << 0, /* the kernel has the inode */
    USED_OPEN = 1 << 1,
    USED_RUNS = 1 << 2,   /* it is being executed */
    USED_PINNED = 1 << 3, /* a waiting reply of the sender may keep it from being settled */
};

struct used_file {
    uint64_t ino;
    uint64_t settled; /* the kernel has all changes of the file through this slot */
    uint32_t flags;
};

struct file_report {
    uint64_t life, serial;    /* the sender's incarnation, and its clock */
    uint64_t echo_life, echo; /* those of the receiver's last report; 0: none has arrived */
    bool wants_reply;
    bool is_complete; /* `used` lists all open files, not only those that the receiver changes */
    bool is_excused;  /* the sender cannot settle anything, so nobody is to wait for it */
    uint32_t changed_count, used_count;
    struct changed_file *changed;
    struct used_file *used;
};

#endif
