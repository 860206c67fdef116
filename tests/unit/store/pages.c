#include "tests/unit/store/pages.h"

#include "base/mem.h"
#include "queue/record/record.h"

#include <string.h>

static void
report(const struct page_writer *w, const struct record *record)
{
    if (w->record_cb != NULL)
        w->record_cb(w->ctx, record);
}

struct uuid
page_writer_publish(const struct page_writer *w, size_t body_bytes)
{
    struct record record = {.type = RECORD_PUBLISH, .queue = w->queue->number};
    struct record_publish *p = &record.publish;
    uint64_t order = w->queue->next_order;
    uint8_t *body = memset(mem_alloc(body_bytes), 'a' + (int)(order % 26), body_bytes);
    *p = (struct record_publish){.id = uuid7_make(w->timestamp_ms, 0, order),
                                 .order = order,
                                 .fields = message_fields_default()};
    p->fields.received_ms = w->timestamp_ms;
    p->fields.durability = 1;
    record_publish_set_body(p, slice_from_text(""), slice_of(body, body_bytes));
    state_apply_record(w->state, &record, w->timestamp_ms);
    report(w, &record);
    mem_free(body);
    return p->id;
}

void
page_writer_append(const struct page_writer *w, uint64_t segment, size_t body_bytes)
{
    const struct uuid id = page_writer_publish(w, body_bytes);
    const struct backlog_segment *g = backlog_find(w->queue, segment);
    struct record record = {.type = RECORD_PAGE_OUT, .queue = w->queue->number};
    record.page_out = (struct record_page_out){
        .segment = segment,
        .offset = g == NULL ? 0 : g->size_bytes,
        .stream = backlog_stream_of(queue_message(w->queue, &id), false),
        .ids = slice_of(id.b, UUID_SIZE),
    };
    (void)backlog_page_out(w->state, w->queue, &record.page_out);
    report(w, &record);
}

void
page_writer_drop(const struct page_writer *w, uint64_t segment)
{
    uint8_t id[sizeof segment];
    struct record record = {.type = RECORD_SEGMENT_DROP, .queue = w->queue->number};
    put_u64(id, segment);
    record.segments = slice_of(id, sizeof id);
    state_apply_record(w->state, &record, w->timestamp_ms);
    report(w, &record);
}
