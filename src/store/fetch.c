/* Fetches missing segments from peers, and serves segments to them.
 *
 * A voter requests one chunk of a segment at a time, so Raft traffic on the same
 * connection waits behind at most one chunk. A standby requests chunks ahead (prefetch.c).
 * The request includes the segment's size and checksum, and the peer verifies its file
 * before it sends the first chunk.
 *
 * If there is no local file, chunks are written directly to a new file. Messages from
 * new log entries may be appended to that file at the same time. An existing file is
 * overwritten only after the peer's entire copy has been received and verified, so one
 * corrupt copy never replaces another.
 *
 * If no peer has an intact copy, the node requests the partial copies of all peers and
 * merges them (merge.c). */
#include "base/crc32c.h"
#include "base/minmax.h"
#include "store/internal.h"

#define REPLY_MS      1000
/* After this many unanswered requests, the next peer is tried. */
#define REQUESTS_MAX  3
/* For this long after a peer failed to reply, fetches try all other peers first. */
#define SILENT_MS     60000
/* The pause between chunk requests, unless the broker is waiting to read the
 * segment. */
#define CHUNK_MS      3
#define ROUND_MS      1000 /* The pause between passes over the missing segments. */
/* The pause between passes over the missing segments if all of them are lost, which
 * means that no node has an intact copy. */
#define LOST_ROUND_MS 10000
/* The pause between attempts to rebuild a segment from partial copies (merge.c) doubles
 * up to this limit. */
#define MERGE_MAX_MS  3600000
/* How far the fetch queue is searched for a wanted segment. Each read moves one to the front. */
#define SEARCH_MAX    64

/* NOLINTNEXTLINE(misc-redundant-expression) */
_Static_assert(STORE_CHUNK_BYTES <= STORE_BUFFER_BYTES, "a chunk must fit in the read buffer");

void
fetch_send(struct segment_store *k, uint64_t peer, const struct store_frame *frame)
{
    struct store_job *job = store_job_new(STORE_JOB_SEND);
    job->peer = peer;
    job->bytes = store_frame_encode(frame);
    k->callbacks.return_cb(k->callbacks.ctx, job);
}

void
fetch_probe(struct segment_store *k, uint64_t peer, const struct listed_segment *listed)
{
    const struct store_frame want = {
        .type = STORE_FRAME_WANT, .segment = *listed, .offset = listed->size_bytes - 1};
    fetch_send(k, peer, &want);
}

/* --- Serving --- */

static bool
can_serve(struct segment_store *k, const struct store_frame *want)
{
    struct stored_segment *s = segment_find(k, want->segment.name);
    if (s == NULL || s->file_bytes < want->segment.size_bytes)
        return false;
    if (want->offset > 0 || check_file(k, &want->segment))
        return true;
    if (s->end >= want->segment.size_bytes)
        segment_mark_suspect(k, s, want->segment.size_bytes);
    return false;
}

/* Reads the requested chunk into k->buffer. Returns false if it is unavailable. */
static bool
read_chunk(struct segment_store *k, const struct store_frame *want, uint32_t size)
{
    if (want->type == STORE_FRAME_WANT)
        return can_serve(k, want) && k->files.read(k->files.ctx, want->segment.name, want->offset,
                                                   size, k->buffer) == ST_OK;
    const struct stored_segment *s = segment_find(k, want->segment.name);
    if (s == NULL || s->file_bytes == 0)
        return false;
    merge_read(k, s, want->offset, size, k->buffer);
    return true;
}

static void
reply(struct segment_store *k, uint64_t peer, const struct store_frame *want)
{
    struct store_frame reply = *want;
    uint32_t size = (uint32_t)min_u64(want->segment.size_bytes - want->offset, STORE_CHUNK_BYTES);
    reply.type = want->type == STORE_FRAME_WANT ? STORE_FRAME_NONE : STORE_FRAME_NO_COPY;
    if (read_chunk(k, want, size)) {
        reply.type = STORE_FRAME_CHUNK;
        reply.chunk = slice_of(k->buffer, size);
    } else if (k->files.ctx.kind == STORE_BACKLOG && segment_find(k, want->segment.name) == NULL) {
        reply.type = STORE_FRAME_GONE;
        reply.index = k->view.index;
    }
    fetch_send(k, peer, &reply);
}

/* --- Silent peers --- */

static bool
is_silent(const struct segment_store *k, uint64_t peer)
{
    for (uint32_t i = 0; i < LIMIT_PEERS; i++)
        if (k->silent[i].id == peer)
            return k->now_ms < k->silent[i].until_ms;
    return false;
}

/* Updates the peer's entry. If it has none, replaces the entry that expires first. */
static void
set_silent(struct segment_store *k, uint64_t peer, uint64_t until_ms)
{
    struct silent_peer *entry = &k->silent[0];
    for (uint32_t i = 1; i < LIMIT_PEERS && entry->id != peer; i++)
        if (k->silent[i].id == peer || k->silent[i].until_ms < entry->until_ms)
            entry = &k->silent[i];
    *entry = (struct silent_peer){peer, until_ms};
}

/* Makes the first remaining peer that is not silent the current one. Returns false if all are silent. */
static bool
select_responsive_peer(struct segment_store *k)
{
    struct fetch *f = &k->fetch;
    for (uint32_t i = f->peers_left; i-- > 0;) {
        uint64_t peer = f->view.peers[i];
        if (!is_silent(k, peer)) {
            f->view.peers[i] = f->view.peers[f->peers_left - 1];
            f->view.peers[f->peers_left - 1] = peer;
            return true;
        }
    }
    return false;
}

/* Finds out whether the remaining silent peers have recovered, without waiting for them. */
static void
probe_silent_peers(struct segment_store *k)
{
    const struct fetch *f = &k->fetch;
    for (uint32_t i = 0; i + 1 < f->peers_left; i++)
        if (is_silent(k, f->view.peers[i]))
            fetch_probe(k, f->view.peers[i], &f->listed);
}

static bool
answers_probe(const struct fetch *f, const struct store_frame *frame)
{
    return segment_name_compare(frame->segment.name, f->listed.name) == 0 &&
           frame->offset == f->listed.size_bytes - 1;
}

/* --- Fetching --- */

void
fetch_stop(struct segment_store *k, struct stored_segment *s)
{
    prefetch_cancel(k, s);
    if (k->fetch.segment != s)
        return;
    k->fetch.segment = NULL;
    bytes_fini(&k->fetch.copy);
}

void
fetch_later(struct segment_store *k, struct stored_segment *s)
{
    if (s->state != SEGMENT_LOST)
        segment_enter(k, s, SEGMENT_MISSING);
    list_remove(&s->in_work);
    list_push_back(&k->tried, &s->in_work);
    k->tried_ms = k->now_ms;
    fetch_stop(k, s);
}

/* Ends a fetch after no peer could supply the segment, and declares the segment lost if
 * all peers have lacked it for STORE_LOST_MS. A segment whose local write failed
 * (has_failed_write) is not declared lost, because the Raft log still has its bytes. */
static void
abort_fetch(struct segment_store *k)
{
    struct stored_segment *s = k->fetch.segment;
    s->has_had_turn = k->now_ms < s->wanted_until_ms;
    if (k->fetch.may_exist || s->has_failed_write) {
        s->refused_ms = 0;
    } else if (s->refused_ms == 0) {
        s->refused_ms = k->now_ms;
    } else if (k->now_ms >= s->refused_ms + STORE_LOST_MS && s->state != SEGMENT_LOST) {
        segment_enter(k, s, SEGMENT_LOST);
        segment_event(k, s, k->rules->lost_event, k->rules->lost_consequence);
    }
    fetch_later(k, s);
}

static bool
is_merge_due(const struct segment_store *k, const struct stored_segment *s)
{
    return k->now_ms >= s->merged_ms + s->merge_pause_ms;
}

/* If it is time to try rebuilding the segment from the peers' partial copies (merge.c),
 * switches the fetch to that mode and returns true. Such a merge transfers entire
 * files, so its attempts back off exponentially. A merge is always tried before a
 * segment is declared lost. */
static bool
begin_merging(struct segment_store *k)
{
    struct fetch *f = &k->fetch;
    struct stored_segment *s = f->segment;
    bool is_last_chance = !f->may_exist && !s->has_failed_write && s->state != SEGMENT_LOST;
    if (f->is_merging || (!is_merge_due(k, s) && !is_last_chance))
        return false;
    s->merged_ms = k->now_ms;
    if (s->merge_pause_ms < MERGE_MAX_MS / 2)
        s->merge_pause_ms = 2 * s->merge_pause_ms + ROUND_MS;
    f->is_merging = true;
    f->peers_left = f->view.peer_count;
    return true;
}

static void
rewind_fetch(struct segment_store *k)
{
    struct fetch *f = &k->fetch;
    prefetch_cancel(k, f->segment);
    f->offset = f->requests = 0;
    f->request_at_ms = k->now_ms;
    bytes_clear(&f->copy);
}

static void
next_peer(struct segment_store *k, bool may_exist)
{
    struct fetch *f = &k->fetch;
    f->may_exist = f->may_exist || may_exist;
    rewind_fetch(k);
    if (--f->peers_left == 0 && !begin_merging(k))
        abort_fetch(k);
    else
        (void)select_responsive_peer(k);
}

static enum status
store_chunk(struct segment_store *k, struct slice chunk)
{
    struct fetch *f = &k->fetch;
    uint64_t *total_bytes = &k->status.fetched_bytes_total;
    if (!f->is_merging && !f->had_file)
        return write_bytes(k, f->segment, f->offset, chunk, total_bytes);
    bytes_put_slice(&f->copy, chunk);
    if (f->copy.size < f->listed.size_bytes)
        return ST_OK;
    if (f->is_merging)
        return merge_copy(k, f->segment, slice_of(f->copy.data, f->copy.size));
    if (crc32c(0, f->copy.data, f->copy.size) != f->listed.crc)
        /* The peer's copy is corrupt and is not written. The caller's verification of
         * the local file then fails, and it tries the next peer. */
        return ST_OK;
    return write_bytes(k, f->segment, 0, slice_of(f->copy.data, f->copy.size), total_bytes);
}

static void
receive_chunk(struct segment_store *k, struct slice chunk)
{
    struct fetch *f = &k->fetch;
    struct stored_segment *s = f->segment;
    uint32_t end = f->offset + (uint32_t)chunk.size;
    /* Bytes from a peer must not be read until the segment has been verified (invariant
     * K1 in store.h). */
    segment_mark_suspect(k, s, end);
    if (store_chunk(k, chunk) != ST_OK) {
        fetch_later(k, s);
        return;
    }
    /* After a chunk of another size, the requests ahead have the wrong offsets. */
    if (chunk.size != STORE_CHUNK_BYTES)
        prefetch_cancel(k, s);
    f->offset = end;
    f->requests = 0;
    f->request_at_ms = k->now_ms + (k->now_ms < s->wanted_until_ms ? 0 : CHUNK_MS);
    if (end < f->listed.size_bytes)
        return;
    if (check_segment(k, s, &f->listed))
        segment_event(k, s, k->rules->fetched_event, "the segment is intact");
    else
        next_peer(k, !f->is_merging);
}

bool
fetch_is_reply_to(const struct store_frame *frame,
                  const struct listed_segment *listed,
                  uint32_t offset)
{
    return segment_name_compare(frame->segment.name, listed->name) == 0 &&
           frame->segment.size_bytes == listed->size_bytes && frame->segment.crc == listed->crc &&
           frame->offset == offset;
}

static bool
is_awaited(const struct fetch *f, uint64_t peer, const struct store_frame *frame)
{
    if (frame->type == (f->is_merging ? STORE_FRAME_NONE : STORE_FRAME_NO_COPY))
        return false;
    return f->segment != NULL && peer == f->view.peers[f->peers_left - 1] &&
           fetch_is_reply_to(frame, &f->listed, f->offset);
}

void
fetch_receive(struct segment_store *k, uint64_t peer, struct slice body)
{
    struct store_frame frame;
    if (store_frame_decode(body, &frame) != ST_OK || prefetch_receive(k, peer, &frame, body))
        return;
    if (answers_probe(&k->fetch, &frame) ||
        (k->fetch.requests == 1 && is_awaited(&k->fetch, peer, &frame)))
        set_silent(k, peer, 0); /* The peer replies in time again. */
    if (frame.type == STORE_FRAME_WANT || frame.type == STORE_FRAME_WANT_ANY)
        reply(k, peer, &frame);
    else if (frame.type == STORE_FRAME_GONE && !is_awaited(&k->fetch, peer, &frame))
        reclaim_gone(k, &frame);
    else if (frame.type == STORE_FRAME_REPORT || !is_awaited(&k->fetch, peer, &frame))
        return;
    else if (frame.type == STORE_FRAME_NONE || frame.type == STORE_FRAME_NO_COPY)
        next_peer(k, false);
    else if (frame.type == STORE_FRAME_GONE)
        /* If the peer is ahead of this node, the cluster has removed the segment, so it must not be
         * declared lost. */
        next_peer(k, frame.index > k->view.index);
    else
        receive_chunk(k, frame.chunk);
}

static void
fetch_begin(struct segment_store *k, struct stored_segment *s)
{
    k->fetch = (struct fetch){.segment = s,
                              .listed = s->listed,
                              .view = k->view,
                              .peers_left = k->view.peer_count,
                              .had_file = s->file_bytes > 0,
                              .may_exist = !k->view.has_all_peers};
    (void)select_responsive_peer(k);
    prefetch_adopt(k);
}

static void
begin(struct segment_store *k, struct stored_segment *s)
{
    bool may_use_space = k->now_ms < s->wanted_until_ms || space_allows_fetch(k, s);
    bool is_due = k->view.is_current || s->has_failed_write;
    if (s->verified_from > s->listed.size_bytes || !may_use_space || !is_due) {
        fetch_later(k, s);
        return;
    }
    if (check_segment(k, s, &s->listed))
        /* The local file is intact again, for example because an operator has restored
         * it. */
        return;
    fetch_begin(k, s);
    if (k->view.peer_count == 0)
        abort_fetch(k);
}

/* Returns a wanted segment that waits for its fetch, or NULL. Prefers one that has had no turn. */
static struct stored_segment *
next_wanted(struct segment_store *k)
{
    struct stored_segment *first = NULL;
    uint32_t count = 0;
    LIST_FOREACH (node, &k->to_fetch) {
        struct stored_segment *s = CONTAINER_OF(node, struct stored_segment, in_work);
        if (count++ == SEARCH_MAX)
            break;
        if (s == k->fetch.segment || k->now_ms >= s->wanted_until_ms)
            continue;
        if (!s->has_had_turn)
            return s;
        if (first == NULL)
            first = s;
    }
    return first;
}

/* Turns from a silent peer to a responsive one, but only a few times, because all peers may be slow. If only
 * silent peers remain, starts a merge, which asks them again after the others. Returns false if the fetch
 * must keep waiting. */
static bool
ask_other_peers(struct segment_store *k)
{
    struct fetch *f = &k->fetch;
    if (f->peers_left > 1 && f->switches == f->view.peer_count)
        return false;
    if (select_responsive_peer(k)) {
        f->switches++;
        rewind_fetch(k);
        return true;
    }
    if (f->peers_left == f->view.peer_count || f->is_merging || !is_merge_due(k, f->segment))
        return false;
    next_peer(k, true);
    return true;
}

/* Keeps an unanswered request from delaying a reader. The fetch of a wanted segment turns to the
 * other peers. Otherwise the fetch yields to another wanted segment. Each segment interrupts the fetch
 * of a wanted one only once, or no fetch from a slow peer would finish. Returns true if the request
 * was abandoned. */
static bool
bypass_silent_peer(struct segment_store *k)
{
    struct fetch *f = &k->fetch;
    uint64_t peer = f->view.peers[f->peers_left - 1];
    bool is_wanted = k->now_ms < f->segment->wanted_until_ms;
    if (k->now_ms >= f->request_at_ms || f->requests > 1)
        set_silent(k, peer, k->now_ms + SILENT_MS);
    else if (!is_silent(k, peer) || f->offset > 0)
        return false;
    if (is_wanted && ask_other_peers(k))
        return true;
    const struct stored_segment *next = next_wanted(k);
    if (f->segment->has_failed_write || next == NULL || (is_wanted && next->has_had_turn))
        return false;
    f->may_exist = true;
    abort_fetch(k);
    return true;
}

/* Handles the prefetched reply to the current request. Returns false if it has not arrived. */
static bool
take_prefetched(struct segment_store *k)
{
    struct blob *body = prefetch_take(k);
    if (body == NULL)
        return false;
    fetch_receive(k, k->fetch.view.peers[k->fetch.peers_left - 1], blob_slice(body));
    blob_put(body);
    return true;
}

static uint64_t
request_chunk(struct segment_store *k)
{
    struct fetch *f = &k->fetch;
    if (f->requests > 0 && take_prefetched(k))
        return k->now_ms;
    if (f->requests > 0 && bypass_silent_peer(k))
        return k->now_ms;
    if (k->now_ms < f->request_at_ms)
        return f->request_at_ms;
    if (f->requests++ == REQUESTS_MAX) {
        next_peer(k, true);
        return k->now_ms;
    }
    const struct store_frame want = {.type =
                                         f->is_merging ? STORE_FRAME_WANT_ANY : STORE_FRAME_WANT,
                                     .segment = f->listed,
                                     .offset = f->offset};
    uint64_t peer = f->view.peers[f->peers_left - 1];
    if (f->view.is_standby && f->requests == 1 && !f->is_merging) {
        prefetch_fill(k);
    } else {
        prefetch_reset(k);
        fetch_send(k, peer, &want);
    }
    f->request_at_ms = k->now_ms + REPLY_MS;
    if (take_prefetched(k))
        return k->now_ms;
    if (!is_silent(k, peer))
        return f->request_at_ms;
    probe_silent_peers(k);
    return k->now_ms; /* The next step may bypass the peer. */
}

uint64_t
fetch_step(struct segment_store *k)
{
    if (k->fetch.segment != NULL)
        return request_chunk(k);
    /* A node that has not caught up with the leader fetches segments only if it has
     * failed writes to repair. It could not catch up otherwise, because a failed write
     * blocks every sync and counts as a full disk. */
    if ((!k->view.is_current && k->failed_write_count == 0) ||
        k->counts[SEGMENT_MISSING] + k->counts[SEGMENT_LOST] == 0)
        return STORE_NEVER;
    if (list_is_empty(&k->to_fetch)) {
        struct list_node *node;
        uint64_t at_ms = k->tried_ms + (k->counts[SEGMENT_MISSING] > 0 ? ROUND_MS : LOST_ROUND_MS);
        if (k->now_ms < at_ms)
            return at_ms;
        while ((node = list_pop_front(&k->tried)) != NULL)
            list_push_back(&k->to_fetch, node);
    }
    struct stored_segment *s = next_wanted(k);
    if (s == NULL || s->has_had_turn)
        s = CONTAINER_OF(list_first(&k->to_fetch), struct stored_segment, in_work);
    begin(k, s);
    return k->now_ms;
}
