/* A slow disk for bench/stability, loaded with LD_PRELOAD. Every sync takes 10 ms longer, and one
 * in 1,000 takes up to 1.5 s longer. */
#include <stdint.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { USUAL_US = 10000, LONGEST_US = 1500000, LONG_EVERY = 1000 };

static int sync_slowly(long call, int fd)
{
    uint32_t dice[2];
    int is_long = getrandom(dice, sizeof dice, 0) == sizeof dice && dice[0] % LONG_EVERY == 0;
    usleep(is_long ? dice[1] % LONGEST_US : USUAL_US);
    return (int)syscall(call, fd);
}

int fsync(int fd)
{
    return sync_slowly(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    return sync_slowly(SYS_fdatasync, fd);
}
