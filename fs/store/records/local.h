/* fs/store/records/local.h: the tables whose contents may differ between hosts.
 *
 * A store gets them with its first batch. They are part of every checkpoint and of
 * every copy of the store's file, but not of the digest, the key checksum or the space accounting.
 * No command's outcome may depend on them.
 *
 * The functions return 0 or -errno. Changes are made in the open batch. */
#ifndef FS_LOCAL_H
#define FS_LOCAL_H

#include "fs/store/records/state.h"

#define LOCAL_NAMES "bodies", "sums" /* in the order of enum local_table */

/* Opens the tables in s->txn if the file has them. */
int local_open(struct store *s);
/* Creates the tables, in a commit of their own, if the feature level asks for them. */
int local_create(struct store *s);
/* A transaction that began before this became true does not see the tables. Any thread. */
bool local_exists(const struct store *s);

/* Records with a checksum. -ENOENT: there is none; -EBADMSG: it is corrupt. */
int local_get(const struct store *s, MDB_txn *txn, enum local_table table, MDB_val key,
              MDB_val *value);
int local_put(struct store *s, enum local_table table, MDB_val key, MDB_val value);
int local_remove(struct store *s, enum local_table table, MDB_val key);
/* Verifies and strips the checksum of a record that a cursor found. */
int local_verify(enum local_table table, MDB_val key, MDB_val *value);

#endif
