/* Fuzzes the decoders of a backlog segment's manifest entry and file.
 *
 *   0  u8   the key-mode of the queue
 *   1  u8   a bit mask that selects the messages to page in, by message number modulo 8
 *   2  u16  the size of the manifest entry
 *   4  ...  the manifest entry, followed by the file
 *
 * Every stored message that decodes must survive a round trip. A PAGE_IN record that matches
 * the manifest must apply and leave a valid state. All checksums are 0 in this program, so that
 * the fuzzer reaches the code behind them. */
#include "queue/backlog/backlog_internal.h"
#include "queue/index.h"
#include "queue/jobs/job_index.h"
#include "queue/message/waiting.h"
#include "queue/record/record_check.h"
#include "tests/fuzz/support/valid_state.h"

bool fuzz_has_accepted;

uint32_t __wrap_crc32c(uint32_t crc, const void *data, size_t size);

uint32_t
__wrap_crc32c(uint32_t crc, const void *data, size_t size)
{
    (void)crc, (void)data, (void)size;
    return 0;
}

static struct queue *
create_queue(struct state *s, uint8_t key_mode)
{
    struct record create = {.type = RECORD_QUEUE_CREATE, .queue = 1};
    create.create.name = slice_from_text("q");
    settings_defaults(TIER_STANDARD, create.create.settings);
    create.create.settings[SETTING_KEY_MODE] = key_mode % (KEY_MODE_FAIR + 1);
    state_apply_record(s, &create, 1);
    struct queue *q = state_queue(s, 1);
    q->next_order = RECORD_NUMBER_LIMIT;
    return q;
}

static void
check_round_trip(struct state *s, struct queue *q, const struct stored_message *stored)
{
    struct bytes out = {0};
    struct stored_message again;
    struct message *m = stored_message_load(s, q, stored);
    (void)stored_message_put(&out, m, 1, stored->offset, stored->number);
    struct slice encoded = slice_of(out.data, out.size);
    require(stored_message_next(&encoded, 1, &again) == ST_OK && encoded.size == 0);
    struct message *copy = stored_message_load(s, q, &again);
    require(digest_message(copy) == digest_message(m));
    stored_message_unload(s, copy);
    stored_message_unload(s, m);
    bytes_fini(&out);
}

/* Pages in the selected messages of the file. Real segments are sorted, and their checksums protect
 * that order, so the function stops at a message whose order number does not ascend. */
static void
page_in(struct state *s, struct queue *q, struct slice file, uint8_t selection)
{
    const struct backlog_segment *g = backlog_file_after(q, 0);
    struct record record = {.type = RECORD_PAGE_IN, .queue = q->number};
    struct page_in_builder builder;
    struct stored_message stored;
    page_in_begin(&builder, g, UINT64_MAX);
    for (uint64_t min_order = 0;
         stored_message_next(&file, g->id, &stored) == ST_OK && stored.message.order >= min_order;
         min_order = stored.message.order + 1) {
        check_round_trip(s, q, &stored);
        fuzz_has_accepted = true;
        (void)page_in_add(&builder, g, &stored, (selection >> stored.number % 8 & 1) != 0);
    }
    require(backlog_count_delayed(q, g->front.ready_ms + selection) <= g->left.messages);
    record.page_in = builder.page;
    if (record_is_valid(&record) && state_missing_dependency(s, &record) == NULL)
        state_apply_record(s, &record, 1);
    (void)waiting_ready(q, RECORD_TIME_LIMIT);
    require_valid(s);
    bytes_fini(&builder.messages);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint64_t digest = 0;
    struct reader r = reader_of(slice_of(data, size));
    struct state *s = state_new();
    struct queue *q = create_queue(s, read_u8(&r));
    uint8_t selection = read_u8(&r);
    uint16_t entry_size = read_u16(&r);
    struct reader entry = reader_of(read_slice(&r, entry_size));
    /* The snapshot loader checks the job ids when it reaches the trailer. */
    if (!r.bad && snapshot_backlog_get(s, &entry, &digest) == ST_OK &&
        job_index_find_fault(q) == NULL) {
        q->ledger.entered = q->counts.durable; /* A snapshot has this in the queue's frame. */
        page_in(s, q, read_slice(&r, reader_left(&r)), selection);
    }
    state_free(s);
    return 0;
}
