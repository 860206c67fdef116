/* Keeper: fetching segments from the other nodes, and giving them theirs.
 *
 * A node asks for one piece at a time, so a frame of Raft waits for one piece at most.
 * The question names size and checksum, and the peer compares its file with them before
 * it gives the first piece. Pieces go straight into a new file, whose end the log may be
 * writing meanwhile. Over what a node has they go only when all are there and checked: a
 * damaged copy never overwrites another.
 *
 * If nobody gives it whole, all are asked again for their copies as they are (merge.c). */
#include "archive/internal.h"
#include "base/crc32c.h"

#define REPLY_MS      1000
#define ASKS          3       /* without an answer; then the next peer */
#define SILENT_MS     60000   /* for so long the silent one is then asked last */
#define CHUNK_MS      3       /* between two pieces that nobody waits for */
#define ROUND_MS      1000    /* between two rounds through what is missing */
#define LOST_ROUND_MS 10000   /* when all of that is lost */
#define LOST_MS       2000    /* a peer may lack it because one of the two lags */
#define MERGE_MAX_MS  3600000 /* the pause between two merges doubles up to this */

_Static_assert(ARCHIVE_CHUNK_BYTES <= STORE_BUFFER_BYTES, "a piece is read at once");

static void
send_frame(struct archive_store *k, uint64_t peer, const struct archive_frame *frame)
{
    struct archive_job *job = archive_job_new(ARCHIVE_SEND);
    job->peer = peer;
    job->bytes = archive_frame_encode(frame);
    k->callbacks.return_cb(k->callbacks.ctx, job);
}

/* --- giving --- */

static bool
can_give(struct archive_store *k, const struct archive_frame *want)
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

/* Into the keeper's buffer. */
static bool
read_chunk(struct archive_store *k, const struct archive_frame *want, uint32_t size)
{
    if (want->type == ARCHIVE_FRAME_WANT)
        return can_give(k, want) &&
               k->files.read(k->files.ctx, want->segment.name, want->offset, size,
                             k->buffer) == ST_OK;
    const struct stored_segment *s = segment_find(k, want->segment.name);
    if (s == NULL || s->file_bytes == 0)
        return false;
    merge_read(k, s, want->offset, size, k->buffer);
    return true;
}

static void
reply(struct archive_store *k, uint64_t peer, const struct archive_frame *want)
{
    struct archive_frame reply = *want;
    uint32_t size = want->segment.size_bytes - want->offset;
    if (size > ARCHIVE_CHUNK_BYTES)
        size = ARCHIVE_CHUNK_BYTES;
    reply.type = ARCHIVE_FRAME_NONE;
    if (read_chunk(k, want, size)) {
        reply.type = ARCHIVE_FRAME_CHUNK;
        reply.chunk = slice_of(k->buffer, size);
    }
    send_frame(k, peer, &reply);
}

/* --- fetching --- */

void
fetch_stop(struct archive_store *k, const struct stored_segment *s)
{
    if (k->fetch.segment != s)
        return;
    k->fetch.segment = NULL;
    bytes_fini(&k->fetch.copy);
}

void
fetch_later(struct archive_store *k, struct stored_segment *s)
{
    if (s->state != SEGMENT_LOST)
        segment_enter(k, s, SEGMENT_MISSING);
    list_remove(&s->in_work);
    list_push_back(&k->tried, &s->in_work);
    k->tried_ms = k->now_ms;
    fetch_stop(k, s);
}

/* No peer is left to ask. What is owed is not lost: the log has it. */
static void
give_up(struct archive_store *k)
{
    struct stored_segment *s = k->fetch.segment;
    if (k->fetch.may_exist || s->is_owed) {
        s->refused_ms = 0;
    } else if (s->refused_ms == 0) {
        s->refused_ms = k->now_ms;
    } else if (k->now_ms >= s->refused_ms + LOST_MS && s->state != SEGMENT_LOST) {
        segment_enter(k, s, SEGMENT_LOST);
        segment_event(k, s, "archive.lost",
                      "no node has it whole, and replays stop there; run: holdfastctl "
                      "archive status");
    }
    fetch_later(k, s);
}

/* It moves whole files, so it is tried ever more seldom; but always before a segment is lost. */
static bool
begin_merging(struct archive_store *k)
{
    struct fetch *f = &k->fetch;
    struct stored_segment *s = f->segment;
    bool is_last_chance = !f->may_exist && !s->is_owed && s->state != SEGMENT_LOST;
    if (f->is_merging ||
        (k->now_ms < s->merged_ms + s->merge_pause_ms && !is_last_chance))
        return false;
    s->merged_ms = k->now_ms;
    if (s->merge_pause_ms < MERGE_MAX_MS / 2)
        s->merge_pause_ms = 2 * s->merge_pause_ms + ROUND_MS;
    f->is_merging = true;
    f->peers_left = f->view.peer_count;
    return true;
}

static void
next_peer(struct archive_store *k, bool may_exist)
{
    struct fetch *f = &k->fetch;
    f->may_exist = f->may_exist || may_exist;
    f->offset = f->requests = 0;
    f->request_at_ms = k->now_ms;
    bytes_clear(&f->copy);
    if (--f->peers_left == 0 && !begin_merging(k))
        give_up(k);
}

static enum status
store_chunk(struct archive_store *k, struct slice chunk)
{
    struct fetch *f = &k->fetch;
    uint64_t *total_bytes = &k->status.fetched_bytes_total;
    if (!f->is_merging && !f->had_file)
        return write_bytes(k, f->segment, f->offset, chunk, total_bytes);
    bytes_put_slice(&f->copy, chunk);
    if (f->copy.size < f->listed.size_bytes)
        return ST_OK;
    if (f->is_merging)
        return merge_copy(k, f->segment, &f->copy);
    if (crc32c(0, f->copy.data, f->copy.size) != f->listed.crc)
        return ST_OK; /* and the next peer is asked, for the file is as it was */
    return write_bytes(k, f->segment, 0, slice_of(f->copy.data, f->copy.size),
                       total_bytes);
}

static void
take_chunk(struct archive_store *k, struct slice chunk)
{
    struct fetch *f = &k->fetch;
    struct stored_segment *s = f->segment;
    uint32_t end = f->offset + (uint32_t)chunk.size;
    segment_mark_suspect(k, s, end); /* K1: a peer's bytes count when all are checked */
    if (store_chunk(k, chunk) != ST_OK) {
        fetch_later(k, s);
        return;
    }
    f->offset = end;
    f->requests = 0;
    f->request_at_ms = k->now_ms + (k->now_ms < s->wanted_until_ms ? 0 : CHUNK_MS);
    if (end < f->listed.size_bytes)
        return;
    if (check_segment(k, s, &f->listed))
        segment_event(k, s, "archive.fetched", "it is whole");
    else
        next_peer(k, !f->is_merging);
}

static bool
is_awaited(const struct fetch *f, uint64_t peer, const struct archive_frame *frame)
{
    return f->segment != NULL && peer == f->view.peers[f->peers_left - 1] &&
           segment_name_compare(frame->segment.name, f->listed.name) == 0 &&
           frame->segment.size_bytes == f->listed.size_bytes &&
           frame->segment.crc == f->listed.crc && frame->offset == f->offset;
}

void
fetch_receive(struct archive_store *k, uint64_t peer, struct slice body)
{
    struct archive_frame frame;
    if (archive_frame_decode(body, &frame) != ST_OK)
        return;
    if (frame.type == ARCHIVE_FRAME_WANT || frame.type == ARCHIVE_FRAME_WANT_ANY)
        reply(k, peer, &frame);
    else if (frame.type == ARCHIVE_FRAME_CHUNK && is_awaited(&k->fetch, peer, &frame))
        take_chunk(k, frame.chunk);
    else if (frame.type == ARCHIVE_FRAME_NONE && is_awaited(&k->fetch, peer, &frame))
        next_peer(k, false);
}

static void
ask_last(struct archive_view *view, uint64_t peer)
{
    for (uint32_t i = view->peer_count; i-- > 1;)
        if (view->peers[i] == peer) {
            view->peers[i] = view->peers[i - 1];
            view->peers[i - 1] = peer;
        }
}

static void
begin(struct archive_store *k, struct stored_segment *s)
{
    uint64_t needed_bytes = s->end > s->file_bytes ? s->end - s->file_bytes : 0;
    bool may_take_space =
        k->now_ms < s->wanted_until_ms || space_is_available(k, needed_bytes);
    if (s->verified_from > s->listed.size_bytes || !may_take_space) {
        fetch_later(k, s);
        return;
    }
    if (check_segment(k, s, &s->listed))
        return; /* an operator has put it back */
    k->fetch = (struct fetch){.segment = s,
                              .listed = s->listed,
                              .view = k->view,
                              .peers_left = k->view.peer_count,
                              .had_file = s->file_bytes > 0,
                              .may_exist = !k->view.has_all_peers};
    if (k->now_ms < k->silent_until_ms)
        ask_last(&k->fetch.view, k->silent_peer);
    if (k->view.peer_count == 0)
        give_up(k);
}

static uint64_t
ask(struct archive_store *k)
{
    struct fetch *f = &k->fetch;
    if (k->now_ms < f->request_at_ms)
        return f->request_at_ms;
    if (f->requests++ == ASKS) {
        k->silent_peer = f->view.peers[f->peers_left - 1];
        k->silent_until_ms = k->now_ms + SILENT_MS;
        next_peer(k, true);
        return k->now_ms;
    }
    const struct archive_frame want = {.type = f->is_merging ? ARCHIVE_FRAME_WANT_ANY
                                                             : ARCHIVE_FRAME_WANT,
                                       .segment = f->listed,
                                       .offset = f->offset};
    send_frame(k, f->view.peers[f->peers_left - 1], &want);
    f->request_at_ms = k->now_ms + REPLY_MS;
    return f->request_at_ms;
}

uint64_t
fetch_step(struct archive_store *k)
{
    if (k->fetch.segment != NULL)
        return ask(k);
    if (!k->view.is_current ||
        k->counts[SEGMENT_MISSING] + k->counts[SEGMENT_LOST] == 0)
        return STORE_NEVER;
    if (list_is_empty(&k->to_fetch)) {
        struct list_node *node;
        uint64_t at_ms =
            k->tried_ms + (k->counts[SEGMENT_MISSING] > 0 ? ROUND_MS : LOST_ROUND_MS);
        if (k->now_ms < at_ms)
            return at_ms;
        while ((node = list_pop_front(&k->tried)) != NULL)
            list_push_back(&k->to_fetch, node);
    }
    begin(k, CONTAINER_OF(list_first(&k->to_fetch), struct stored_segment, in_work));
    return k->now_ms;
}
