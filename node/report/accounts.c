#include "node/report/accounts.h"

#include <errno.h>
#include <grp.h>
#include <pthread.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "rpc/codec.h"

#define NOBODY_FIRST 65534

static_assert(ACCOUNTS_MAX * ACCOUNT_SIZE <= ACCOUNTS_SIZE_MAX, "they fit a message");

static void add(struct accounts *a, bool is_group, const char *name, uint32_t id)
{
    if (a->count == ACCOUNTS_MAX)
        return;
    struct account *at = &a->list[a->count++];
    *at = (struct account){.hash = XXH3_64bits(name, strlen(name)), .id = id, .is_group = is_group};
    snprintf(at->name, sizeof at->name, "%s", name);
}

void accounts_read(struct accounts *a, const char *passwd, const char *group)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* musl has no fgetpwent_r() */
    const struct passwd *user;
    const struct group *some;
    a->count = 0;
    pthread_mutex_lock(&lock);
    FILE *f = fopen(passwd, "re");
    while (f && (user = fgetpwent(f)))
        add(a, false, user->pw_name, user->pw_uid);
    if (f)
        fclose(f);
    f = fopen(group, "re");
    while (f && (some = fgetgrent(f)))
        add(a, true, some->gr_name, some->gr_gid);
    if (f)
        fclose(f);
    pthread_mutex_unlock(&lock);
}

size_t accounts_pack(const struct accounts *a, uint8_t *out)
{
    struct writer w = writer_of(out, ACCOUNTS_MAX * ACCOUNT_SIZE);
    for (uint32_t i = 0; i < a->count; i++) {
        write_u8(&w, a->list[i].is_group);
        write_u32(&w, a->list[i].id);
        write_u64(&w, a->list[i].hash);
    }
    ASSERT(!w.failed);
    return w.size;
}

static bool is_person(uint32_t id)
{
    return id >= ACCOUNT_FIRST_PERSON && id < NOBODY_FIRST;
}

__attribute__((format(printf, 3, 4))) static void append(char *text, size_t room,
                                                         const char *format, ...)
{
    size_t used = strlen(text);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text + used, room - used, format, arguments);
    va_end(arguments);
}

static void differ(struct accounts_difference *d, const struct account *mine, uint32_t there)
{
    bool matters = is_person(mine->id) || is_person(there);
    uint32_t *count = matters ? &d->people : &d->services;
    char *text = matters ? d->people_text : d->services_text;
    append(text, sizeof d->people_text, "%s%s%s (%u here, %u there)", *count ? ", " : "",
           mine->is_group ? "group " : "", mine->name, mine->id, there);
    ++*count;
}

/* Notes a person whose number here is somebody else's there. */
static void collide(struct accounts_difference *d, const struct account *mine)
{
    append(d->people_text, sizeof d->people_text, "%s%s%s (%u, a different account there)",
           d->people ? ", " : "", mine->is_group ? "group " : "", mine->name, mine->id);
    d->people++;
}

/* Compares one account of the other host, which has a hash and no name. */
static void compare_one(const struct accounts *mine, const struct account *theirs,
                        struct accounts_difference *out)
{
    const struct account *same_id = NULL;
    for (uint32_t i = 0; i < mine->count; i++) {
        const struct account *a = &mine->list[i];
        if (a->is_group != theirs->is_group)
            continue;
        if (a->hash == theirs->hash) {
            if (a->id != theirs->id)
                differ(out, a, theirs->id);
            return;
        }
        if (a->id == theirs->id)
            same_id = a;
    }
    if (same_id && is_person(same_id->id))
        collide(out, same_id);
}

int accounts_compare(const struct accounts *mine, const void *bytes, size_t size,
                     struct accounts_difference *out)
{
    *out = (struct accounts_difference){0};
    if (size % ACCOUNT_SIZE || size > ACCOUNTS_MAX * ACCOUNT_SIZE)
        return -EBADMSG;
    struct cursor c = cursor_of(bytes, size);
    while (c.left) {
        struct account theirs = {.is_group = cursor_u8(&c) != 0};
        theirs.id = cursor_u32(&c);
        theirs.hash = cursor_u64(&c);
        compare_one(mine, &theirs, out);
    }
    return 0;
}
