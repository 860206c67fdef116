/* Fuzzes the replica's own peer frames. Each input is the body of a frame of every kind: key uses,
 * clock, applied hash and leader change. A malformed frame must have no effect. */
#include "replica/internal.h"
#include "tests/fuzz/fuzz.h"

#include <string.h>

#define WALL_MS UINT64_C(1794233033000)
#define PEER    2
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

/* Receives the frame twice. Exactly the keys that it names and whose use is due must then be
 * pending, each of them once. */
static void
check_key_uses(const uint8_t *data, size_t size)
{
    bool is_valid = size % 4 == 0 && size / 4 <= LIMIT_ACCESS_KEYS;
    unsigned expected = 0;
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
}

/* The receiver becomes the leader afterwards, and its cluster time must never decrease. */
static void
check_clock(struct slice body)
{
    struct cluster_clock clock = {.id = 1, .voter_count = 3, .voters = {1, PEER, 3}};
    uint64_t now_ms = 1000;
    cluster_clock_up(&clock, PEER);
    (void)cluster_clock_tick(&clock, now_ms, WALL_MS);
    if (cluster_clock_receive(&clock, PEER, body, now_ms) != ST_OK) {
        require((clock.peers[0].wall.ms | clock.time.ms | clock.term | clock.offset_ms) == 0);
        return;
    }
    require(cluster_clock_receive(&clock, PEER, body, now_ms) == ST_OK);
    uint64_t time_ms = cluster_clock_lead(&clock, clock.term, WALL_MS, now_ms);
    require(time_ms >= WALL_MS);
    for (; now_ms < 4 * CLUSTER_CLOCK_CONFIRM_MS; now_ms += 200) {
        require(cluster_clock_receive(&clock, PEER, body, now_ms) == ST_OK);
        (void)cluster_clock_tick(&clock, now_ms, WALL_MS + now_ms);
        require(clock.is_leader && cluster_clock_time_ms(&clock, now_ms) >= time_ms);
        time_ms = cluster_clock_time_ms(&clock, now_ms);
    }
}

static void
check_applied_hash(struct slice body)
{
    struct consistency consistency = {.count = 0};
    const struct consistency_peer *peer = consistency.peers;
    consistency_up(&consistency, PEER);
    if (consistency_receive(&consistency, PEER, body) == ST_OK)
        require(body.size == CONSISTENCY_FRAME_BYTES && peer->majority_index <= peer->index);
    else
        require((peer->index | peer->applied_hash | peer->majority_index) == 0);
}

static void
check_leader_change(struct slice body)
{
    struct leader_change *change = &replica.leader_change;
    *change = (struct leader_change){.announced = LEADER_OPERATOR, .announced_term = 5};
    if (leader_change_receive(&replica, body) != ST_OK)
        require(change->announced == LEADER_OPERATOR && change->announced_term == 5);
    require(change->announced_term >= 5 && strlen(leader_reason_name(change->announced)) > 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (replica.state == NULL)
        set_up();
    check_key_uses(data, size);
    check_clock(slice_of(data, size));
    check_applied_hash(slice_of(data, size));
    check_leader_change(slice_of(data, size));
    return 0;
}
