/* tests/looks/scene.h: the observed files, and the history of their states.
 *
 * A scene is a directory, called its home, with a few names in it. One process at a time changes
 * it, on any host. Each change is recorded with a number and the complete resulting state. An
 * observation is correct if it matches a state between the last change that returned before it
 * began and the last change that began before it ended. It also must not show an older state than
 * an earlier observation on any host.
 *
 * Scenes are in memory that all processes share. */
#ifndef LOOKS_SCENE_H
#define LOOKS_SCENE_H

#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/stat.h>

enum {
    HOSTS = 3,
    SCENES = 24,
    HOMES = 2, /* possible names of the home; it has one at a time */
    NAMES = 4,
    FILES = 8, /* more than NAMES, because open files outlive their names */
    BYTES_MAX = 40,
    HISTORY = 128,
};

struct file {
    uint32_t id; /* the number of the change that created it; 0: unused */
    uint32_t links;
    mode_t mode;     /* with its type */
    int64_t mtime_s; /* as set by utimensat; 0: the time of a data change */
    uint32_t size;
    char bytes[BYTES_MAX];
};

struct state {
    struct file files[FILES];
    int names[NAMES]; /* an index of files; -1: there is no such name */
    uint32_t home;
    mode_t home_mode;
    bool has_set_times; /* constant: whether changes set mtimes, possibly to earlier values */
};

struct change {
    char what[64];
    uint32_t host;
    bool is_truncate;
    uint64_t began_ns, returned_ns;
    struct state after;
};

struct scene {
    _Atomic bool is_changing; /* held by the process that changes it */
    bool never_truncates;
    _Atomic uint32_t alone;           /* the only host (1 to 3) that may observe it; 0: all */
    _Atomic bool is_broken;           /* a change failed, so the state is unknown */
    _Atomic uint64_t begun, returned; /* numbers of changes */
    _Atomic uint64_t seen;            /* the latest change that was observed */
    struct change history[HISTORY];
};

enum result_kind {
    RESULT_ATTRIBUTES,      /* stat */
    RESULT_DATA,            /* read from the start */
    RESULT_ENTRY,           /* in a listing */
    RESULT_PERMISSION,      /* open, access */
    RESULT_HOME_ATTRIBUTES, /* stat of the directory itself */
};

struct result {
    enum result_kind of;
    uint32_t name;  /* the index of the requested name */
    uint32_t home;  /* the home's name in the path; HOMES: through its descriptor */
    uint32_t id;    /* if not 0: through a descriptor of this file instead */
    bool is_o_path; /* that descriptor does not keep an unlinked file alive */
    bool is_other;  /* the caller has only the group's permissions */
    int error;
    struct stat st; /* of an entry, only the type; 0: not listed */
    uint32_t size;
    char bytes[BYTES_MAX + 1];
};

/* The number of the oldest state that an observation beginning now on @host may show. */
uint64_t scene_earliest(const struct scene *s, uint32_t host, enum result_kind of);
/* Whether @result matches a state since @from, which scene_earliest() returned. Call it directly
 * after the observation. */
bool scene_allows(struct scene *s, const struct result *result, uint64_t from);
/* The file that @name has referred to in every state since @from, or 0. */
uint32_t scene_id_since(const struct scene *s, uint32_t name, uint64_t from);

/* Prints @result, when it was last true, and the recent changes with their times and expected
 * results. Times are relative to @ended_ns, the end of the observation. */
void scene_explain(const struct scene *s, const struct result *result, uint64_t from,
                   uint64_t began_ns, uint64_t ended_ns, FILE *out);

extern const char *const scene_homes[HOMES], *const scene_names[NAMES];

#endif
