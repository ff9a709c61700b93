/* fs/store/catch_up/format.h: the encoding of questions and answers
 * (node/transfer/README.md). */
#ifndef FS_DIFF_FORMAT_H
#define FS_DIFF_FORMAT_H

/* A question is a sequence of these items. The answer has one reply for each of the first items. */
enum diff_item {
    DIFF_STATE = 1,    /* reply: the values of `meta` and `members` */
    DIFF_DESCRIBE = 2, /* tree, after, through; reply: enum diff_description, count, entries */
    DIFF_VALUE = 3,    /* tree, key; reply: the value */
};

enum diff_description {
    DIFF_RECORDS = 1, /* each entry has the key and the hash of a record */
    DIFF_PARTS = 2,   /* each entry has the last key and the sum of a part of the range */
};

enum { DIFF_ENTRIES_MAX = 32 };

#endif
