/* Builds backlog segments directly in a state, without the broker's paging policy. */
#ifndef HF_TESTS_UNIT_STORE_PAGES_H
#define HF_TESTS_UNIT_STORE_PAGES_H

#include "queue/backlog/backlog.h"

struct page_writer {
    struct state *state;
    struct queue *queue;
    uint64_t timestamp_ms;
    /* Called with each record after it was applied to the state. May be NULL. */
    void (*record_cb)(void *ctx, const struct record *record);
    void *ctx;
};

/* Publishes one message, which stays resident. Returns its id. */
struct uuid page_writer_publish(const struct page_writer *w, size_t body_bytes);

/* Publishes one message and pages it out to the end of the segment with this id. Creates the
 * segment if necessary. */
void page_writer_append(const struct page_writer *w, uint64_t segment, size_t body_bytes);

/* Drops the segment with this id. */
void page_writer_drop(const struct page_writer *w, uint64_t segment);

#endif
