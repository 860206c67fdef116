/* Fuzzes src/store. One of three archive stores receives arbitrary frames and suffers
 * arbitrary file damage. The input consists of four-byte steps: the operation, the
 * segment and two arguments.
 *
 * An accepted frame must encode to the same bytes, and no frame may make the store
 * return wrong data. At the end, the store must have repaired its files. */
#include "base/crc32c.h"
#include "store/frame.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/store/stores.h"

#define STEPS 64

enum step {
    RAW_FRAME,
    FRAME,
    PUBLISH,
    TRIM,
    RUN,
    READ,
    FLIP,
    CUT,
    RESTART,
    DISK_SIZE,
    SYNC,
    KINDS
};

static void
send_raw(struct store_node *n, struct slice body)
{
    struct store_frame frame;
    if (store_frame_decode(body, &frame) == ST_OK) {
        struct blob *again = store_frame_encode(&frame);
        require(slice_equal(blob_slice(again), body));
        blob_put(again);
    }
    store_node_receive(n, 3, blob_copy(body));
}

static void
take_step(struct stores *t, struct reader *r, bool *is_touched)
{
    static const uint8_t zeros[256];
    struct store_node *n = &t->nodes[0];
    uint32_t count = state_queue(t->state, 1)->topic->count;
    enum step step = (enum step)(read_u8(r) % KINDS);
    const struct listed_segment s = stores_segment(t, 1, read_u8(r) % count);
    struct bytes *file = memfiles_bytes(&n->files, s.name);
    uint8_t x = read_u8(r);
    uint8_t y = read_u8(r);
    const struct store_frame frame = {.type = (enum store_frame_type)(1 + x % 4),
                                      .segment = s,
                                      .offset = x / 8u,
                                      .chunk = slice_of(zeros, y)};
    if (step == RAW_FRAME)
        send_raw(n, read_slice(r, x));
    if (step == FRAME)
        store_node_receive(n, 2 + x / 4u % 2, store_frame_encode(&frame));
    if (step == PUBLISH)
        stores_publish(t, 1 + x % 2u, y);
    if (step == TRIM && count > 1)
        stores_commit(t, &(struct record){.type = RECORD_TOPIC_TRIM, .queue = 1, .count = 1});
    if (step == RUN) {
        t->now_ms += 16u * y;
        stores_run(t, x % 8u);
    }
    if (step == READ && store_node_read(n, s, 0, x % 2) != NULL && !*is_touched) {
        stores_run(t, 0);
        require(crc32c(0, n->read->data, n->read->size) == s.crc || n->status.report.lost > 0);
    }
    if (step == FLIP && x < file->size)
        file->data[x] ^= y;
    if (step == CUT) {
        const struct store_files files = memfiles_table(&n->files);
        require(files.truncate(files.ctx, s.name, x) == ST_OK);
    }
    if (step == RESTART) {
        memfiles_power_cut(&n->files, x);
        store_node_start(n);
        store_node_list(n, y % 2);
    }
    if (step == DISK_SIZE)
        n->files.total_bytes = 8u * x;
    if (step == SYNC) {
        n->files.fails_writes = x % 2;
        n->files.fails_syncs = y % 2;
        store_node_sync(n);
    }
    *is_touched = step == FLIP || step == CUT || (*is_touched && step != RESTART);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct stores t;
    struct memfiles *files = &t.nodes[0].files;
    struct reader r = reader_of(slice_of(data, size));
    bool is_touched = false; /* A file was changed without the store's knowledge. */
    stores_init(&t, 150);
    for (int i = 0; i < 3; i++)
        stores_publish(&t, 1, 8);
    for (int i = 0; i < STEPS && !r.bad && reader_left(&r) >= 4; i++)
        take_step(&t, &r, &is_touched);
    files->total_bytes = 0;
    files->fails_writes = files->fails_syncs = false;
    for (int day = 0; memfiles_difference(files, t.state) != NULL; day++) {
        require(day < 4 * STEPS);
        t.now_ms += 86400000;
        stores_run(&t, 16);
    }
    stores_fini(&t);
    return 0;
}
