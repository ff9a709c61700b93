/* fs/store/records/damage.h: records of the store that are not as they were written. Any thread.
 *
 * Every record ends with a check over its key and value, and file data has a hash
 * (fs/store/records/record.h, fs/store/chunk.h). Bytes that fail theirs are never given out: the damage is
 * noted here, and the read gets -EBADMSG.
 *
 * Lost file data is kept apart from all other damage. It affects only reads of that chunk, so the
 * store can still apply commands, and can be copied. */
#ifndef FS_DAMAGE_H
#define FS_DAMAGE_H

#include "fs/store/lost/lost_set.h"
#include "fs/store/records/state.h"

/* In words, for a person: where the first was found. */
enum { DAMAGE_TEXT_SIZE = 160 };

struct store_damage {
    uint64_t count; /* how often something was; the same may come again */
    uint64_t total; /* like `count`, but a repair does not reset it */
    char first[DAMAGE_TEXT_SIZE];
};

/* A damaged record, which may be had from another host (fs/store/maintenance/repair.h). */
enum { DAMAGED_KEY_MAX = 511, DAMAGED_MAX = 32 };

struct damaged {
    enum db db;
    uint16_t key_size;
    uint8_t key[DAMAGED_KEY_MAX];
};

struct damage; /* of one store */

struct damage *damage_new(void);
void damage_free(struct damage *d);
/* The record of @key, or what leads to it, is damaged. Returns -EBADMSG. */
int damage_note(const struct store *s, enum db db, MDB_val key);
/* The record of the chunk @key is intact, but its data is corrupt or absent. Returns -EBADMSG. */
int damage_note_data(const struct store *s, MDB_val key);
struct lost_set *damage_lost_chunks(const struct store *s);
/* The name of @chunk for a repair. */
struct damaged damage_of_chunk(struct chunk_position chunk);
/* Another state is in the place of the damaged one. */
void damage_forget(struct store *s);
/* The record is whole again. Once nothing else is damaged, nothing was found. */
void damage_mend(const struct store *s, const struct damaged *record);
/* One of the damaged records, but no lost chunk. False: there is none, or there is other damage
 * too, or more than a host should mend one by one. */
bool store_damaged(const struct store *s, struct damaged *record);
void damage_describe(enum db db, MDB_val key, char text[DAMAGE_TEXT_SIZE]);
/* Returns true if the record belongs to snapshots, and not to the live files. */
bool damage_is_in_snapshot(enum db db, MDB_val key);
/* As damage_note(), where what is wrong is @text. */
void damage_note_text(const struct store *s, const char *text);

/* The damage found so far. False, and cheap, while there is none. */
bool store_damage(const struct store *s, struct store_damage *damage);
/* True if damage other than lost chunks was found. */
bool store_is_unsound(const struct store *s);

#endif
