/* Channel: sending first, then receiving. Frames may have passwords, so they are wiped. */
#include "gateway/channel.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

#define PART_BYTES   (4 * LIMIT_CHANNEL_FRAME_BYTES) /* a longer frame goes in parts */
#define BODIES_BEATS 5 /* a node that could not wait for its log will not for a while */
/* When so many frames are not taken, the way is slow, and a small frame more would only wait on
 * it: its items wait here instead, for company. Each frame is a turn and an entry for the leader. */
#define SMALL_FRAMES 8
#define SMALL_ITEMS  64

void
channel_init(struct channel *ch,
             const struct gateway_sender *sender,
             uint64_t peer,
             uint64_t beat_ms)
{
    *ch = (struct channel){
        .sender = sender, .peer = peer, .beat_ms = beat_ms, .is_due = true};
    ch->frame.is_secret = ch->parts.is_secret = true;
    list_init(&ch->parcels);
    list_init(&ch->arrivals);
    ch->unsent = &ch->parcels.head;
}

static void
forget_last_body(struct channel *ch)
{
    blob_put(ch->writer.last_body);
    ch->writer.last_body = NULL;
}

/* Frees it. bytes_fini() alone would forget that the next contents are secret too. */
static void
release(struct bytes *buffer)
{
    bytes_fini(buffer);
    buffer->is_secret = true;
}

static struct arrival_frame *
arrival_of(struct list_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct arrival_frame, in_arrivals);
}

static void
free_arrival(struct arrival_frame *a)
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
        parcel_free(channel_pop(ch));
    drop_arrivals(ch);
    forget_last_body(ch);
    bytes_fini(&ch->frame);
}

/* --- Sending --- */

void
channel_put(struct channel *ch, struct parcel *parcel)
{
    list_push_back(&ch->parcels, &parcel->in_queue);
    if (ch->sent == ch->put++)
        ch->unsent = &parcel->in_queue;
}

struct parcel *
channel_pop(struct channel *ch)
{
    struct list_node *node = list_first(&ch->parcels);
    if (node == NULL)
        return NULL;
    if (ch->sent == ch->acked++) {
        ch->sent++;
        ch->unsent = node->next;
    }
    list_remove(node);
    return CONTAINER_OF(node, struct parcel, in_queue);
}

static void
note_taken(struct channel *ch, uint64_t taken)
{
    size_t done = 0;
    if (taken > ch->sent) /* by frames of the round before */
        forget_last_body(ch);
    while (ch->acked < taken)
        parcel_free(channel_pop(ch));
    for (; done < ch->mark_count && ch->marks[done].end <= ch->acked; done++)
        ch->flying_bytes -= ch->marks[done].size_bytes;
    ch->mark_count -= done;
    memmove(ch->marks, ch->marks + done, ch->mark_count * sizeof *ch->marks);
}

static void
go_back(struct channel *ch, uint64_t from)
{
    ch->round++;
    ch->unsent = ch->parcels.head.next;
    for (ch->sent = ch->acked; ch->sent < from; ch->sent++)
        ch->unsent = ch->unsent->next;
    ch->mark_count = ch->flying_bytes = 0;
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
    ch->flying_bytes += size_bytes;
}

static bool
may_send(const struct channel *ch)
{
    uint64_t least = ch->mark_count < SMALL_FRAMES ? 1 : SMALL_ITEMS;
    return ch->put - ch->sent >= least && ch->flying_bytes < LIMIT_CHANNEL_BYTES;
}

static void
write_items(struct channel *ch, bool is_up)
{
    uint64_t last_conn = ITEM_NO_CLIENT;
    for (; ch->sent < ch->put && ch->frame.size < LIMIT_CHANNEL_FRAME_BYTES;
         ch->sent++) {
        struct parcel *parcel = CONTAINER_OF(ch->unsent, struct parcel, in_queue);
        item_put_client(&ch->frame, &last_conn, parcel->conn);
        (is_up ? item_put_up : item_put_down)(&ch->writer, parcel);
        ch->unsent = ch->unsent->next;
    }
    if (ch->sent > ch->sent_max)
        ch->sent_max = ch->sent;
    add_mark(ch, ch->frame.size);
}

static void
send_parts(struct channel *ch, struct gateway_head *head)
{
    struct bytes part = {.is_secret = true};
    for (; head->offset < head->total_bytes; head->offset += PART_BYTES) {
        size_t left = head->total_bytes - head->offset;
        bytes_clear(&part);
        bytes_put(&part, ch->frame.data + head->offset,
                  left < PART_BYTES ? left : PART_BYTES);
        gateway_frame_send(ch->sender, ch->peer, head, &part);
    }
    bytes_fini(&part);
    release(&ch->frame);
}

/* While items wait, spoken is not true yet. An earlier one is, once all that was put then is
 * sent: so a gateway forgets receipts even if the sender never catches up. */
static uint64_t
spoken_so_far(struct channel *ch, uint64_t spoken)
{
    uint64_t earlier = ch->late_spoken;
    if (ch->sent < ch->late_put)
        return 0;
    ch->late_spoken = spoken;
    ch->late_put = ch->put;
    return earlier;
}

static void
send_frame(struct channel *ch, struct gateway_head head)
{
    head.clock_ms = ch->sent_ms;
    head.echo_ms = ch->peer_clock_ms;
    head.round = ch->round;
    head.first = ch->sent;
    if (may_send(ch))
        write_items(ch, head.type == GATEWAY_UP);
    head.count = ch->sent - head.first;
    head.total_bytes = ch->frame.size;
    head.taken = ch->taken;
    head.again = ch->again;
    head.again_from = ch->again != 0 ? ch->received : 0;
    head.wants_bodies = ch->wants_bodies;
    if (ch->sent < ch->put)
        head.spoken = spoken_so_far(ch, head.spoken);
    if (ch->frame.size > PART_BYTES) {
        send_parts(ch, &head);
        return;
    }
    gateway_frame_send(ch->sender, ch->peer, &head, &ch->frame);
    explicit_bzero(ch->frame.data, ch->frame.size);
    bytes_clear(&ch->frame);
}

void
channel_flush(struct channel *ch, const struct gateway_head *head, uint64_t now_ms)
{
    if (now_ms < channel_deadline(ch))
        return;
    ch->sent_ms = now_ms;
    ch->writer.out = &ch->frame;
    ch->writer.names_bodies = now_ms >= ch->bodies_until_ms;
    do
        send_frame(ch, *head);
    while (may_send(ch));
    ch->is_due = false;
    ch->untold_bytes = ch->untold_frames = 0;
}

uint64_t
channel_deadline(const struct channel *ch)
{
    return ch->is_due || may_send(ch) ? 0 : ch->sent_ms + ch->beat_ms;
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
channel_record_heartbeat(struct channel *ch,
                         const struct gateway_head *head,
                         uint64_t now_ms)
{
    uint64_t echo_ms = head->echo_ms < now_ms ? head->echo_ms : now_ms;
    if (head->clock_ms > ch->peer_clock_ms)
        ch->peer_clock_ms = head->clock_ms;
    if (echo_ms > ch->confirmed_ms)
        ch->confirmed_ms = echo_ms;
}

static void
ask_again(struct channel *ch, uint64_t round)
{
    if (round < ch->again)
        return;
    ch->again = round + 1;
    ch->is_due = true;
}

static void
accept_frame(struct channel *ch,
             const struct gateway_head *head,
             struct blob *blob,
             struct slice items)
{
    struct arrival_frame *a = mem_alloc(sizeof *a);
    *a = (struct arrival_frame){
        .blob = blob, .reader = item_reader_of(items), .head = *head};
    list_push_back(&ch->arrivals, &a->in_arrivals);
    ch->received += head->count;
    ch->again = 0;
    ch->wants_bodies = false;
    release(&ch->parts);
}

static void
take_part(struct channel *ch, const struct gateway_head *head, struct slice part)
{
    if (head->offset == 0) {
        release(&ch->parts);
        ch->parts_round = head->round;
    }
    if (head->round != ch->parts_round || head->offset != ch->parts.size) {
        ask_again(ch, head->round);
        return;
    }
    bytes_put_slice(&ch->parts, part);
    if (ch->parts.size < head->total_bytes)
        return;
    struct blob *whole = blob_copy(slice_of(ch->parts.data, ch->parts.size));
    accept_frame(ch, head, whole, blob_slice(whole));
}

/* It has no items, and nothing before it is missing. */
static void
take_beat(struct channel *ch, const struct gateway_head *head)
{
    uint64_t *spoken = list_is_empty(&ch->arrivals)
                           ? &ch->spoken
                           : &arrival_of(ch->arrivals.head.prev)->head.spoken;
    if (head->spoken > *spoken)
        *spoken = head->spoken;
}

enum status
channel_receive(struct channel *ch,
                const struct gateway_head *head,
                struct blob *frame,
                uint64_t now_ms)
{
    struct slice payload = head->payload;
    if (head->taken > ch->put || head->again_from > ch->put ||
        head->offset + payload.size > head->total_bytes)
        return ST_INVALID;
    channel_record_heartbeat(ch, head, now_ms);
    note_taken(ch, head->taken);
    if (head->again == ch->round + 1) {
        go_back(ch, head->again_from);
        if (head->wants_bodies)
            ch->bodies_until_ms = now_ms + BODIES_BEATS * ch->beat_ms;
    }
    if (head->first != ch->received) {
        if (head->first + head->count > ch->received)
            ask_again(ch, head->round);
    } else if (head->count == 0) {
        take_beat(ch, head);
    } else if (payload.size < head->total_bytes) {
        take_part(ch, head, payload);
    } else {
        accept_frame(ch, head, blob_get(frame), payload);
    }
    return ST_OK;
}

enum status
channel_peek(struct channel *ch,
             struct item *ret_item,
             const struct gateway_head **ret_head)
{
    const struct arrival_frame *a = arrival_of(list_first(&ch->arrivals));
    if (a == NULL)
        return ST_AGAIN;
    ch->past_peek = a->reader;
    *ret_head = &a->head;
    return item_next(&ch->past_peek, ret_item) ? ST_OK : ST_INVALID;
}

void
channel_take(struct channel *ch)
{
    struct arrival_frame *a = arrival_of(list_first(&ch->arrivals));
    assert(a != NULL && ch->taken < ch->received);
    a->reader = ch->past_peek;
    ch->taken++;
    if (--a->head.count > 0)
        return;
    if (a->head.spoken > ch->spoken)
        ch->spoken = a->head.spoken;
    ch->untold_bytes += a->head.total_bytes;
    if (++ch->untold_frames >= SMALL_FRAMES / 2 ||
        ch->untold_bytes >= LIMIT_CHANNEL_BYTES / 4)
        ch->is_due = true;
    free_arrival(a);
}

void
channel_ask_for_bodies(struct channel *ch)
{
    ask_again(ch, arrival_of(ch->arrivals.head.prev)->head.round);
    ch->wants_bodies = true;
    drop_arrivals(ch);
}
