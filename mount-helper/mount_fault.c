#include "mount-helper/mount_fault.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/linux/mountinfo.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "mount-helper/mounting.h"
#include "mount-helper/mountpoint.h"

/* The mount learns of the end of a fence one tick later than the store. */
enum { CHECKS = 10, CHECK_US = 50000 };

/* The status also has a reason `host_fenced` for each other fenced host. */
static bool is_own_fault(const msgpack_object *status, const msgpack_object *reason)
{
    char code[32], own[MEMBER_NAME_MAX + 1], member[MEMBER_NAME_MAX + 1];
    admin_get_text(admin_get(status, "node"), "name", own, sizeof own, "");
    admin_get_text(reason, "code", code, sizeof code, "");
    admin_get_text(reason, "member", member, sizeof member, "");
    return strcmp(code, "mount_stopped") == 0 ||
           (strcmp(code, "host_fenced") == 0 && strcmp(member, own) == 0);
}

static bool find_fault(const char *state_dir, char text[ADVICE_SIZE], char remedy[ADVICE_SIZE])
{
    struct admin_response status;
    if (daemon_status(state_dir, &status) < 0)
        return false;
    const msgpack_object_array *reasons = admin_get_array(&status.result, "reasons");
    bool is_found = false;
    for (uint32_t i = 0; i < reasons->size && !is_found; i++) {
        is_found = is_own_fault(&status.result, &reasons->ptr[i]);
        admin_get_text(&reasons->ptr[i], "text", text, ADVICE_SIZE, "");
        admin_get_text(&reasons->ptr[i], "what_to_do", remedy, ADVICE_SIZE, "");
    }
    admin_response_deinit(&status);
    return is_found;
}

bool mount_fault_exists(const char *state_dir)
{
    char text[ADVICE_SIZE], remedy[ADVICE_SIZE];
    return find_fault(state_dir, text, remedy);
}

bool mount_fault_report(const char *prefix, const char *state_dir)
{
    char text[ADVICE_SIZE], remedy[ADVICE_SIZE];
    for (int i = 0; i < CHECKS; i++) {
        if (!find_fault(state_dir, text, remedy))
            return false;
        usleep(CHECK_US);
    }
    complain("%s: %s; %s", prefix, text, remedy);
    return true;
}

/* Only the part of @path up to the mount point can be resolved. */
static bool resolve_start(const char *path, char resolved[PATH_MAX])
{
    char directory[PATH_MAX] = "", whole[2 * PATH_MAX];
    if (path[0] != '/' && !getcwd(directory, sizeof directory))
        return false;
    snprintf(whole, sizeof whole, "%s%s%s", directory, directory[0] ? "/" : "", path);
    while (mountinfo_resolve(whole, resolved) < 0) {
        char *slash = strrchr(whole, '/');
        if (!slash || slash == whole)
            return false;
        *slash = '\0';
    }
    return true;
}

static bool report_unmounted(const char *prefix, const char *dir)
{
    char note[PATH_MAX + sizeof MOUNTPOINT_NOTE];
    snprintf(note, sizeof note, "%s/" MOUNTPOINT_NOTE, dir);
    if (access(note, F_OK) < 0)
        return false;
    complain("%s: paxfs is not mounted on %s; see %s", prefix, dir, COMMAND("status"));
    return true;
}

static bool report_at(const char *prefix, const char *path)
{
    struct mountinfo mount;
    char resolved[PATH_MAX];
    if (!resolve_start(path, resolved) || mountinfo_of(resolved, &mount) < 0)
        return false;
    if (strcmp(mount.type, PAXFS_MOUNT_TYPE) != 0)
        return report_unmounted(prefix, resolved);
    if (mount.user != 0 && mount.user != geteuid())
        return false;
    advice_set_state(mount.source);
    if (mounting_state(mount.dir, mount.source) != MOUNT_DEAD)
        return mount_fault_report(prefix, mount.source);
    complain("%s: no daemon serves the mount on %s; see %s", prefix, mount.dir, COMMAND("status"));
    return true;
}

bool mount_fault_report_at(const char *prefix, const char *path)
{
    int error = errno;
    bool is_reported = report_at(prefix, path);
    errno = error;
    return is_reported;
}
