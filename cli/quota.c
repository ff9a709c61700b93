/* cli/quota.c: `paxfs quota`: manages directory quotas. */
#include "cli/common/commands.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/limits.h"
#include "base/text/advice.h"
#include "base/text/arguments.h"
#include "base/text/complain.h"
#include "base/text/quantity.h"
#include "base/text/units.h"
#include "cli/common/asking.h"
#include "cli/common/changed.h"
#include "cli/common/locate.h"
#include "cli/common/usage.h"
#include "cli/path/given_path.h"
#include "mount-helper/mount_fault.h"
#include "volumes/ownership.h"

enum { POLL_US = 100000, CELL_SIZE = UNITS_TEXT_SIZE };

static const char usage[] =
    "usage: paxfs quota set DIR [--bytes SIZE|none] [--inodes COUNT|none] [--json]\n"
    "       paxfs quota list [DIR] [--json]\n"
    "       paxfs quota remove DIR [--json]\n"
    "       paxfs quota take|share DIR [--force] [--json]\n"
    "       paxfs quota release DIR [--json]\n"
    "All forms accept --state DIR|MNT.\n"
    "A quota limits everything below DIR, on all hosts. Quotas can be nested.\n"
    "set: creates the quota, or changes the given limits. It returns once the existing files are\n"
    "counted. A quota without limits only counts: getfattr -n paxfs.usage DIR\n"
    "take: from now on, only this host can change DIR. release: no host can. share: all can.\n"
    "--force takes DIR from an owner that is still alive.\n"
    "Before take, stop all programs on this host that used DIR before another host took it.\n"
    "remove: enclosing and nested quotas remain.\n"
    "SIZE is, for example, 100G, 1.5Ti or '100 GiB' (powers of 1024), or 100GB (powers of 1000).\n"
    "COUNT is, for example, 5000, 100k or 1M (powers of 1000).\n";

struct target {
    const char *dir, *state, *bytes, *inodes; /* as they were typed, or NULL */
    bool is_forced;
    print_value *print;
    const msgpack_object_array *previous; /* for `set`: the quota before it, if there was one */
    enum fs_set_verdict verdict;          /* of the change */
    /* Set by locate(). */
    char state_dir[PATH_MAX];
    uint64_t ino;
};

/* The path is made absolute, so that a directory with a numeric name is not taken for an inode. */
static int locate(struct target *t)
{
    char path[PATH_MAX];
    if (locate_await_quorum(t->dir) < 0)
        return -ETIMEDOUT;
    if (!realpath(t->dir, path)) {
        if (!mount_fault_report_at("quota", t->dir))
            complain("quota: %s: %s; check the path", t->dir, strerror(errno));
        return -ENOENT;
    }
    int rc = locate_named("quota", path, t->state, true, t->state_dir, &t->ino);
    return rc < 0 ? rc : 0;
}

/* ---- output ---- */

static void print_usage(FILE *out, const msgpack_object *quota, bool is_size)
{
    uint64_t used = admin_get_u64(quota, is_size ? "used_bytes" : "used_inodes", 0);
    uint64_t limit = admin_get_u64(quota, is_size ? "limit_bytes" : "limit_inodes", 0);
    char used_text[CELL_SIZE], limit_text[CELL_SIZE] = "-", percent[CELL_SIZE] = "-";
    if (is_size)
        (void)units_bytes(used, used_text);
    else
        snprintf(used_text, sizeof used_text, "%" PRIu64, used);
    if (limit && is_size)
        (void)units_bytes(limit, limit_text);
    else if (limit)
        snprintf(limit_text, sizeof limit_text, "%" PRIu64, limit);
    if (limit)
        snprintf(percent, sizeof percent, "%.0f%%", 100 * (double)used / (double)limit);
    fprintf(out, "%10s %10s %5s  ", used_text, limit_text, percent);
}

static void print_owner(FILE *out, const msgpack_object *quota)
{
    char owner[MEMBER_NAME_MAX + 1];
    const msgpack_object_array *barred = admin_get_array(quota, "barred");
    for (uint32_t i = 0; i < barred->size; i++)
        if (barred->ptr[i].type == MSGPACK_OBJECT_STR)
            fprintf(out, " (%.*s is barred)", (int)barred->ptr[i].via.str.size,
                    barred->ptr[i].via.str.ptr);
    if (!admin_get_bool(quota, "exclusive", false))
        return;
    admin_get_text(quota, "owner", owner, sizeof owner, "");
    fprintf(out, " (exclusive, %s%s)", owner[0] ? "owned by " : "no owner", owner);
}

static void print_table(FILE *out, const msgpack_object *result)
{
    const msgpack_object_array *quotas = admin_get_array(result, "quotas");
    if (quotas->size == 0)
        fputs("no quotas\n", out);
    else
        fprintf(out, "%10s %10s %5s  %10s %10s %5s  %s\n", "BYTES", "LIMIT", "USE", "INODES",
                "LIMIT", "USE", "DIRECTORY");
    for (uint32_t i = 0; i < quotas->size; i++) {
        const msgpack_object *quota = &quotas->ptr[i];
        char path[PATH_MAX], unknown[CELL_SIZE];
        snprintf(unknown, sizeof unknown, "inode %" PRIu64, admin_get_u64(quota, "inode", 0));
        print_usage(out, quota, true);
        print_usage(out, quota, false);
        fprintf(out, "%s%s", admin_get_text(quota, "path", path, sizeof path, unknown),
                admin_get_bool(quota, "counting", false) ? " (still counting)" : "");
        print_owner(out, quota);
        fputc('\n', out);
    }
}

static bool limits_differ(const msgpack_object *a, const msgpack_object *b)
{
    return admin_get_u64(a, "limit_bytes", 0) != admin_get_u64(b, "limit_bytes", 0) ||
           admin_get_u64(a, "limit_inodes", 0) != admin_get_u64(b, "limit_inodes", 0);
}

/* Prints {"quotas": [...]} with the @count maps in @quotas. */
static void print_quotas(const struct target *t, msgpack_object *quotas, uint32_t count)
{
    msgpack_object_kv pair = {
        .key = {.type = MSGPACK_OBJECT_STR, .via.str = {sizeof "quotas" - 1, "quotas"}},
        .val = {.type = MSGPACK_OBJECT_ARRAY, .via.array = {count, quotas}}};
    const msgpack_object map = {.type = MSGPACK_OBJECT_MAP, .via.map = {1, &pair}};
    if (t->previous)
        print_setting(t->print, &map,
                      changed_or(t->verdict, t->previous->size == 0 ||
                                                 limits_differ(t->previous->ptr, quotas)));
    else
        t->print(stdout, &map);
}

/* ---- list ---- */

static int ask_list(const struct target *t, const char *key, uint64_t value,
                    struct admin_response *response)
{
    struct buffer params = {0};
    pack_map(&params, 1);
    pack_key_u64(&params, key, value);
    int rc = asking_call(t->state_dir, "quota_list", &params, response);
    buffer_deinit(&params);
    return rc;
}

/* The daemon replies in pages, each with at least one quota. */
static int list_all(const struct target *t)
{
    static struct admin_response pages[QUOTAS_MAX + 1];
    static msgpack_object quotas[QUOTAS_MAX];
    uint32_t page_count = 0, count = 0;
    uint64_t after = 0;
    int rc;
    while ((rc = ask_list(t, "after", after, &pages[page_count])) == 0) {
        const msgpack_object *page = &pages[page_count++].result;
        const msgpack_object_array *list = admin_get_array(page, "quotas");
        for (uint32_t i = 0; i < list->size && count < QUOTAS_MAX; i++)
            quotas[count++] = list->ptr[i];
        after = admin_get_u64(page, "next", 0);
        if (after == 0 || page_count == ARRAY_COUNT(pages))
            break;
    }
    if (rc == 0)
        print_quotas(t, quotas, count);
    while (page_count > 0)
        admin_response_deinit(&pages[--page_count]);
    return rc ? EXIT_FAILED : EXIT_FINE;
}

/* Prints the quota of the target; with @waits, once its files are counted. */
static int list_one(const struct target *t, bool waits)
{
    for (uint32_t polls = 0;; polls++) {
        struct admin_response response;
        if (ask_list(t, "inode", t->ino, &response) < 0)
            return EXIT_FAILED;
        const msgpack_object_array *list = admin_get_array(&response.result, "quotas");
        bool exists = list->size > 0;
        bool is_done = !exists || !waits || !admin_get_bool(list->ptr, "counting", false);
        if (exists && is_done)
            print_quotas(t, list->ptr, 1);
        admin_response_deinit(&response);
        if (!exists)
            complain("quota: %s has no quota of its own; see %s", t->dir, COMMAND("quota list"));
        if (is_done)
            return exists ? EXIT_FINE : EXIT_FAILED;
        if (polls == 20)
            complain("quota: counting the files in %s; this continues if you interrupt it", t->dir);
        usleep(POLL_US);
    }
}

static int list_quotas(struct target *t)
{
    if ((t->dir ? locate(t) : locate_state_dir(t->state, t->state_dir)) < 0)
        return EXIT_FAILED;
    asking_catch_up_or_warn(t->state_dir);
    return print_report("quota list", t->dir ? list_one(t, false) : list_all(t));
}

/* ---- set and remove ---- */

/* Repeats the request while the cluster counts the files of another quota. Frees @params. */
static int change(struct target *t, const char *method, struct buffer *params)
{
    struct admin_response response;
    int rc;
    for (uint32_t polls = 0;; polls++) {
        rc = asking_call(t->state_dir, method, params, &response);
        if (rc < 0)
            break;
        t->verdict = changed_verdict(&response);
        bool is_busy = admin_get_bool(&response.result, "busy", false);
        admin_response_deinit(&response);
        if (!is_busy)
            break;
        if (polls == 20)
            complain("quota: waiting until the files of another new quota are counted");
        usleep(POLL_US);
    }
    buffer_deinit(params);
    return rc;
}

/* Adds the limit @key to @params if @text is not NULL. Returns false after an error message. */
static bool pack_limit(struct buffer *params, const char *key, const char *text)
{
    bool is_size = strcmp(key, "bytes") == 0;
    uint64_t limit = 0;
    if (text && strcmp(text, "none") != 0) {
        int rc = is_size ? quantity_parse_size(text, &limit) : quantity_parse_count(text, &limit);
        const char *problem = is_size ? "is not a size" : "is not a count";
        if (rc != -EINVAL)
            problem = rc ? "is too large" : "is less than 1";
        if (rc || limit == 0) {
            complain("quota: --%s '%s' %s; write, for example, %s, or none for no limit", key, text,
                     problem, is_size ? "100G, 100GB, '100 GiB' or 1.5T" : "5000, 100k or 1M");
            return false;
        }
    }
    if (text)
        pack_key_u64(params, key, limit);
    return true;
}

static int ask_previous(const struct target *t, struct admin_response *response)
{
    asking_catch_up(t->state_dir);
    return ask_list(t, "inode", t->ino, response);
}

static int set_quota(struct target *t)
{
    struct buffer params = {0};
    struct admin_response before;
    size_t map = pack_begin(&params, NULL);
    if (!pack_limit(&params, "bytes", t->bytes) || !pack_limit(&params, "inodes", t->inodes) ||
        locate(t) < 0 || ask_previous(t, &before) < 0) {
        buffer_deinit(&params);
        return EXIT_FAILED;
    }
    pack_key_u64(&params, "inode", t->ino);
    pack_end_map(&params, map);
    t->previous = admin_get_array(&before.result, "quotas");
    int code = change(t, "quota_set", &params) < 0 ? EXIT_FAILED : list_one(t, true);
    admin_response_deinit(&before);
    return code;
}

static int remove_quota(struct target *t)
{
    if (locate(t) < 0)
        return EXIT_FAILED;
    struct buffer params = {0};
    pack_map(&params, 1);
    pack_key_u64(&params, "inode", t->ino);
    if (change(t, "quota_remove", &params) < 0)
        return EXIT_FAILED;
    if (t->print == print_json)
        printf("{\"removed\":true,\"inode\":%" PRIu64 "}\n", t->ino);
    else
        printf("removed the quota of %s\n", ESCAPED(t->dir));
    return EXIT_FINE;
}

/* ---- take, release and share ---- */

/* ownership_release() also succeeds if another command has taken or shared the quota meanwhile. */
static int release(const struct target *t, struct ownership *o)
{
    int rc = ownership_query(t->state_dir, t->ino, o);
    if (rc == 0 && o->is_exclusive)
        rc = ownership_release(t->state_dir, t->ino, o->generation, o);
    if (rc || (o->is_exclusive && !o->owner[0]))
        return rc;
    snprintf(o->error, sizeof o->error, "%s; see %s",
             o->is_exclusive ? FORMATTED("%s has just taken it", o->owner) : "it is not exclusive",
             COMMAND("quota list"));
    return -EINVAL;
}

static int report_owner(const struct target *t, const char *verb, int rc, const struct ownership *o)
{
    if (rc)
        complain("quota: cannot %s %s: %s", verb, t->dir, o->error);
    return rc ? EXIT_FAILED : list_one(t, false);
}

static int take_quota(struct target *t)
{
    struct ownership o;
    if (locate(t) < 0)
        return EXIT_FAILED;
    int rc = ownership_take(t->state_dir, t->ino, t->is_forced ? OWNERSHIP_FORCE : 0, &o);
    return report_owner(t, "take", rc, &o);
}

static int release_quota(struct target *t)
{
    struct ownership o;
    if (locate(t) < 0)
        return EXIT_FAILED;
    int rc = release(t, &o);
    return report_owner(t, "release", rc, &o);
}

static int share_quota(struct target *t)
{
    struct ownership o;
    if (locate(t) < 0)
        return EXIT_FAILED;
    int rc = ownership_clear(t->state_dir, t->ino, t->is_forced ? OWNERSHIP_FORCE : 0, &o);
    return report_owner(t, "share", rc, &o);
}

/* ---- the command line ---- */

static const struct verb {
    const char *name;
    int (*run)(struct target *t); /* returns the exit code */
    bool needs_dir, allows_limits, allows_force;
} verbs[] = {
    {"list", list_quotas, .needs_dir = false},
    {"set", set_quota, .needs_dir = true, .allows_limits = true},
    {"remove", remove_quota, .needs_dir = true},
    {"take", take_quota, .needs_dir = true, .allows_force = true},
    {"release", release_quota, .needs_dir = true},
    {"share", share_quota, .needs_dir = true, .allows_force = true},
};

static bool accepts(const struct verb *v, const struct target *t)
{
    if (v->needs_dir && !t->dir)
        return false;
    if ((t->bytes || t->inodes) && !v->allows_limits)
        return false;
    return !t->is_forced || v->allows_force;
}

int command_quota(int argc, char **argv)
{
    struct target t = {0};
    char full[PATH_MAX];
    bool as_json = false;
    const struct argument options[] = {
        {"bytes", .text = &t.bytes}, {"inodes", .text = &t.inodes},   {"state", .text = &t.state},
        {"json", .flag = &as_json},  {"force", .flag = &t.is_forced}, {"help", 'h', .print = usage},
    };
    arguments_read(argc, argv, options, EXIT_FAILED);
    const char *verb = optind < argc ? arguments_verb(argv[optind++]) : "list";
    t.dir = optind < argc ? argv[optind++] : NULL;
    t.print = as_json ? print_json : print_table;
    usage_end(argc, argv, EXIT_FAILED);
    t.dir = given_path(t.dir, t.state, full);
    for (size_t i = 0; i < ARRAY_COUNT(verbs); i++)
        if (strcmp(verb, verbs[i].name) == 0 && accepts(&verbs[i], &t))
            return verbs[i].run(&t);
    usage_refuse(usage, EXIT_FAILED);
}
