/* tests/tools/volume_user.c: a minimal volume service for the cluster tests.
 *
 * usage: volume_user MOUNT TIMEOUT_MS
 *
 * Reads lines of "attach NAME USER FLAGS", "detach NAME USER", "remove NAME", "remove_if_last
 * NAME", "create NAME [FROM]" or "maintain", and replies to each with "CODE MESSAGE". */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "volumes/volume.h"

static void serve(struct volumes *v, char *line, struct volume_error *error)
{
    const char *words[4];
    struct volume_options options = {0};
    for (size_t i = 0; i < ARRAY_COUNT(words); i++)
        words[i] = line ? strsep(&line, " \n") : "";
    if (strcmp(words[0], "attach") == 0)
        volume_attach(v, words[1], words[2], (unsigned)strtoul(words[3], NULL, 10), NULL, error);
    else if (strcmp(words[0], "detach") == 0)
        volume_detach(v, words[1], words[2], error);
    else if (strcmp(words[0], "remove") == 0)
        volume_remove(v, words[1], error);
    else if (strcmp(words[0], "remove_if_last") == 0)
        volume_remove_if_last(v, words[1], error);
    else if (strcmp(words[0], "maintain") == 0)
        volumes_maintain(v, error);
    else if (strcmp(words[0], "create") != 0)
        abort();
    else if (!words[2][0] || volume_options_set(&options, "from", words[2], error) == VOLUME_OK)
        volume_create(v, words[1], &options, NULL, error);
}

int main(int argc, char **argv)
{
    if (argc != 3)
        return 2;
    const struct volumes_config config = {argv[1],
                                          .timeout_ms = (uint32_t)strtoul(argv[2], NULL, 10)};
    struct volumes *v = volumes_open(&config);
    char line[1024];
    while (v && fgets(line, sizeof line, stdin)) {
        struct volume_error error;
        serve(v, line, &error);
        printf("%d %s\n", (int)error.code, error.message);
        fflush(stdout);
    }
    volumes_close(v);
    return 0;
}
