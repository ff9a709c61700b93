/* base/debug/tsan_hooks.c: shows the thread sanitizer a call that it would otherwise miss. */
#include <dlfcn.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <unistd.h>

/* libuv closes descriptors through syscall(). The sanitizer would take the next descriptor with the
 * same number for the old one, and report a race between their users. */
long syscall(long sysno, ...)
{
    long a[6];
    va_list arguments;
    va_start(arguments, sysno);
    for (int i = 0; i < 6; i++) /* as in libc, which passes six registers to every call */
        a[i] = va_arg(arguments, long);
    va_end(arguments);
    if (sysno == SYS_close)
        return close((int)a[0]);
    long (*original)(long, ...) = (long (*)(long, ...))dlsym(RTLD_NEXT, "syscall");
    return original(sysno, a[0], a[1], a[2], a[3], a[4], a[5]);
}
