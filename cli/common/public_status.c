#include "cli/common/public_status.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/exit_codes.h"
#include "base/linux/mountinfo.h"
#include "base/text/complain.h"
#include "cli/common/locate.h"

/* Only root's mounts are trusted: any user can mount a filesystem of this type. */
static bool is_public(const struct mountinfo *mount)
{
    return mount->user == 0 && access(mount->source, X_OK) < 0 && errno == EACCES;
}

/* A bind mount of a subdirectory has no .paxfs. */
static bool is_root_of(const struct mountinfo *mount, const void *source)
{
    return mount->is_whole && is_public(mount) && strcmp(mount->source, source) == 0;
}

int public_status_find(const char *given, char dir[PATH_MAX])
{
    char wanted[PATH_MAX], source[PATH_MAX] = "";
    struct mountinfo mount;
    if (given ? mountinfo_resolve(given, wanted) < 0 : locate_mounted(wanted) != -ENOENT)
        return -ENOENT;
    bool is_selected = given != NULL;
    if (!given && locate_current(&mount) && is_public(&mount)) {
        memcpy(wanted, mount.source, sizeof wanted);
        is_selected = true;
    }
    for (unsigned i = 0; mountinfo_paxfs(i, &mount) == 0; i++) {
        if (!is_public(&mount))
            continue;
        if (is_selected && strcmp(wanted, mount.dir) != 0 && strcmp(wanted, mount.source) != 0)
            continue;
        if (source[0] && strcmp(source, mount.source) != 0) {
            complain("several paxfs filesystems are mounted on this host; select one with --state "
                     "DIR");
            return -EEXIST;
        }
        memcpy(source, mount.source, sizeof source);
    }
    if (!source[0] || mountinfo_find(is_root_of, source, &mount) < 0)
        return -ENOENT;
    memcpy(dir, mount.dir, sizeof mount.dir);
    return 0;
}

/* The text begins with `NAME: VERDICT`, and the JSON with `{"health": "VERDICT"`. */
static int exit_code_of(const char *text)
{
    const char *verdict = text + strcspn(text, ":");
    verdict += strspn(verdict, ": \"");
    if (strncmp(verdict, "fine", strlen("fine")) == 0)
        return STATUS_FINE;
    return strncmp(verdict, "degraded", strlen("degraded")) == 0 ? STATUS_DEGRADED
                                                                 : STATUS_NOT_WORKING;
}

int public_status_print(FILE *out, const char *dir, bool json)
{
    char path[PATH_MAX + 32], *text = NULL;
    size_t room = 0;
    int code = STATUS_NOT_WORKING;
    snprintf(path, sizeof path, "%s/.paxfs/status%s", dir, json ? ".json" : "");
    FILE *file = fopen(path, "re");
    if (file && getdelim(&text, &room, '\0', file) > 0) {
        fputs(text, out);
        code = exit_code_of(text);
    } else {
        code = errno == ENOTCONN ? STATUS_NO_DAEMON : code;
        complain("status: cannot read %s: %s; run the command as root", path, strerror(errno));
    }
    free(text);
    if (file)
        fclose(file);
    return code;
}
