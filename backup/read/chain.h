/* backup/read/chain.h: the files that a restore reads. They are either one backup of the
 * whole store (fs/store/maintenance/backup.h), or a full snapshot backup and any number of
 * incremental ones (backup/format/tree_format.h).
 *
 * Functions return 0 or -errno. -EBADMSG means that the file `current` is at fault, and that @error
 * has the cause and the remedy. */
#ifndef BACKUP_CHAIN_H
#define BACKUP_CHAIN_H

#include "backup/format/lost_chunks.h"
#include "backup/format/tree_format.h"
#include "backup/salvage/losses.h"

struct chain_file {
    const char *name;
    int fd;
    uint64_t size; /* 0: it is not a regular file */
    struct tree_header header;
    uint64_t checksum;  /* of the header */
    bool is_incomplete; /* set when the chain is unpacked */
};

struct outline;

/* Start with zeroes. */
struct chain {
    struct chain_file *files;
    size_t count;
    const char *current; /* the name of the file that was used last */
    bool has_snapshots;
    /* The bytes that were read from the first file to learn its format. */
    uint8_t start[TREE_MAGIC_SIZE];
    size_t start_size;
    /* If this is set, chain_add() only opens the files (backup/read/chain_salvage.h). */
    bool salvages;
    struct salvage_losses losses;
    struct lost_chunks lost; /* of the unpacked files; see backup/read/incomplete.h */
    struct outline *outline; /* if this is set, file data is not unpacked; see chain_outline.h */
};

/* @total: the size of all files; 0: unknown. */
typedef void chain_progress(const char *step, uint64_t bytes, uint64_t total);

/* Opens the file @name, or stdin for "-", and checks that it continues the chain. */
int chain_add(struct chain *c, const char *name, char *error, size_t error_size);
/* Checks that the header of the file @index fits its place in the chain. */
int chain_check_place(const struct chain *c, size_t index, char *error, size_t error_size);
/* Returns true if @name is "-", a pipe, or a file that begins like a snapshot backup. */
bool chain_is_file(const char *name);
void chain_close(struct chain *c);

/* Reads @fd to its end. Returns 1 and sets @h if it is a snapshot backup that is neither truncated
 * nor damaged; otherwise 0 or -ENOMEM. Adds the chunks that the backup lacks to @lost, unless that
 * is nullptr. */
int chain_file_is_intact(int fd, struct tree_header *h, struct lost_chunks *lost);

/* These need `has_snapshots`. @progress may be NULL. */

/* Verifies the checksums of the regular files. Pipes can be read only once. */
int chain_check(struct chain *c, chain_progress *progress, char *error, size_t error_size);
/* Fills the new store @s with the last snapshot. */
int chain_unpack(struct chain *c, struct store *s, const char *step, chain_progress *progress,
                 char *error, size_t error_size);

#endif
