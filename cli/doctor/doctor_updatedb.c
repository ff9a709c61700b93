/* Reports whether the nightly updatedb of plocate or mlocate reads the whole filesystem. Its
 * configuration file belongs to another package, so paxfs does not edit it. */
#include "cli/doctor/doctor.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/linux/mountinfo.h"

#define CONFIGURATION "/etc/updatedb.conf"

/* Whether @line, such as `PRUNEFS = "a b"`, sets @variable to a list that has @word. */
static bool lists(const char *line, const char *variable, const char *word)
{
    line += strspn(line, " \t");
    if (strncmp(line, variable, strlen(variable)) != 0)
        return false;
    line += strlen(variable);
    for (line += strspn(line, " \t=\""); *line && *line != '"'; line += strspn(line, " \t\n")) {
        size_t size = strcspn(line, " \t\n\"");
        if (size == strlen(word) && strncasecmp(line, word, size) == 0)
            return true;
        line += size;
    }
    return false;
}

void doctor_look_at_updatedb(struct findings *f, const char *dir)
{
    FILE *file = fopen(CONFIGURATION, "re");
    if (!file)
        return;
    char *line = NULL;
    size_t room = 0;
    bool skips = false;
    while (!skips && getline(&line, &room, file) > 0)
        skips = lists(line, "PRUNEFS", PAXFS_MOUNT_TYPE) || lists(line, "PRUNEPATHS", dir);
    free(line);
    (void)fclose(file);
    if (skips)
        findings_add(f, FINDING_OK, "updatedb", NULL, "updatedb skips %s", dir);
    else
        findings_add(f, FINDING_OK, "updatedb", NULL,
                     "updatedb indexes %s, and waits there while there is no quorum; to skip it, "
                     "add " PAXFS_MOUNT_TYPE " to PRUNEFS in " CONFIGURATION,
                     dir);
}
