/* Implements the channel. Frames may contain passwords, so their buffers are erased
 * after use. */
#include "gateway/channel.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

/* A larger frame is sent in fragments. */
#define PART_BYTES        (4 * LIMIT_CHANNEL_FRAME_BYTES)
/* After a follower has asked for full message bodies, it gets them for this many heartbeats,
 * because its log will probably keep lagging. */
#define BODIES_HEARTBEATS 5
/* A channel with SMALL_FRAMES unacknowledged frames is on a slow link, where another
 * small frame would only queue behind them. The sender then waits until it has
 * SMALL_ITEMS messages to send, because each frame costs the leader an event loop
 * iteration and a log entry. */
#define SMALL_FRAMES      8
#define SMALL_ITEMS       64

void
channel_init(struct channel *ch,
             const struct gateway_sender *sender,
             uint64_t peer,
             uint64_t heartbeat_ms)
{
    *ch = (struct channel){
        .sender = sender, .peer = peer, .heartbeat_ms = heartbeat_ms, .is_due = true};
    ch->frame.is_secret = ch->parts.is_secret = true;
    list_init(&ch->rpcs);
    list_init(&ch->arrivals);
    ch->unsent = &ch->rpcs.head;
}

static void
forget_last_body(struct channel *ch)
{
    blob_put(ch->writer.last_body);
    ch->writer.last_body = NULL;
}

/* Frees a buffer and keeps it marked as secret, which bytes_fini() alone would not
 * do. */
static void
release(struct bytes *buffer)
{
    bytes_fini(buffer);
    buffer->is_secret = true;
}

static struct received_frame *
arrival_of(struct list_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct received_frame, in_arrivals);
}

static void
free_arrival(struct received_frame *a)
{
    list_remove(&a->in_arrivals);
    blob_put_secret(a->blob);
    mem_free(a);
}

static void
drop_arrivals(struct channel *ch)
{
    LIST_FOREACH_SAFE (node, &ch->arrivals)
        free_arrival(arrival_of(node));
    ch->received = ch->taken;
    release(&ch->parts);
}

void
channel_fini(struct channel *ch)
{
    while (ch->acked < ch->put)
        rpc_free(channel_pop(ch));
    drop_arrivals(ch);
    forget_last_body(ch);
    bytes_fini(&ch->frame);
}

/* --- Sending --- */

void
channel_put(struct channel *ch, struct rpc_msg *rpc)
{
    list_push_back(&ch->rpcs, &rpc->in_queue);
    if (ch->sent == ch->put++)
        ch->unsent = &rpc->in_queue;
}

struct rpc_msg *
channel_pop(struct channel *ch)
{
    struct list_node *node = list_first(&ch->rpcs);
    if (node == NULL)
        return NULL;
    if (ch->sent == ch->acked++) {
        ch->sent++;
        ch->unsent = node->next;
    }
    list_remove(node);
    return CONTAINER_OF(node, struct rpc_msg, in_queue);
}

static void
on_acknowledged(struct channel *ch, uint64_t taken)
{
    size_t done = 0;
    /* The receiver has consumed messages that the sender was about to resend, so the
     * resend skips them. The two ends may now disagree about the previous delivery's
     * body, so the next delivery must not refer to it. */
    if (taken > ch->sent)
        forget_last_body(ch);
    while (ch->acked < taken)
        rpc_free(channel_pop(ch));
    for (; done < ch->mark_count && ch->marks[done].end <= ch->acked; done++)
        ch->in_flight_bytes -= ch->marks[done].size_bytes;
    ch->mark_count -= done;
    memmove(ch->marks, ch->marks + done, ch->mark_count * sizeof *ch->marks);
}

static void
rewind_to(struct channel *ch, uint64_t from)
{
    ch->round++;
    ch->unsent = ch->rpcs.head.next;
    for (ch->sent = ch->acked; ch->sent < from; ch->sent++)
        ch->unsent = ch->unsent->next;
    ch->mark_count = ch->in_flight_bytes = 0;
    forget_last_body(ch);
    ch->is_due = true;
}

static void
add_mark(struct channel *ch, size_t size_bytes)
{
    if (ch->mark_count < CHANNEL_MARKS)
        ch->marks[ch->mark_count++].size_bytes = 0;
    ch->marks[ch->mark_count - 1].end = ch->sent;
    ch->marks[ch->mark_count - 1].size_bytes += size_bytes;
    ch->in_flight_bytes += size_bytes;
}

static bool
may_send(const struct channel *ch)
{
    uint64_t min = ch->mark_count < SMALL_FRAMES ? 1 : SMALL_ITEMS;
    return ch->put - ch->sent >= min && ch->in_flight_bytes < LIMIT_CHANNEL_BYTES;
}

static void
write_items(struct channel *ch, bool is_up)
{
    uint64_t last_conn = ENCODED_NO_CLIENT;
    for (; ch->sent < ch->put && ch->frame.size < LIMIT_CHANNEL_FRAME_BYTES; ch->sent++) {
        struct rpc_msg *rpc = CONTAINER_OF(ch->unsent, struct rpc_msg, in_queue);
        encode_client(&ch->frame, &last_conn, rpc->conn);
        (is_up ? encode_request : encode_response)(&ch->writer, rpc);
        ch->unsent = ch->unsent->next;
    }
    if (ch->sent > ch->sent_max)
        ch->sent_max = ch->sent;
    add_mark(ch, ch->frame.size);
}

static void
send_fragments(struct channel *ch, struct gateway_header *header)
{
    struct bytes part = {.is_secret = true};
    for (; header->offset < header->total_bytes; header->offset += PART_BYTES) {
        size_t left = header->total_bytes - header->offset;
        bytes_clear(&part);
        bytes_put(&part, ch->frame.data + header->offset, left < PART_BYTES ? left : PART_BYTES);
        gateway_frame_send(ch->sender, ch->peer, header, &part);
    }
    bytes_fini(&part);
    release(&ch->frame);
}

/* Returns the value for a frame's delivered_index while some messages are still unsent,
 * or 0 for none. That field promises the gateway all replies and deliveries up to a log
 * index, so the current index cannot be reported yet.
 *
 * The index is saved instead, and returned once the messages that are queued now have
 * been sent. The gateway can therefore discard its copies of old replies even if the
 * send queue never becomes empty. */
static uint64_t
delivered_so_far(struct channel *ch, uint64_t delivered_index)
{
    uint64_t earlier = ch->late_delivered_index;
    if (ch->sent < ch->late_put)
        return 0;
    ch->late_delivered_index = delivered_index;
    ch->late_put = ch->put;
    return earlier;
}

static void
send_frame(struct channel *ch, struct gateway_header header)
{
    header.clock_ms = ch->sent_ms;
    header.echo_ms = ch->peer_clock_ms;
    header.round = ch->round;
    header.first = ch->sent;
    if (may_send(ch))
        write_items(ch, header.type == GATEWAY_UP);
    header.count = ch->sent - header.first;
    header.total_bytes = ch->frame.size;
    header.taken = ch->taken;
    header.resend_round = ch->again;
    header.resend_from = ch->again != 0 ? ch->received : 0;
    header.wants_bodies = ch->wants_bodies;
    if (ch->sent < ch->put)
        header.delivered_index = delivered_so_far(ch, header.delivered_index);
    if (ch->frame.size > PART_BYTES) {
        send_fragments(ch, &header);
        return;
    }
    gateway_frame_send(ch->sender, ch->peer, &header, &ch->frame);
    explicit_bzero(ch->frame.data, ch->frame.size);
    bytes_clear(&ch->frame);
}

void
channel_flush(struct channel *ch, const struct gateway_header *header, uint64_t now_ms)
{
    if (now_ms + ch->heartbeat_ms / 2 < channel_deadline(ch))
        return;
    ch->sent_ms = now_ms;
    ch->writer.out = &ch->frame;
    ch->writer.uses_body_refs = now_ms >= ch->bodies_until_ms;
    do
        send_frame(ch, *header);
    while (may_send(ch));
    ch->is_due = false;
    ch->unreported_bytes = ch->unreported_frames = 0;
}

uint64_t
channel_deadline(const struct channel *ch)
{
    return ch->is_due || may_send(ch) ? 0 : ch->sent_ms + ch->heartbeat_ms * 5 / 4;
}

struct list_node *
channel_first_unsent(struct channel *ch)
{
    struct list_node *node = ch->unsent;
    for (uint64_t number = ch->sent; number < ch->sent_max; number++)
        node = node->next;
    return node;
}

/* --- Receiving --- */

void
channel_record_heartbeat(struct channel *ch, const struct gateway_header *header, uint64_t now_ms)
{
    uint64_t echo_ms = header->echo_ms < now_ms ? header->echo_ms : now_ms;
    if (header->clock_ms > ch->peer_clock_ms)
        ch->peer_clock_ms = header->clock_ms;
    if (echo_ms > ch->confirmed_ms)
        ch->confirmed_ms = echo_ms;
}

static void
request_resend(struct channel *ch, uint64_t round)
{
    if (round < ch->again)
        return;
    ch->again = round + 1;
    ch->is_due = true;
}

static void
accept_frame(struct channel *ch,
             const struct gateway_header *header,
             struct blob *blob,
             struct slice items)
{
    struct received_frame *a = mem_alloc(sizeof *a);
    *a = (struct received_frame){
        .blob = blob, .reader = encoded_reader_of(items), .header = *header};
    list_push_back(&ch->arrivals, &a->in_arrivals);
    ch->received += header->count;
    ch->again = 0;
    ch->wants_bodies = false;
    release(&ch->parts);
}

static void
receive_fragment(struct channel *ch, const struct gateway_header *header, struct slice part)
{
    if (header->offset == 0) {
        release(&ch->parts);
        ch->parts_round = header->round;
    }
    if (header->round != ch->parts_round || header->offset != ch->parts.size) {
        request_resend(ch, header->round);
        return;
    }
    bytes_put_slice(&ch->parts, part);
    if (ch->parts.size < header->total_bytes)
        return;
    struct blob *complete = blob_copy(slice_of(ch->parts.data, ch->parts.size));
    accept_frame(ch, header, complete, blob_slice(complete));
}

/* Handles an empty frame with no gap before it. */
static void
receive_heartbeat(struct channel *ch, const struct gateway_header *header)
{
    uint64_t *delivered_index = list_is_empty(&ch->arrivals)
                                    ? &ch->delivered_index
                                    : &arrival_of(ch->arrivals.head.prev)->header.delivered_index;
    if (header->delivered_index > *delivered_index)
        *delivered_index = header->delivered_index;
}

enum status
channel_receive(struct channel *ch,
                const struct gateway_header *header,
                struct blob *frame,
                uint64_t now_ms)
{
    struct slice payload = header->payload;
    if (header->taken > ch->put || header->resend_from > ch->put ||
        header->offset + payload.size > header->total_bytes)
        return ST_INVALID;
    channel_record_heartbeat(ch, header, now_ms);
    on_acknowledged(ch, header->taken);
    if (header->resend_round == ch->round + 1) {
        rewind_to(ch, header->resend_from);
        if (header->wants_bodies)
            ch->bodies_until_ms = now_ms + BODIES_HEARTBEATS * ch->heartbeat_ms;
    }
    if (header->first != ch->received) {
        if (header->first + header->count > ch->received)
            request_resend(ch, header->round);
    } else if (header->count == 0) {
        receive_heartbeat(ch, header);
    } else if (payload.size < header->total_bytes) {
        receive_fragment(ch, header, payload);
    } else {
        accept_frame(ch, header, blob_get(frame), payload);
    }
    return ST_OK;
}

enum status
channel_peek(struct channel *ch,
             struct encoded_msg *ret_item,
             const struct gateway_header **ret_header)
{
    const struct received_frame *a = arrival_of(list_first(&ch->arrivals));
    if (a == NULL)
        return ST_AGAIN;
    ch->past_peek = a->reader;
    *ret_header = &a->header;
    return encoded_next(&ch->past_peek, ret_item) ? ST_OK : ST_INVALID;
}

void
channel_consume(struct channel *ch)
{
    struct received_frame *a = arrival_of(list_first(&ch->arrivals));
    assert(a != NULL && ch->taken < ch->received);
    a->reader = ch->past_peek;
    ch->taken++;
    if (--a->header.count > 0)
        return;
    if (a->header.delivered_index > ch->delivered_index)
        ch->delivered_index = a->header.delivered_index;
    ch->unreported_bytes += a->header.total_bytes;
    if (++ch->unreported_frames >= SMALL_FRAMES / 2 ||
        ch->unreported_bytes >= LIMIT_CHANNEL_BYTES / 4)
        ch->is_due = true;
    free_arrival(a);
}

void
channel_request_bodies(struct channel *ch)
{
    request_resend(ch, arrival_of(ch->arrivals.head.prev)->header.round);
    ch->wants_bodies = true;
    drop_arrivals(ch);
}
