/* A stream into the frame reader, in pieces: the frames are what the headers in it say, up to the
 * first one that is not allowed. */
#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "tests/support/mutate.h"

enum { SIZE_MAX_HERE = 4096 };

static struct {
    uint64_t frames_joined_from_parts;
} reached;

static void append(struct buffer *b, const void *bytes, size_t size)
{
    int rc = buffer_append(b, bytes, size);
    ASSERT(rc == 0);
}

/* Each frame to @frames, after its size. */
static void append_frame(struct buffer *frames, const uint8_t *bytes, uint32_t size)
{
    append(frames, &size, sizeof size);
    append(frames, bytes, size);
}

/* Read the stream at once. Returns whether a header in it is not allowed. */
static bool walk(const uint8_t *bytes, size_t size, bool takes_parts, struct buffer *frames)
{
    struct buffer parted = {0};
    uint32_t parted_size = 0;
    bool is_refused = false;
    for (size_t at = 0; size - at >= FRAME_HEADER_SIZE;) {
        uint32_t n = bytes[at] | (uint32_t)bytes[at + 1] << 8 | (uint32_t)bytes[at + 2] << 16;
        uint8_t piece = bytes[at + 3];
        bool is_allowed = piece == FRAME_WHOLE || (piece == FRAME_BEGIN && parted_size == 0) ||
                          (piece == FRAME_PART && n <= parted_size - parted.size);
        is_refused = n == 0 || n > SIZE_MAX_HERE || !is_allowed || (piece && !takes_parts);
        at += FRAME_HEADER_SIZE;
        if (is_refused || (piece != FRAME_BEGIN && n > size - at))
            break;
        if (piece == FRAME_BEGIN) {
            parted_size = n;
            continue;
        }
        if (piece == FRAME_WHOLE)
            append_frame(frames, bytes + at, n);
        else
            append(&parted, bytes + at, n);
        at += n;
        if (parted_size && parted.size == parted_size) {
            append_frame(frames, parted.bytes, parted_size);
            parted.size = parted_size = 0;
            reached.frames_joined_from_parts++;
        }
    }
    buffer_deinit(&parted);
    return is_refused;
}

/* The same by the frame reader. */
static bool read_pieces(const uint8_t *bytes, size_t size, bool takes_parts, struct buffer *frames)
{
    struct frame_reader r = {.size_max = SIZE_MAX_HERE, .takes_parts = takes_parts};
    struct prng pieces = {size};
    int rc = 0;
    for (size_t at = 0; at < size && rc >= 0;) {
        size_t room;
        uint8_t *to = frame_reader_room(&r, &room);
        ASSERT(to && room > 0);
        size_t n = 1 + prng_below(&pieces, 50);
        n = n > room ? room : n;
        n = n > size - at ? size - at : n;
        memcpy(to, bytes + at, n);
        at += n;
        struct frame *f = NULL;
        rc = frame_reader_fill(&r, n, &f);
        if (rc == 1) {
            append_frame(frames, f->bytes, f->size);
            frame_unref(f);
        }
    }
    frame_reader_deinit(&r);
    ASSERT(rc >= 0 || rc == -EMSGSIZE);
    return rc < 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    for (int takes_parts = 0; takes_parts <= 1; takes_parts++) {
        struct buffer expected = {0}, seen = {0};
        bool is_refused = walk(bytes, size, takes_parts, &expected);
        ASSERT(read_pieces(bytes, size, takes_parts, &seen) == is_refused);
        fuzz_count_input(!is_refused);
        ASSERT(seen.size == expected.size);
        ASSERT(seen.size == 0 || memcmp(seen.bytes, expected.bytes, seen.size) == 0);
        buffer_deinit(&expected);
        buffer_deinit(&seen);
    }
    return 0;
}

#ifndef PAXFS_LIBFUZZER
static void append_piece(struct buffer *out, enum frame_piece piece, uint32_t size)
{
    uint8_t header[FRAME_HEADER_SIZE];
    frame_write_header(header, piece, size);
    append(out, header, sizeof header);
    for (uint32_t i = 0; i < size && piece != FRAME_BEGIN; i++)
        append(out, &(uint8_t){(uint8_t)(size + i)}, 1);
}

/* Whole frames; in every other one a long one comes in parts between them. */
static void seed_input(uint32_t index, struct buffer *out)
{
    static const uint32_t sizes[] = {1, 2, 3, 30, 255, 256, 4095, 4096};
    struct prng r = {index};
    uint32_t left = index % 2 ? 2 + (uint32_t)prng_below(&r, 4000) : 0;
    if (left)
        append_piece(out, FRAME_BEGIN, left);
    for (int i = 0; i < 6; i++) {
        append_piece(out, FRAME_WHOLE, sizes[prng_below(&r, 8)]);
        uint32_t part = i == 5 ? left : (uint32_t)prng_below(&r, left + 1);
        if (part)
            append_piece(out, FRAME_PART, part);
        left -= part;
    }
}

static void state_minimums(void)
{
    fuzz_expect_inputs(10000, 20000);
    EXPECT_REACHED(frames_joined_from_parts, 800);
}

int main(int argc, char **argv)
{
    return fuzz_main(argc, argv, 64, 50000, seed_input, state_minimums);
}
#endif
