/* Reports what the daemon has found out about the kernel. A limit is not a warning, because the
 * usual kernels of distributions have some. */
#include "cli/doctor/doctor.h"

#include <sys/utsname.h>

static const struct {
    const char *key, *cost;
} features[] = {
    {"resends_requests",
     "a crash of the daemon breaks all open files, and it cannot restart while a call waits for a "
     "lock or a quorum; Linux 6.9 removes these limits"},
    {"caches_names",
     "the kernel may cache no names, because it does not invalidate them reliably, so paths are "
     "many times slower to resolve; Linux 7.1.4, and versions before 6.19, do not have this fault"},
    {"maps_direct_files",
     "cache=none is unavailable, a read of a growing file can return NUL bytes, and writes through "
     "O_RDWR descriptors are not atomic; Linux 6.6 removes these limits"},
};

void doctor_look_at_kernel(struct doctor *d)
{
    struct findings *f = &d->findings;
    struct utsname name = {0};
    (void)uname(&name);
    const msgpack_object *mount = d->daemon ? admin_get(&d->status.result, "mount") : NULL;
    const msgpack_object *kernel = mount ? admin_get(mount, "kernel") : NULL;
    if (!kernel) {
        findings_add(f, FINDING_OK, "kernel", NULL,
                     "Linux %s; its limits are shown once a daemon serves a mount", name.release);
        return;
    }
    findings_add(
        f, FINDING_OK, "kernel", NULL, "Linux %s; its invalidation of names was %s", name.release,
        admin_get_bool(kernel, "names_probed", false) ? "tested" : "judged by that version number");
    for (size_t i = 0; i < ARRAY_COUNT(features); i++)
        if (!admin_get_bool(kernel, features[i].key, true))
            findings_add(f, FINDING_OK, "kernel", NULL, "%s", features[i].cost);
}
