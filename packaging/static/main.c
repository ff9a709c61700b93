/* The program of the static archive. It contains all programs except paxfs-holder, so that the
 * libraries are included once, and runs the one whose name it was given. */
#include <nss.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "fs/fuse/inotify/replayer.h"
#include "fs/fuse/system/gauge.h"

/* CMakeLists.txt gives these names to the main() of each program. */
int paxfs_main(int argc, char **argv);
int paxfsd_main(int argc, char **argv);
int mount_paxfs_main(int argc, char **argv);
int paxfs_csi_main(int argc, char **argv);
int paxfs_docker_main(int argc, char **argv);

/* nsswitch.conf and openssl.cnf can name shared libraries of the host. Those need the host's C
 * library, and crash in a program that contains another one. */
static bool avoid_host_modules(void)
{
    return __nss_configure_lookup("hosts", "files dns") == 0 &&
           __nss_configure_lookup("passwd", "files") == 0 &&
           __nss_configure_lookup("group", "files") == 0 &&
           OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) == 1;
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        int (*run)(int argc, char **argv);
    } programs[] = {
        {"paxfsd", paxfsd_main},           {REPLAYER_NAME, paxfsd_main},
        {"mount.paxfs", mount_paxfs_main}, {"mount.fuse.paxfs", mount_paxfs_main},
        {"paxfs-csi", paxfs_csi_main},     {"paxfs-docker", paxfs_docker_main},
        {GAUGE_NAME, paxfsd_main},
    };
    if (!avoid_host_modules()) {
        (void)fputs("paxfs: cannot initialize name resolution and OpenSSL; check that the host has "
                    "free memory, and that /etc/nsswitch.conf is valid\n",
                    stderr);
        return 1;
    }
    for (size_t i = 0; argc > 0 && i < ARRAY_COUNT(programs); i++)
        if (strcmp(basename(argv[0]), programs[i].name) == 0)
            return programs[i].run(argc, argv);
    return paxfs_main(argc, argv);
}
