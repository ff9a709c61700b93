#include "base/linux/mountinfo.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The kernel writes space, tab, newline and backslash as \ooo. */
static void unescape(const char *in, char *out, size_t room)
{
    size_t used = 0;
    while (*in && used + 1 < room) {
        if (in[0] == '\\' && in[1] >= '0' && in[1] <= '3' && in[2] >= '0' && in[2] <= '7' &&
            in[3] >= '0' && in[3] <= '7') {
            out[used++] = (char)(((in[1] - '0') << 6) | ((in[2] - '0') << 3) | (in[3] - '0'));
            in += 4;
            continue;
        }
        out[used++] = *in++;
    }
    out[used] = '\0';
}

/* "36 35 98:0 /root /dir options [tag...] - type source options" */
static int parse_line(char *line, struct mountinfo *out)
{
    char *save = NULL, *fields[6];
    for (size_t i = 0; i < 6; i++) {
        fields[i] = strtok_r(i == 0 ? line : NULL, " \n", &save);
        if (!fields[i])
            return -EBADMSG;
    }
    char *word = strtok_r(NULL, " \n", &save);
    while (word && strcmp(word, "-") != 0)
        word = strtok_r(NULL, " \n", &save);
    char *type = strtok_r(NULL, " \n", &save);
    char *source = strtok_r(NULL, " \n", &save);
    if (!type || !source || sscanf(fields[2], "%u:%u", &out->major, &out->minor) != 2)
        return -EBADMSG;
    unescape(fields[3], out->root, sizeof(out->root));
    unescape(fields[4], out->dir, sizeof(out->dir));
    unescape(type, out->type, sizeof(out->type));
    unescape(source, out->source, sizeof(out->source));
    const char *options = strtok_r(NULL, " \n", &save);
    out->is_whole = strcmp(fields[3], "/") == 0;
    snprintf(out->options, sizeof(out->options), "%s,%s", fields[5], options ? options : "");
    const char *user = options ? strstr(options, "user_id=") : NULL;
    out->user = user ? (unsigned)strtoul(user + strlen("user_id="), NULL, 10) : 0;
    return 0;
}

/* Which mount: the topmost at a directory, or the paxfs mount after so many others. */
struct search {
    const char *dir; /* NULL: paxfs mounts */
    unsigned skip;
    pid_t pid;      /* 0: this process */
    bool has_any_type;
    bool is_inside; /* the one that holds dir, if nothing is mounted there */
    mountinfo_matches *matches; /* NULL: any paxfs mount */
    const void *context;
};

bool mountinfo_is_below(const char *path, const char *dir)
{
    size_t size = strlen(dir);
    return strncmp(path, dir, size) == 0 &&
           (path[size] == '\0' || path[size] == '/' || dir[size - 1] == '/');
}

static int search_mounts(struct search search, struct mountinfo *out)
{
    char path[64] = "/proc/self/mountinfo";
    if (search.pid)
        snprintf(path, sizeof(path), "/proc/%d/mountinfo", (int)search.pid);
    FILE *file = fopen(path, "re");
    if (!file)
        return -errno;
    struct mountinfo *line_info = malloc(sizeof(*line_info));
    char *line = NULL;
    size_t room = 0;
    int rc = line_info ? -ENOENT : -ENOMEM;
    while (line_info && getline(&line, &room, file) > 0) {
        if (parse_line(line, line_info) < 0)
            continue;
        if (search.is_inside) {
            if (!mountinfo_is_below(search.dir, line_info->dir) ||
                (rc == 0 && strlen(line_info->dir) < strlen(out->dir)))
                continue;
        } else if (search.dir) {
            if (strcmp(line_info->dir, search.dir) != 0)
                continue;
        } else if ((!search.has_any_type && strcmp(line_info->type, PAXFS_MOUNT_TYPE) != 0) ||
                   (search.matches && !search.matches(line_info, search.context)) ||
                   search.skip-- > 0) {
            continue;
        }
        *out = *line_info;
        rc = 0;
        if (!search.dir)
            break; /* at a directory the last line is the topmost mount: go on */
    }
    if (rc == -ENOENT && !feof(file))
        rc = -EIO;
    free(line);
    free(line_info);
    fclose(file);
    return rc;
}

int mountinfo_at(const char *dir, struct mountinfo *out)
{
    return search_mounts((struct search){.dir = dir}, out);
}

int mountinfo_at_of(pid_t pid, const char *dir, struct mountinfo *out)
{
    return search_mounts((struct search){.pid = pid, .dir = dir}, out);
}

int mountinfo_of(const char *path, struct mountinfo *out)
{
    return search_mounts((struct search){.dir = path, .is_inside = true}, out);
}

int mountinfo_paxfs(unsigned index, struct mountinfo *out)
{
    return search_mounts((struct search){.skip = index}, out);
}

int mountinfo_find(mountinfo_matches *matches, const void *context, struct mountinfo *out)
{
    return search_mounts((struct search){.matches = matches, .context = context}, out);
}

int mountinfo_find_of(pid_t pid, mountinfo_matches *matches, const void *context,
                      struct mountinfo *out)
{
    return search_mounts((struct search){.pid = pid, .matches = matches, .context = context}, out);
}

int mountinfo_paxfs_of(pid_t pid, unsigned index, struct mountinfo *out)
{
    return search_mounts((struct search){.skip = index, .pid = pid}, out);
}

static bool is_mounted_below(const struct mountinfo *mount, const void *dir)
{
    return mountinfo_is_below(mount->dir, dir);
}

int mountinfo_below(const char *dir, unsigned index, struct mountinfo *out)
{
    const struct search search = {
        .skip = index, .has_any_type = true, .matches = is_mounted_below, .context = dir};
    return search_mounts(search, out);
}

int mountinfo_resolve(const char *path, char *out)
{
    char trimmed[PATH_MAX];
    size_t size = strlen(path);
    while (size > 1 && path[size - 1] == '/')
        size--; /* "dir/" would be looked into, "dir" is not */
    if (size == 0)
        return -ENOENT;
    if (size >= sizeof(trimmed))
        return -ENAMETOOLONG;
    memcpy(trimmed, path, size);
    trimmed[size] = '\0';
    return realpath(trimmed, out) ? 0 : -errno;
}
