/* base/libc.h: system calls and constants that musl, or glibc before 2.36, lacks. */
#ifndef BASE_LIBC_H
#define BASE_LIBC_H

#include <fcntl.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Macros do not conflict with the declarations of a later musl. */
#if !defined(__GLIBC__) || (__GLIBC__ == 2 && __GLIBC_MINOR__ < 36)
#define close_range(...) ((void)syscall(SYS_close_range, __VA_ARGS__))
#define fsconfig(...)    ((int)syscall(SYS_fsconfig, __VA_ARGS__))
#define fsmount(...)     ((int)syscall(SYS_fsmount, __VA_ARGS__))
#define fsopen(...)      ((int)syscall(SYS_fsopen, __VA_ARGS__))
#define fspick(...)      ((int)syscall(SYS_fspick, __VA_ARGS__))
#define open_tree(...)   ((int)syscall(SYS_open_tree, __VA_ARGS__))
#define renameat2(...)   ((int)syscall(SYS_renameat2, __VA_ARGS__))
#endif

#ifndef __GLIBC__ /* the request is signed */
#define ioctl(fd, request, argument) ioctl(fd, (int)(request), argument)
#endif

#ifndef ALLPERMS
#define ALLPERMS 07777
#endif

#ifndef S_BLKSIZE
#define S_BLKSIZE 512
#endif

#ifndef MADV_POPULATE_WRITE
#define MADV_POPULATE_WRITE 23
#endif

#ifndef STATX_ATTR_MOUNT_ROOT
#define STATX_ATTR_MOUNT_ROOT 0x2000
#endif

#ifndef OPEN_TREE_CLONE
#define OPEN_TREE_CLONE   1
#define OPEN_TREE_CLOEXEC O_CLOEXEC
#endif

/* FSPICK_EMPTY_PATH, FSOPEN_CLOEXEC or FSMOUNT_CLOEXEC, and the commands of fsconfig(). The latter
 * are enumerators in <linux/mount.h>, with which macros would conflict. */
enum { PICK_EMPTY_PATH = 8, MOUNT_API_CLOEXEC = 1 };
enum { CONFIG_SET_STRING = 1, CONFIG_CREATE = 6, CONFIG_RECONFIGURE = 7 };

#ifndef RENAME_NOREPLACE
#define RENAME_NOREPLACE (1 << 0)
#define RENAME_EXCHANGE  (1 << 1)
#endif

#endif
