/* fs/write_mask.h: the encoding of a write that leaves some bytes of its range as they are.
 *
 * The data is divided into groups of WRITE_MASK_GROUP bytes, and the mask has one byte for each
 * group: its placeholder. A data byte that equals its placeholder stands for the byte that the file
 * already has. A group is shorter than 256 bytes, so some value occurs in none of its new bytes.
 *
 * Unlike a bitmap or a list of ranges, such a mask always fits in a command beside the largest
 * write. The data keeps its size, by which space and memory are accounted. Pure. */
#ifndef FS_WRITE_MASK_H
#define FS_WRITE_MASK_H

#include <stddef.h>
#include <stdint.h>

constexpr size_t WRITE_MASK_GROUP = 240;

static inline size_t write_mask_size(size_t data_size)
{
    return (data_size + WRITE_MASK_GROUP - 1) / WRITE_MASK_GROUP;
}

/* Encodes a write of those of the @size @bytes that differ from their byte in @base. The data of
 * that write replaces @base. */
void write_mask_encode(const uint8_t *bytes, uint8_t *base, size_t size, uint8_t *mask);

/* The data of a masked write from `offset` on. */
struct masked_data {
    const uint8_t *data, *mask; /* of the whole write */
    size_t offset;
};

/* Copies the new bytes among the first @count of @from to their places in @to. */
void write_mask_apply(struct masked_data from, size_t count, uint8_t *to);
/* Returns true if byte @index of @from is a new one. */
bool write_mask_changes(struct masked_data from, size_t index);

#endif
