/* Fuzzes replica/key_use with the body of a KEY_USE_FRAME, which the replica receives twice.
 *
 * A malformed frame must have no effect. After a valid one, exactly the keys that it names and whose
 * use is due must be pending, each of them once. */
#include "replica/internal.h"
#include "tests/fuzz/fuzz.h"

#define WALL_MS UINT64_C(1794233033000)
#define KEYS    8 /* The keys at odd positions have just been used. */

static struct replica replica;

static void
set_up(void)
{
    replica.state = state_new();
    replica.time.time.ms = WALL_MS;
    for (unsigned i = 0; i < KEYS; i++) {
        const char id = (char)('a' + i);
        const struct record record = {
            .type = RECORD_ACCESS_SET,
            .access = {.id = slice_of(&id, 1),
                       .secrets = {slice_from_text("secret"), slice_from_text("")},
                       .generation = 1,
                       .rules = slice_from_text("*:publish"),
                       .used_ms = i % 2 * WALL_MS}};
        state_apply_record(replica.state, &record, WALL_MS);
    }
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    bool is_valid = size % 4 == 0 && size / 4 <= LIMIT_ACCESS_KEYS;
    unsigned expected = 0;
    if (replica.state == NULL)
        set_up();
    replica.key_uses.count = 0;
    for (unsigned i = 0; i < 2; i++)
        require(key_use_receive(&replica, slice_of(data, size)) == (is_valid ? ST_OK : ST_INVALID));
    for (size_t at = 0; is_valid && at < size; at += 4)
        for (unsigned i = 0; i < KEYS; i += 2)
            expected |= get_u32(data + at) == KEY_FIRST + i ? 1u << i : 0;
    for (uint32_t i = 0; i < replica.key_uses.count; i++) {
        uint32_t position = replica.key_uses.pending[i] - KEY_FIRST;
        require(position < KEYS && (expected >> position & 1) != 0);
        expected ^= 1u << position;
    }
    require(expected == 0);
    return 0;
}
