/* Requests chunks ahead of the fetch in progress, so that a distant standby can use its link.
 *
 * The requests cover the rest of the current segment, and then the segments that follow it in the fetch
 * queue. The replies wait here until fetch.c needs them, so it still handles one chunk at a time.
 *
 * The window grows while replies are quick, and shrinks otherwise. That limits the time for which Raft
 * traffic waits behind chunks on a slow link. */
#include "base/mem.h"
#include "base/minmax.h"
#include "store/internal.h"

#define WINDOW_MAX_BYTES (16 * STORE_CHUNK_BYTES)
/* A smaller chunk counts as this size, which limits the number of requests. */
#define CHARGE_MIN_BYTES (WINDOW_MAX_BYTES / STORE_PREFETCH_REQUESTS)
#define QUICK_MS         500

struct prefetch {
    struct list_node in_prefetches;
    struct stored_segment *segment;
    struct store_frame want;
    uint64_t peer;
    uint64_t sent_ms;
    struct blob *reply; /* NULL until it has arrived. */
};

static uint32_t
charge_bytes(const struct store_frame *want)
{
    return (uint32_t)clamp_u64(want->segment.size_bytes - want->offset, CHARGE_MIN_BYTES,
                               STORE_CHUNK_BYTES);
}

static struct prefetch *
prefetch_of(const struct list_node *node)
{
    return CONTAINER_OF(node, struct prefetch, in_prefetches);
}

static void
drop(struct segment_store *k, struct prefetch *p)
{
    k->prefetch_bytes -= charge_bytes(&p->want);
    list_remove(&p->in_prefetches);
    blob_put(p->reply);
    mem_free(p);
}

void
prefetch_cancel(struct segment_store *k, struct stored_segment *s)
{
    if (s->prefetch_offset == 0)
        return;
    s->prefetch_offset = 0;
    LIST_FOREACH_SAFE (node, &k->prefetches)
        if (prefetch_of(node)->segment == s)
            drop(k, prefetch_of(node));
}

void
prefetch_reset(struct segment_store *k)
{
    k->window_bytes = 0;
    LIST_FOREACH_SAFE (node, &k->prefetches) {
        prefetch_of(node)->segment->prefetch_offset = 0;
        drop(k, prefetch_of(node));
    }
}

static struct prefetch *
first_of(const struct segment_store *k, const struct stored_segment *s)
{
    LIST_FOREACH (node, &k->prefetches)
        if (prefetch_of(node)->segment == s)
            return prefetch_of(node);
    return NULL;
}

void
prefetch_adopt(struct segment_store *k)
{
    struct fetch *f = &k->fetch;
    const struct prefetch *p = first_of(k, f->segment);
    /* The segment may have grown since, as it may during any fetch. */
    if (p != NULL && f->peers_left > 0 && p->peer == f->view.peers[f->peers_left - 1] &&
        f->segment->verified_from <= p->want.segment.size_bytes)
        f->listed = p->want.segment;
    else
        prefetch_cancel(k, f->segment);
}

/* Requests the next chunks of a segment while fewer than max_bytes are requested in all. */
static void
request(struct segment_store *k,
        struct stored_segment *s,
        const struct listed_segment *listed,
        uint64_t max_bytes)
{
    for (; s->prefetch_offset < listed->size_bytes && k->prefetch_bytes < max_bytes;
         s->prefetch_offset += STORE_CHUNK_BYTES) {
        struct prefetch *p = mem_alloc(sizeof *p);
        *p = (struct prefetch){
            .segment = s,
            .want = {.type = STORE_FRAME_WANT, .segment = *listed, .offset = s->prefetch_offset},
            .peer = k->fetch.view.peers[k->fetch.peers_left - 1],
            .sent_ms = k->now_ms};
        list_push_back(&k->prefetches, &p->in_prefetches);
        k->prefetch_bytes += charge_bytes(&p->want);
        fetch_send(k, p->peer, &p->want);
    }
}

void
prefetch_fill(struct segment_store *k)
{
    struct fetch *f = &k->fetch;
    uint64_t max_bytes = max_u64(k->window_bytes, STORE_CHUNK_BYTES);
    uint64_t other_bytes = 0;
    /* A segment that has jumped the queue must not wait for the window that later ones occupy. */
    LIST_FOREACH (node, &k->prefetches)
        if (prefetch_of(node)->segment != f->segment)
            other_bytes += charge_bytes(&prefetch_of(node)->want);
    f->segment->prefetch_offset = (uint32_t)max_u64(f->segment->prefetch_offset, f->offset);
    request(k, f->segment, &f->listed, other_bytes + max_bytes);
    if (f->peers_left != f->view.peer_count)
        return; /* The next fetch will begin with another peer. */
    uint32_t count = 0;
    LIST_FOREACH (node, &k->to_fetch) {
        struct stored_segment *s = CONTAINER_OF(node, struct stored_segment, in_work);
        if (k->prefetch_bytes >= max_bytes || count++ == 2 * STORE_PREFETCH_REQUESTS)
            break;
        if (s == f->segment || s->prefetch_offset >= s->listed.size_bytes ||
            s->state != SEGMENT_MISSING || !space_allows_fetch(k, s))
            continue;
        const struct prefetch *p = first_of(k, s);
        request(k, s, p != NULL ? &p->want.segment : &s->listed, max_bytes);
    }
}

bool
prefetch_receive(struct segment_store *k,
                 uint64_t peer,
                 const struct store_frame *frame,
                 struct slice body)
{
    if (frame->type != STORE_FRAME_CHUNK && frame->type != STORE_FRAME_NONE &&
        frame->type != STORE_FRAME_GONE)
        return false;
    LIST_FOREACH (node, &k->prefetches) {
        struct prefetch *p = prefetch_of(node);
        if (p->reply != NULL || p->peer != peer ||
            !fetch_is_reply_to(frame, &p->want.segment, p->want.offset))
            continue;
        p->reply = blob_copy(body);
        k->window_bytes = k->now_ms < p->sent_ms + QUICK_MS
                              ? min_u64(k->window_bytes + charge_bytes(&p->want), WINDOW_MAX_BYTES)
                              : excess_u64(k->window_bytes, charge_bytes(&p->want));
        return true;
    }
    return false;
}

struct blob *
prefetch_take(struct segment_store *k)
{
    struct prefetch *p = first_of(k, k->fetch.segment);
    if (p == NULL || p->reply == NULL)
        return NULL;
    struct blob *reply = blob_get(p->reply);
    drop(k, p);
    return reply;
}
