/* Fuzzes the leader's handling of an import stream (broker/operator/import.h).
 *
 * The first input byte selects the size of the chunks, and the remaining input is the stream. The
 * cluster already has the queue "demo" and the topic "news", to which a stream can refer. Whatever
 * the leader accepts must apply on a follower with the same result, must roll back at a failover,
 * and must leave a valid state. */
#include "broker/lifecycle/topics.h"
#include "broker/operator/import.h"
#include "tests/fuzz/support/valid_state.h"
#include "tests/unit/broker/support/world.h"

#define WRITES_MAX 64

bool fuzz_has_accepted;

/* The linker replaces crc32c() with this function, so that every checksum is 0. */
uint32_t __wrap_crc32c(uint32_t crc, const void *data, size_t size);

uint32_t
__wrap_crc32c(uint32_t crc, const void *data, size_t size)
{
    (void)crc, (void)data, (void)size;
    return 0;
}

static void
create_queues(struct world *w)
{
    struct queue_spec spec;
    world_spec(&spec, "demo");
    world_create(w, &spec);
    world_spec(&spec, "news");
    require(broker_create_topic(w->b, &spec) == 0);
    world_commit(w);
}

/* Sends the frames until the leader rejects one. The second write is lost in a failover. */
static void
send_frames(struct world *w, struct import_progress *p, struct slice frames, size_t chunk)
{
    struct uuid task = p->task;
    unsigned code = 0;
    for (int i = 0; i < WRITES_MAX && code == 0 && (p->next_offset < frames.size || i < 3); i++) {
        size_t offset = (size_t)p->next_offset;
        struct slice data = slice_of(frames.data + offset, min_u64(chunk, frames.size - offset));
        code = broker_import_write(w->b, &task, offset, data, p);
        require(p->next_offset <= frames.size && p->messages <= p->total);
        fuzz_has_accepted |= p->messages > 0;
        if (i == 1)
            world_fail_over(w);
        world_commit(w);
        require(world_check(w) == NULL);
    }
    (void)!broker_import_finish(w->b, &task, frames.size, p);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct world w;
    struct import_progress progress = {0};
    if (size < 1 + IMPORT_FRAME_HEADER_BYTES)
        return 0;
    size_t header_size = min_u64((uint64_t)get_u32(data + 2) + IMPORT_FRAME_HEADER_BYTES, size - 1);
    world_init(&w, 1);
    world_lead(&w);
    create_queues(&w);
    if (broker_import_begin(w.b, slice_of(data + 1, header_size), NULL, &progress) == 0) {
        world_commit(&w);
        send_frames(&w, &progress, slice_of(data + 1 + header_size, size - 1 - header_size),
                    16 + (size_t)data[0] * 16);
    }
    world_tick(&w, 30000); /* Runs the expiry step on the imported data. */
    world_commit(&w);
    require(world_check(&w) == NULL);
    require_valid(w.other);
    bytes_fini(&progress.notes);
    world_fini(&w);
    return 0;
}
