/* volumes/hosts.c: the hosts that have a volume on record, because a stopped container there may
 * still need it. A container engine knows only the containers of its own host.
 *
 *   hosts/HOST                  HOST was a member when the volume was created, or has attached it
 *   users/HOST.waiver.released  a waiver: HOST does not need the volume
 *
 * A member with a mount is on record if it is in `hosts` and has no waiver. Without `hosts`, the
 * history of the volume is unknown, and every member counts as listed.
 *
 * A plugin or driver of an earlier release attaches a volume without knowing these rules. A waiver
 * therefore has the form of a released reader from an earlier boot: such a program deletes it on
 * HOST before any attach, and ignores it on other hosts. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/text/advice.h"

#define HOSTS_DIR "hosts"

static_assert(VOLUME_READ_ONLY == 1, "the flags in the text of a waiver");
static constexpr char WAIVER_TEXT[] = "- 1 0 0\n";

struct waiver_name {
    char text[MEMBER_NAME_MAX + sizeof WAIVER];
};

static struct waiver_name waiver_of(const char *host)
{
    struct waiver_name name;
    (void)snprintf(name.text, sizeof name.text, "%s" WAIVER, host);
    return name;
}

static int waive(struct volume_job *j, int users_dir, const char *host)
{
    if (directory_write(users_dir, waiver_of(host).text, WAIVER_TEXT) == 0)
        return 0;
    return directory_is_gone() ? entry_fail_missing(j, j->name)
                               : job_fail_errno(j, "record its hosts");
}

/* Does nothing if @hosts_dir is -1. */
static int add_host(struct volume_job *j, int hosts_dir, const char *host)
{
    if (hosts_dir < 0 || mknodat(hosts_dir, host, S_IFREG | 0644, 0) == 0 || errno == EEXIST ||
        directory_is_gone())
        return 0;
    return job_fail_errno(j, "record its hosts");
}

int hosts_init(struct volume_job *j, const struct volume_entry *e)
{
    if (requests_refresh_members(j) < 0)
        return -1;
    int users = directory_make(e->dir, USERS_DIR, 0700);
    int hosts = users < 0 ? -1 : directory_make(e->dir, HOSTS_DIR, 0700);
    int rc = hosts < 0 ? job_fail_errno(j, "create a directory") : 0;
    for (uint32_t i = 0; rc == 0 && i < j->data_hosts.count; i++) {
        const char *host = j->data_hosts.names[i];
        rc = add_host(j, hosts, host);
        if (rc == 0 && strcmp(host, j->host.name) != 0)
            rc = waive(j, users, host);
    }
    directory_close(hosts);
    directory_close(users);
    return rc;
}

/* Sets *@dir to -1 if the volume has no `hosts`. */
static int open_hosts(struct volume_job *j, const struct volume_entry *e, int *dir)
{
    *dir = directory_open(e->dir, HOSTS_DIR);
    return *dir >= 0 || directory_is_absent() ? 0 : job_fail_errno(j, "read its hosts");
}

int hosts_record(struct volume_job *j, const struct volume_entry *e, int users_dir)
{
    int hosts;
    int rc = open_hosts(j, e, &hosts) < 0 ? -1 : add_host(j, hosts, j->host.name);
    directory_close(hosts);
    if (rc < 0 || unlinkat(users_dir, waiver_of(j->host.name).text, 0) == 0 || directory_is_gone())
        return rc;
    return job_fail_errno(j, "record its hosts");
}

/* A full filesystem has no room for a waiver, but the host can still leave `hosts`. */
int hosts_release(struct volume_job *j, const struct volume_entry *e, int users_dir,
                  const char *host)
{
    if (waive(j, users_dir, host) == 0)
        return 0;
    int hosts = j->error.code == VOLUME_NO_SPACE ? directory_open(e->dir, HOSTS_DIR) : -1;
    int rc = hosts < 0 ? -1 : unlinkat(hosts, host, 0);
    directory_close(hosts);
    return rc;
}

/* Returns 1 if @dir has the entry @name, and otherwise 0 or -1. */
static int has_file(struct volume_job *j, int dir, const char *name)
{
    struct stat st;
    if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) == 0)
        return 1;
    return directory_is_gone() ? 0 : job_fail_errno(j, "read its hosts");
}

int hosts_find(struct volume_job *j, const struct volume_entry *e, int users_dir,
               struct volume_hosts *found)
{
    int hosts;
    found->count = 0;
    if (requests_refresh_members(j) < 0 || open_hosts(j, e, &hosts) < 0)
        return -1;
    int rc = 0;
    for (uint32_t i = 0; rc == 0 && i < j->data_hosts.count; i++) {
        const char *host = j->data_hosts.names[i];
        int is_listed = hosts < 0 ? 1 : has_file(j, hosts, host);
        int is_waived = is_listed > 0 ? has_file(j, users_dir, waiver_of(host).text) : 0;
        if (is_listed < 0 || is_waived < 0)
            rc = -1;
        else if (is_listed && !is_waived)
            text_copy(found->names[found->count++], sizeof found->names[0], host);
    }
    directory_close(hosts);
    return rc;
}

static bool has_others(const struct volume_job *j, const struct volume_hosts *hosts)
{
    return hosts->count > (volume_hosts_contain(hosts, j->host.name) ? 1U : 0U);
}

static int waive_own(struct volume_job *j, int users_dir)
{
    if (waive(j, users_dir, j->host.name) == 0)
        return 0;
    if (j->error.code != VOLUME_NO_SPACE)
        return -1;
    return job_fail(j, VOLUME_NO_SPACE,
                    "it was not removed, because a stopped container on another host may need it, "
                    "and there is no space to record that this host does not; remove it for all "
                    "hosts with %s",
                    COMMAND("volume remove %s", j->name));
}

/* Of two hosts that write their waivers and then read again, at least one finds no other host. The
 * last host writes none, so that it has an undeleted volume on record again. */
int hosts_withdraw(struct volume_job *j, const struct volume_entry *e, int users_dir)
{
    struct volume_hosts found;
    char names[MEMBERS_MAX * (MEMBER_NAME_MAX + 2)] = "";
    if (hosts_find(j, e, users_dir, &found) < 0)
        return -1;
    if (has_others(j, &found) && volume_hosts_contain(&found, j->host.name) &&
        (job_check_wanted(j) < 0 || waive_own(j, users_dir) < 0 ||
         hosts_find(j, e, users_dir, &found) < 0))
        return -1;
    if (!has_others(j, &found))
        return 0;
    for (uint32_t i = 0; i < found.count; i++) {
        size_t size = strlen(names);
        (void)snprintf(names + size, sizeof names - size, "%s%s", i ? ", " : "", found.names[i]);
    }
    return job_fail(j, VOLUME_IN_USE,
                    "it was not removed, because a stopped container on %s %s may need it; remove "
                    "it with the container engine there too, or for all hosts with %s",
                    found.count > 1 ? "hosts" : "host", names,
                    COMMAND("volume remove %s", j->name));
}
