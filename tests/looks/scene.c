#include "looks/scene.h"

#include <errno.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"

const char *const scene_homes[HOMES] = {"d", "e"}, *const scene_names[NAMES] = {"a", "b", "c", "f"};

enum { SHOWN = 12 }; /* the number of changes in an explanation */

/* The possible progress of the kernel through one observation. The state may change between the
 * steps of a path walk, so a step that succeeded in one state may be followed by a step in any
 * later state. */
struct walk {
    bool is_at_home, is_in_home; /* the home was found; searching it was permitted */
    unsigned home_shown;         /* like `shown`, for the home */
    struct {
        uint32_t id;
        unsigned shown; /* the fields that matched in some state; stat is not atomic */
    } files[FILES];     /* the files that the walk may have found */
    uint32_t file_count;
};

enum { MODE = 1, LINKS = 2, SIZE = 4, MTIME = 8, ALL = 15 };

static unsigned attributes_shown(const struct file *file, const struct stat *st)
{
    bool is_set = st->st_mtim.tv_sec < 1000000000; /* real timestamps are larger */
    bool is_directory = S_ISDIR(file->mode);
    unsigned shown = 0;
    if (st->st_mode == file->mode)
        shown |= MODE;
    if (st->st_nlink == file->links)
        shown |= LINKS;
    if (is_directory || st->st_size == file->size)
        shown |= SIZE;
    if (is_directory || (is_set ? st->st_mtim.tv_sec : 0) == file->mtime_s)
        shown |= MTIME;
    return shown;
}

static uint32_t home_links(const struct state *state)
{
    uint32_t links = 2;
    for (uint32_t i = 0; i < NAMES; i++)
        links += state->names[i] >= 0 && S_ISDIR(state->files[state->names[i]].mode);
    return links;
}

static const struct file *file_of(const struct state *state, uint32_t id)
{
    for (uint32_t i = 0; i < FILES; i++)
        if (state->files[i].id == id)
            return &state->files[i];
    return NULL;
}

static const struct file *file_at(const struct state *state, uint32_t name)
{
    return state->names[name] < 0 ? NULL : &state->files[state->names[name]];
}

/* Whether @result matches the file @id, which the walk has found, in @state. */
static bool shows_file(const struct state *state, const struct result *result, uint32_t id,
                       unsigned *shown)
{
    const struct file *file = file_of(state, id);
    if (!file)
        return true; /* the file is unlinked, and its entry was reused */
    if (result->is_o_path && file->links == 0 &&
        (result->error == ESTALE || result->error == ENOENT))
        return true;
    if (!result->id && S_ISDIR(file->mode) && result->error == ESTALE)
        return true; /* a moved directory; see docs/reference/consistency.md */
    if (result->of == RESULT_PERMISSION)
        return result->error == (result->is_other && !(file->mode & S_IRGRP) ? EACCES : 0);
    if (result->error != 0)
        return false;
    if (result->of == RESULT_DATA) { /* the kernel reads the size before the data */
        *shown |= result->size == file->size ? SIZE : 0;
        return *shown && memcmp(result->bytes, file->bytes, result->size) == 0;
    }
    *shown |= attributes_shown(file, &result->st);
    return *shown == ALL;
}

static void find_file(struct walk *w, uint32_t id)
{
    for (uint32_t i = 0; i < w->file_count; i++)
        if (w->files[i].id == id)
            return;
    if (w->file_count < FILES)
        w->files[w->file_count++].id = id;
}

static bool shows_found(struct walk *w, const struct state *state, const struct result *result)
{
    for (uint32_t i = 0; i < w->file_count; i++)
        if (shows_file(state, result, w->files[i].id, &w->files[i].shown))
            return true;
    return false;
}

/* Whether the observation can end in @state with @result. Otherwise advances @w. */
static bool walk_through(struct walk *w, const struct state *state, const struct result *result)
{
    const struct file *file = file_at(state, result->name);
    if (result->of == RESULT_ENTRY)
        return result->st.st_mode == (file ? file->mode & S_IFMT : 0);
    if (result->id) {
        find_file(w, result->id);
        return shows_found(w, state, result);
    }

    if (result->home == HOMES || result->home == state->home)
        w->is_at_home = true;
    else if (result->error == ENOENT)
        return true;
    if (!w->is_at_home)
        return false;
    if (result->of == RESULT_HOME_ATTRIBUTES) {
        w->home_shown |= result->st.st_mode == state->home_mode ? MODE : 0;
        w->home_shown |= result->st.st_nlink == home_links(state) ? LINKS : 0;
        return result->error == 0 && w->home_shown == (MODE | LINKS);
    }

    if (!result->is_other || (state->home_mode & S_IXGRP))
        w->is_in_home = true;
    else if (result->error == EACCES)
        return true;
    if (w->is_in_home && file)
        find_file(w, file->id);
    else if (w->is_in_home && result->error == ENOENT)
        return true;
    return shows_found(w, state, result);
}

static bool shows(const struct state *state, const struct result *result)
{
    if (result->id && !file_of(state, result->id))
        return false;
    return walk_through(&(struct walk){0}, state, result);
}

static const struct change *change_at(const struct scene *s, uint64_t number)
{
    return &s->history[number % HISTORY];
}

/* Whether the history still contains change @number and all later changes. */
static bool is_kept(const struct scene *s, uint64_t number)
{
    return s->begun + 1 < number + HISTORY;
}

/* Until a truncate returns, its host may show the old size although other hosts have shown the new
 * one; see docs/reference/consistency.md. */
uint64_t scene_earliest(const struct scene *s, uint32_t host, enum result_kind of)
{
    uint64_t returned = s->returned, seen = s->seen;
    const struct change *c = change_at(s, seen);
    if (seen > returned && of == RESULT_ATTRIBUTES && c->is_truncate && c->host == host)
        return seen - 1;
    return returned > seen ? returned : seen;
}

static void saw(struct scene *s, uint64_t number)
{
    uint64_t seen = s->seen;
    while (seen < number && !atomic_compare_exchange_weak(&s->seen, &seen, number)) {
    }
}

bool scene_allows(struct scene *s, const struct result *result, uint64_t from)
{
    struct walk w = {0};
    uint64_t to = s->begun;
    for (uint64_t i = from; i <= to && is_kept(s, from); i++) {
        if (!walk_through(&w, &change_at(s, i)->after, result))
            continue;
        if (is_kept(s, from))
            saw(s, i);
        return true;
    }
    return !is_kept(s, from); /* the history has wrapped, so no check is possible */
}

uint32_t scene_id_since(const struct scene *s, uint32_t name, uint64_t from)
{
    uint32_t id = 0;
    uint64_t to = s->begun;
    for (uint64_t i = from; i <= to; i++) {
        const struct state *state = &change_at(s, i)->after;
        if (state->names[name] < 0 || (id != 0 && state->files[state->names[name]].id != id))
            return 0;
        id = state->files[state->names[name]].id;
    }
    return is_kept(s, from) ? id : 0;
}

/* ---- explanations ---- */

static void print_file(uint32_t links, mode_t mode, int64_t size, int64_t mtime_s, FILE *out)
{
    fprintf(out, "%s %04o, %u links", S_ISDIR(mode) ? "directory" : "file", mode & 07777, links);
    if (!S_ISDIR(mode))
        fprintf(out, ", %lld bytes", (long long)size);
    if (!S_ISDIR(mode) && mtime_s > 0 && mtime_s < 1000000000)
        fprintf(out, ", mtime %lld", (long long)mtime_s);
}

static void print_bytes(const char *bytes, uint32_t size, FILE *out)
{
    fputc('"', out);
    for (uint32_t i = 0; i < size; i++)
        fputc(bytes[i] ? bytes[i] : '.', out);
    fputc('"', out);
}

static void print_result(const struct result *result, FILE *out)
{
    const struct stat *st = &result->st;
    if (result->error != 0)
        fprintf(out, "%s", strerrorname_np(result->error));
    else if (result->of == RESULT_DATA)
        print_bytes(result->bytes, result->size, out);
    else if (result->of == RESULT_PERMISSION)
        fprintf(out, "permitted");
    else if (result->of == RESULT_ENTRY)
        fprintf(out, "%s",
                !st->st_mode           ? "not listed"
                : S_ISDIR(st->st_mode) ? "directory"
                                       : "file");
    else
        print_file((uint32_t)st->st_nlink, st->st_mode, st->st_size, st->st_mtim.tv_sec, out);
}

static int error_shown(const struct state *state, const struct result *result,
                       const struct file *file)
{
    bool is_path = !result->id && result->home < HOMES;
    bool is_entry = result->of == RESULT_ENTRY, is_home = result->of == RESULT_HOME_ATTRIBUTES;
    if ((is_path && result->home != state->home) || (!file && !is_entry && !is_home))
        return ENOENT;
    bool is_barred = !(state->home_mode & S_IXGRP) || (file && !(file->mode & S_IRGRP));
    return result->is_other && is_barred ? EACCES : 0;
}

/* Prints the result that the observation would have in @state. */
static void print_shown(const struct state *state, const struct result *result, FILE *out)
{
    const struct file *file =
        result->id ? file_of(state, result->id) : file_at(state, result->name);
    struct result shown = {.of = result->of, .error = error_shown(state, result, file)};
    if (result->of == RESULT_HOME_ATTRIBUTES) {
        shown.st = (struct stat){.st_mode = state->home_mode, .st_nlink = home_links(state)};
    } else if (file) {
        shown.st = (struct stat){.st_mode = file->mode,
                                 .st_nlink = file->links,
                                 .st_size = file->size,
                                 .st_mtim.tv_sec = file->mtime_s};
        shown.size = file->size;
        memcpy(shown.bytes, file->bytes, file->size);
    }
    print_result(&shown, out);
}

static double ms_before(uint64_t ns, uint64_t end_ns)
{
    return (double)(int64_t)(ns - end_ns) / 1e6;
}

void scene_explain(const struct scene *s, const struct result *result, uint64_t from,
                   uint64_t began_ns, uint64_t ended_ns, FILE *out)
{
    fprintf(out, "  seen: ");
    print_result(result, out);
    uint64_t to = s->begun, first = to > HISTORY / 2 ? to - HISTORY / 2 : 0, old = from;
    while (old > first && !shows(&change_at(s, old)->after, result))
        old--;
    if (!shows(&change_at(s, old)->after, result))
        fprintf(out, ": not true in any of the last %lu changes\n", (unsigned long)(to - first));
    else if (old < s->returned)
        fprintf(out, ": true until change %lu, which returned %.3f ms before the observation\n",
                (unsigned long)old + 1, -ms_before(change_at(s, old + 1)->returned_ns, began_ns));
    else
        fprintf(out, ": true until change %lu, which an earlier observation had seen\n",
                (unsigned long)old + 1);
    fprintf(out, "  expected the state after change %lu, or a later state\n", (unsigned long)from);
    for (uint64_t i = to > SHOWN ? to - SHOWN : 0; i <= to; i++) {
        const struct change *c = change_at(s, i);
        fprintf(out, "  %10.3f ms to ", ms_before(c->began_ns, ended_ns));
        if (i <= s->returned)
            fprintf(out, "%10.3f ms", ms_before(c->returned_ns, ended_ns));
        else
            fprintf(out, " in progress ");
        fprintf(out, "  change %lu, n%u: %-24s -> ", (unsigned long)i, c->host + 1, c->what);
        print_shown(&c->after, result, out);
        fprintf(out, "\n");
    }
    fprintf(out, "  %10.3f ms to      0.000 ms  the observation", ms_before(began_ns, ended_ns));
    uint64_t wall_ms = clock_wall_ns() / 1000000; /* to compare with the daemons' logs */
    time_t seconds = (time_t)(wall_ms / 1000);
    struct tm t;
    gmtime_r(&seconds, &t);
    fprintf(out, ", %02d:%02d:%02d.%03u\n", t.tm_hour, t.tm_min, t.tm_sec,
            (unsigned)(wall_ms % 1000));
}
