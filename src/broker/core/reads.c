/* Divides the read slots between the classes and passes reads to the broker's caller. */
#include "broker/core/reads.h"

#include "broker/core/internal.h"

#include <assert.h>

#ifndef READ_UNIT_BYTES /* The model test lowers it. */
#define READ_UNIT_BYTES (1u << 20)
#endif

/* The slots add up to SEGMENT_READS. A single read may exceed the byte limit of its
 * class, because one message can be larger than that limit. */
static const struct {
    uint32_t slots;
    uint32_t units; /* The byte limit, as a multiple of READ_UNIT_BYTES. */
} LIMITS[READ_CLASSES] = {
    [READ_PAGE_IN] = {40, 16}, [READ_SCAN] = {10, 8},      [READ_BACKGROUND] = {4, 4},
    [READ_BACKFILL] = {8, 8},  [READ_DRY_REPLAY] = {2, 2},
};

void
reads_init(struct reads *reads)
{
    *reads = (struct reads){.last_id = 0};
    list_init(&reads->granted);
    for (unsigned i = 0; i < READ_CLASSES; i++)
        list_init(&reads->shares[i].queued);
}

uint32_t
reads_free_slots(const struct broker *b, enum read_class class)
{
    const struct read_share *share = &b->reads.shares[class];
    return list_is_empty(&share->queued) ? LIMITS[class].slots - share->slots : 0;
}

/* Gives the free slots of a class to its queued reads. */
static void
grant(struct reads *reads, enum read_class class)
{
    struct read_share *share = &reads->shares[class];
    while (share->slots < LIMITS[class].slots && !list_is_empty(&share->queued)) {
        struct read *read = CONTAINER_OF(list_first(&share->queued), struct read, in_reads);
        if (share->slots > 0 && share->bytes + read->request.size_bytes >
                                    (uint64_t)LIMITS[class].units * READ_UNIT_BYTES)
            return;
        list_remove(&read->in_reads);
        list_push_back(&reads->granted, &read->in_reads);
        read->state = READ_GRANTED;
        share->slots++;
        share->bytes += read->request.size_bytes;
    }
}

static void
free_slot(struct reads *reads, enum read_class class, uint32_t size_bytes)
{
    reads->shares[class].slots--;
    reads->shares[class].bytes -= size_bytes;
}

static struct issued_read *
find_issued(struct reads *reads, uint64_t id)
{
    for (uint32_t i = 0; i < reads->issued_count; i++)
        if (reads->issued[i].id == id)
            return &reads->issued[i];
    return NULL;
}

void
read_start(struct broker *b, struct read *read)
{
    assert(read->state == READ_IDLE && read->request.size_bytes > 0);
    read->request.id = ++b->reads.last_id;
    read->state = READ_QUEUED;
    list_push_back(&b->reads.shares[read->class].queued, &read->in_reads);
    grant(&b->reads, read->class);
}

void
read_release(struct broker *b, struct read *read)
{
    if (read->state == READ_IDLE)
        return;
    if (list_is_linked(&read->in_reads))
        list_remove(&read->in_reads);
    if (read->state == READ_ISSUED)
        find_issued(&b->reads, read->request.id)->read = NULL;
    else if (read->state != READ_QUEUED)
        free_slot(&b->reads, read->class, read->request.size_bytes);
    blob_put(read->bytes);
    read->bytes = NULL;
    read->state = READ_IDLE;
    grant(&b->reads, read->class);
}

/* Returns the first granted read whose bytes are committed, or NULL. */
static struct read *
first_due(const struct broker *b)
{
    LIST_FOREACH (node, &b->reads.granted) {
        struct read *read = CONTAINER_OF(node, struct read, in_reads);
        if (read->batch < b->batches.first)
            return read;
    }
    return NULL;
}

bool
reads_are_due(const struct broker *b)
{
    return first_due(b) != NULL;
}

bool
broker_take_segment_read(struct broker *b, struct segment_read *ret_read)
{
    struct reads *reads = &b->reads;
    struct read *read = first_due(b);
    if (read == NULL)
        return false;
    list_remove(&read->in_reads);
    read->state = READ_ISSUED;
    assert(reads->issued_count < SEGMENT_READS);
    reads->issued[reads->issued_count++] =
        (struct issued_read){read->request.id, read, read->class, read->request.size_bytes};
    *ret_read = read->request;
    return true;
}

void
broker_segment_was_read(struct broker *b, uint64_t id, struct blob *bytes)
{
    struct reads *reads = &b->reads;
    struct issued_read *found = find_issued(reads, id);
    if (found == NULL) {
        blob_put(bytes);
        return;
    }
    struct issued_read issued = *found;
    *found = reads->issued[--reads->issued_count];
    assert(bytes == NULL || bytes->size == issued.size_bytes);
    if (issued.read == NULL) {
        blob_put(bytes);
        free_slot(reads, issued.class, issued.size_bytes);
        grant(reads, issued.class);
        return;
    }
    issued.read->state = READ_DONE;
    issued.read->bytes = bytes;
    timer_advance(b, issued.read->timer, 0);
}
