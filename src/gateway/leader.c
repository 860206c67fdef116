/* Hub: a channel is opened by its first UP, not by the HELLO. Serial numbers grow, so a late frame
 * of an earlier channel, or of an earlier process, opens nothing and is never carried out twice. */
#include "gateway/leader.h"

#include "base/mem.h"
#include "broker/gateways.h"
#include "gateway/channel.h"
#include "rpc/api_request.h"

#include <stdio.h>

/* Another node. */
struct spoke {
    uint64_t peer;    /* 0: this place is free */
    uint64_t lost_ms; /* when its link went down, and its process may live; else 0 */
    bool is_up;
    /* In a reign: */
    bool is_near;    /* requests wait for its attaches */
    bool is_awaited; /* and sessions do */
    uint64_t serial; /* of its last channel */
    /* While that is open: */
    uint16_t origin;   /* else 0 */
    bool is_over;      /* it is to be given up as soon as the broker takes events */
    bool is_paused;    /* it has missed its heartbeats and gets no new deliveries */
    uint64_t grace_ms; /* heartbeats before this time do not count as missed */
    bool keeps_up;     /* with changes of queues */
    uint64_t gateway;
    uint64_t attaches;
    uint64_t applied;
    uint64_t heard_ms;
    struct bytes
        probed; /* clients of it that were asked for a sign of life; 8 bytes each */
    uint64_t probed_ms; /* the first of them */
    uint64_t doubt_ms;  /* when its link went down, unless it was heard since; or 0 */
    struct channel channel;
};

/* What has left the broker, and how far that reaches. */
struct saying {
    uint64_t index;
    uint64_t batch;
};

struct hub {
    struct hub_options options;
    struct spoke spokes[LIMIT_PEERS];
    size_t turn;         /* the spoke whose requests are taken */
    uint16_t own_origin; /* 0: no reign */
    uint64_t reign;
    uint64_t term;
    uint64_t last_serial;
    uint64_t began_ms;
    uint64_t turn_ms;
    bool is_gathering;
    bool is_awaiting;
    uint64_t config_version;
    uint64_t awaited;       /* as in struct gateway_head */
    uint64_t held_until_ms; /* 0: nothing is held */
    struct mail_chain held;
    struct saying held_to;
    struct saying spoken;
    uint64_t committed;
    struct list releases; /* call_new_release() requests that wait for the broker */
};

/* If the parcel is a reply with leased messages, makes it an empty reply and queues their release.
 * The parcel is borrowed, and must never have been sent. */
void hub_revoke_reply(struct hub *h, struct parcel *parcel);

#define EACH_SPOKE(s, h)                                                               \
    for (__typeof__(&(h)->spokes[0]) s = (h)->spokes; s < (h)->spokes + LIMIT_PEERS;   \
         s++)

#define GATHER_PART 4 /* of the election timeout: requests wait so long for attaches */

struct hub *
hub_new(const struct hub_options *options)
{
    struct hub *h = mem_calloc(1, sizeof *h);
    h->options = *options;
    list_init(&h->releases);
    return h;
}

void
hub_free(struct hub *h)
{
    mem_free(h);
}

static struct spoke *
find_spoke(struct hub *h, uint64_t peer)
{
    EACH_SPOKE (s, h)
        if (s->peer == peer)
            return s;
    return NULL;
}

/* Members come and go, so a place is used again. NULL: all are in use. */
static struct spoke *
get_spoke(struct hub *h, uint64_t peer)
{
    struct spoke *found = find_spoke(h, peer);
    if (found != NULL || (found = find_spoke(h, 0)) != NULL) {
        found->peer = peer;
        return found;
    }
    EACH_SPOKE (s, h) {
        if (s->origin == 0 && !s->is_awaited) {
            *s = (struct spoke){.peer = peer, .serial = h->last_serial};
            return s;
        }
    }
    return NULL;
}

static void
send_bare(const struct hub *h, uint64_t peer, struct gateway_head head)
{
    head.reign = h->reign;
    head.term = h->term;
    head.commit = h->committed;
    head.awaited = h->awaited;
    gateway_frame_send(&h->options.sender, peer, &head, NULL);
}

/* --- Reigns --- */

static void
expect(struct hub *h, const struct rlog_peer_status *peer, uint64_t now_ms)
{
    struct spoke *s = find_spoke(h, peer->id);
    if (s == NULL)
        return;
    s->is_near = s->is_up && peer->last_heard_ms != 0;
    s->is_awaited =
        s->is_up || (s->lost_ms != 0 && now_ms < s->lost_ms + LIMIT_STAY_MS);
    send_bare(h, s->peer, (struct gateway_head){.type = GATEWAY_CLAIM});
}

void
hub_begin(struct hub *h, uint64_t reign, const struct rlog_status *log, uint64_t now_ms)
{
    struct broker *b = h->options.broker;
    h->own_origin = broker_open_origin(b, gateway_id(h->options.own));
    h->reign = reign;
    h->term = log->term;
    h->began_ms = h->turn_ms = now_ms;
    h->config_version = broker_config_version(b);
    h->committed = h->awaited = log->applied_index;
    h->spoken = (struct saying){log->applied_index, broker_committed_batch(b)};
    h->is_gathering = h->is_awaiting = true;
    broker_await_gateways(b, true);
    for (uint32_t i = 0; i < log->peer_count; i++)
        expect(h, &log->peers[i], now_ms);
}

static void
close_channel(struct spoke *s)
{
    if (s->origin != 0)
        channel_fini(&s->channel);
    bytes_fini(&s->probed);
    s->origin = 0;
    s->is_over = s->is_near = s->is_awaited = s->is_paused = false;
}

void
hub_end(struct hub *h)
{
    EACH_SPOKE (s, h)
        close_channel(s);
    broker_take_unsaid(h->options.broker, &h->held);
    for (struct mail *mail = h->held.first, *next; mail != NULL; mail = next) {
        struct parcel *parcel = CONTAINER_OF(mail, struct parcel, mail);
        next = mail->next;
        if (parcel->kind == PARCEL_DELIVERY && parcel->origin == h->own_origin)
            gateway_keep_unsaid(h->options.own,
                                CONTAINER_OF(parcel, struct delivery, parcel));
        else
            parcel_free(parcel);
    }
    for (struct list_node *node; (node = list_pop_front(&h->releases)) != NULL;)
        parcel_free(CONTAINER_OF(node, struct parcel, in_queue));
    h->held = (struct mail_chain){NULL, NULL};
    h->held_until_ms = 0;
    h->own_origin = 0;
}

/* --- Peers --- */

void
hub_peer_up(struct hub *h, uint64_t peer)
{
    struct spoke *s = get_spoke(h, peer);
    if (s == NULL)
        return;
    s->is_up = true;
    s->lost_ms = 0;
    s->channel.is_due = true; /* it shows what was lost */
    if (h->own_origin != 0)
        send_bare(h, peer, (struct gateway_head){.type = GATEWAY_CLAIM});
}

void
hub_peer_down(struct hub *h, uint64_t peer, bool was_refused, uint64_t now_ms)
{
    struct spoke *s = find_spoke(h, peer);
    if (s == NULL)
        return;
    s->is_up = s->is_near = false;
    s->lost_ms = was_refused ? 0 : now_ms;
    s->is_awaited = s->is_awaited && !was_refused;
    s->is_over = s->is_over || (was_refused && s->origin != 0);
    if (s->doubt_ms == 0)
        s->doubt_ms = now_ms;
}

static void
log_peer(const struct hub *h,
         const struct spoke *s,
         const char *event,
         const char *consequence)
{
    char fields[120];
    (void)snprintf(fields, sizeof fields, "peer=%llu consequence=\"%s\"",
                   (unsigned long long)s->peer, consequence);
    h->options.sender.event_cb(h->options.sender.ctx, event, fields);
}

/* Takes back the messages in parcels that never left this node. A frame that was sent is never
 * taken back, because a stopped node still delivers it when it continues. A delivery to a consumer
 * is numbered, and can only be taken back if the channel is closing. */
static void
revoke_unsent(struct hub *h, struct spoke *s, bool is_closing)
{
    for (struct list_node *node = channel_first_unsent(&s->channel);
         node != &s->channel.parcels.head; node = node->next) {
        struct parcel *parcel = CONTAINER_OF(node, struct parcel, in_queue);
        if (parcel->kind != PARCEL_DELIVERY)
            hub_revoke_reply(h, parcel);
        else if (is_closing)
            broker_mark_undelivered(h->options.broker,
                                    CONTAINER_OF(parcel, struct delivery, parcel));
    }
}

static void
give_up(struct hub *h, struct spoke *s)
{
    log_peer(h, s, "gateway.lost", "its clients have ended");
    revoke_unsent(h, s, true);
    broker_close_origin(h->options.broker, s->origin);
    close_channel(s);
}

static void
open_channel(struct hub *h, struct spoke *s, const struct gateway_head *head)
{
    s->serial = head->serial;
    s->gateway = head->nonce;
    s->origin = broker_open_origin(h->options.broker, s->gateway);
    s->attaches = head->attaches;
    s->applied = s->grace_ms = 0;
    s->keeps_up = false;
    channel_init(&s->channel, &h->options.sender, s->peer,
                 channel_beat_ms(h->options.election_ms));
}

static enum status
take_usage(struct hub *h, struct slice payload)
{
    struct reader r = reader_of(payload);
    while (!r.bad && reader_left(&r) > 0) {
        uint64_t queue = read_varint(&r);
        uint64_t sent = read_varint(&r);
        uint64_t received = read_varint(&r);
        if (!r.bad)
            broker_add_usage(h->options.broker, (uint32_t)queue, sent, received);
    }
    return r.bad ? ST_INVALID : ST_OK;
}

enum status
hub_receive(struct hub *h,
            uint64_t peer,
            const struct gateway_head *head,
            struct blob *frame,
            uint64_t now_ms)
{
    struct spoke *s =
        h->own_origin != 0 && head->reign == h->reign ? get_spoke(h, peer) : NULL;
    if (s == NULL || head->serial > h->last_serial)
        return ST_OK;
    if (head->type == GATEWAY_USAGE)
        return take_usage(h, head->payload);
    if (head->type == GATEWAY_HELLO) {
        send_bare(h, peer,
                  (struct gateway_head){.type = GATEWAY_WELCOME,
                                        .serial = ++h->last_serial,
                                        .nonce = head->nonce,
                                        .clock_ms = now_ms,
                                        .echo_ms = head->clock_ms});
        return ST_OK;
    }
    if (head->serial > s->serial && s->origin != 0) {
        s->is_over =
            true; /* the new one finds a gap afterwards, and so loses nothing */
        return ST_OK;
    }
    if (head->serial > s->serial)
        open_channel(h, s, head);
    if (head->serial < s->serial || s->origin == 0) {
        send_bare(h, peer,
                  (struct gateway_head){.type = GATEWAY_GONE, .serial = head->serial});
        return ST_OK;
    }
    s->heard_ms = now_ms;
    s->doubt_ms = 0;
    bytes_clear(&s->probed); /* the node lives, and asks them itself */
    if (head->applied > s->applied)
        s->applied = head->applied;
    s->keeps_up = s->keeps_up || s->applied >= h->awaited;
    return channel_receive(&s->channel, head, frame, now_ms);
}

/* --- A turn --- */

static bool
is_attaching(const struct spoke *s)
{
    return s->origin == 0 || s->channel.taken < s->attaches;
}

static bool
is_silent(const struct spoke *s, uint64_t now_ms)
{
    return now_ms >= s->heard_ms + LIMIT_STAY_MS ||
           (s->doubt_ms != 0 && now_ms >= s->doubt_ms + LIMIT_PROBE_MS);
}

static bool
is_responsive(const struct hub *h, const struct spoke *s, uint64_t now_ms)
{
    uint64_t since_ms =
        s->channel.confirmed_ms > s->grace_ms ? s->channel.confirmed_ms : s->grace_ms;
    return s->doubt_ms == 0 && now_ms < since_ms + h->options.election_ms;
}

/* Pauses deliveries to a node that has missed its heartbeats, and resumes them when it is back. */
static void
update_pause(struct hub *h, struct spoke *s, uint64_t now_ms)
{
    if (s->is_paused != is_responsive(h, s, now_ms))
        return;
    s->is_paused = !s->is_paused;
    broker_pause_origin(h->options.broker, s->origin, s->is_paused);
    if (s->is_paused) {
        log_peer(h, s, "gateway.paused", "its consumers get no new messages");
        revoke_unsent(h, s, false);
    } else {
        log_peer(h, s, "gateway.resumed", "its consumers get messages again");
    }
}

/* They want their sessions elsewhere, and their node is silent. Its other clients may wait. */
static void
end_probed(struct hub *h, struct spoke *s)
{
    for (size_t at = 0; at < s->probed.size; at += sizeof(uint64_t)) {
        struct signal closed = {
            {.conn = get_u64(s->probed.data + at), .kind = PARCEL_CLOSE}, 0, 0};
        channel_put(&s->channel, mem_copy(&closed, sizeof closed));
        closed.parcel.kind = PARCEL_CLOSED;
        closed.parcel.origin = s->origin;
        broker_handle(h->options.broker, mem_copy(&closed, sizeof closed));
    }
    bytes_fini(&s->probed);
}

/* Neither wait ends before this node's own clients are attached. */
static void
end_waits(struct hub *h, uint64_t now_ms)
{
    bool has_near = false;
    bool has_awaited = false;
    if (gateway_has_next(h->options.own, true))
        return;
    EACH_SPOKE (s, h) {
        has_near = has_near || (s->is_near && is_attaching(s));
        has_awaited = has_awaited || (s->is_awaited && is_attaching(s));
    }
    if (!has_near || now_ms >= h->began_ms + h->options.election_ms / GATHER_PART)
        h->is_gathering = false;
    if (h->is_awaiting && (!has_awaited || now_ms >= h->began_ms + LIMIT_STAY_MS)) {
        h->is_awaiting = false;
        broker_await_gateways(h->options.broker, false);
    }
}

void
hub_turn(struct hub *h, uint64_t now_ms)
{
    /* The silence may have been this node's own. */
    bool was_stopped = now_ms > h->turn_ms + h->options.election_ms / 2;
    h->turn_ms = now_ms;
    EACH_SPOKE (s, h) {
        if (s->origin != 0 && was_stopped) {
            s->heard_ms = s->probed_ms = now_ms;
            s->doubt_ms = s->doubt_ms != 0 ? now_ms : 0;
            s->grace_ms = s->is_paused ? 0 : now_ms;
        }
        if (s->origin != 0 && (s->is_over || is_silent(s, now_ms)))
            give_up(h, s);
        if (s->origin != 0)
            update_pause(h, s, now_ms);
        if (s->probed.size > 0 && now_ms >= s->probed_ms + LIMIT_PROBE_MS)
            end_probed(h, s);
    }
    if (h->is_gathering || h->is_awaiting)
        end_waits(h, now_ms);
}

static void
hand_in(struct hub *h, uint16_t origin, struct parcel *parcel)
{
    parcel->origin = origin;
    if (parcel->kind == PARCEL_ATTACH)
        broker_attach(h->options.broker, CONTAINER_OF(parcel, struct attach, parcel));
    else
        broker_handle(h->options.broker, parcel);
}

bool
hub_take_own(struct hub *h)
{
    struct parcel *parcel = gateway_next(h->options.own, h->is_gathering);
    if (parcel != NULL)
        hand_in(h, h->own_origin, parcel);
    return parcel != NULL;
}

static bool
has_request(const struct hub *h, const struct spoke *s)
{
    return s->origin != 0 && !s->is_over && s->channel.taken < s->channel.received &&
           (!h->is_gathering || is_attaching(s));
}

bool
hub_take_other(struct hub *h)
{
    struct list_node *release = list_pop_front(&h->releases);
    if (release != NULL) {
        broker_handle(h->options.broker,
                      CONTAINER_OF(release, struct parcel, in_queue));
        return true;
    }
    for (size_t i = 0; !has_request(h, &h->spokes[h->turn]); i++) {
        if (i == LIMIT_PEERS)
            return false;
        h->turn = (h->turn + 1) % LIMIT_PEERS;
    }
    struct spoke *s = &h->spokes[h->turn];
    const struct gateway_head *head = NULL;
    struct item item;
    struct parcel *parcel =
        channel_peek(&s->channel, &item, &head) == ST_OK ? item_get_up(&item) : NULL;
    if (parcel == NULL) {
        give_up(h, s);
        return true;
    }
    if (head->count == 1) /* they take turns by frames */
        h->turn = (h->turn + 1) % LIMIT_PEERS;
    channel_take(&s->channel);
    hand_in(h, s->origin, parcel);
    return true;
}

bool
hub_has_requests(const struct hub *h)
{
    EACH_SPOKE (s, h)
        if (has_request(h, s) || s->is_over)
            return true;
    return !list_is_empty(&h->releases) ||
           gateway_has_next(h->options.own, h->is_gathering);
}

/* Hub: what the broker lets out, on its way to the gateways. */

#define SPREAD_PART                                                                    \
    2 /* of the election timeout: a change of queues is held so long at most */

static void
note_probe(const struct hub *h, struct spoke *s, uint64_t conn)
{
    if (s->probed.size == 0)
        s->probed_ms = h->turn_ms;
    bytes_put_u64(&s->probed, conn); /* bound: the logins of LIMIT_PROBE_MS */
}

void
hub_revoke_reply(struct hub *h, struct parcel *parcel)
{
    struct call *release = call_new_release(parcel);
    if (release == NULL)
        return;
    list_push_back(&h->releases, &release->parcel.in_queue);
    call_clear_answer(CONTAINER_OF(parcel, struct call, parcel));
}

void
hub_give(struct hub *h, struct parcel *parcel)
{
    if (parcel->origin == h->own_origin && h->own_origin != 0) {
        gateway_give(h->options.own, parcel);
        return;
    }
    EACH_SPOKE (s, h) {
        if (s->origin != parcel->origin || s->origin == 0)
            continue;
        if (parcel->kind == PARCEL_PROBE)
            note_probe(h, s, parcel->conn);
        if (s->is_paused) /* the reply was waiting for its commit */
            hub_revoke_reply(h, parcel);
        channel_put(&s->channel, parcel);
        return;
    }
    hub_revoke_reply(h, parcel);
    parcel_free(parcel);
}

static bool
is_for_node(const struct parcel *parcel)
{
    return parcel->origin == 0 ||
           (parcel->kind == PARCEL_ADMIN &&
            CONTAINER_OF(parcel, const struct request, parcel)->admin->remote.caller !=
                NULL);
}

/* Who has not applied the change in time is not waited for again before it has. */
static bool
is_spread(struct hub *h, uint64_t now_ms)
{
    EACH_SPOKE (s, h) {
        if (s->origin == 0 || s->is_over || !s->keeps_up || s->applied >= h->awaited)
            continue;
        if (now_ms < h->held_until_ms &&
            now_ms < s->heard_ms + h->options.election_ms / SPREAD_PART)
            return false;
        s->keeps_up = false;
    }
    return true;
}

/* False: it is held still. */
static bool
let_out(struct hub *h, uint64_t now_ms, struct mail_chain *out)
{
    if (h->held_until_ms != 0 && !is_spread(h, now_ms))
        return false;
    for (struct mail *mail = h->held.first, *next; mail != NULL; mail = next) {
        struct parcel *parcel = CONTAINER_OF(mail, struct parcel, mail);
        next = mail->next;
        if (is_for_node(parcel))
            mail_chain_add(out, mail);
        else
            hub_give(h, parcel);
    }
    h->held = (struct mail_chain){NULL, NULL};
    h->held_until_ms = 0;
    h->spoken = h->held_to;
    gateway_spoken(h->options.own, h->spoken.index);
    return true;
}

static void
take_effects(struct hub *h, uint64_t committed, uint64_t now_ms)
{
    struct broker *b = h->options.broker;
    broker_take_parcels(b, &h->held);
    h->held_to = (struct saying){committed, broker_committed_batch(b)};
    if (h->config_version == broker_config_version(b))
        return;
    h->config_version = broker_config_version(b);
    h->awaited = committed;
    h->held_until_ms = now_ms + h->options.election_ms / SPREAD_PART;
    EACH_SPOKE (s, h)
        s->channel.is_due = true;
}

void
hub_flush(struct hub *h, uint64_t committed, uint64_t now_ms, struct mail_chain *out)
{
    if (committed != 0 && (h->held_until_ms == 0 || let_out(h, now_ms, out))) {
        take_effects(h, committed, now_ms);
        (void)let_out(h, now_ms, out);
    }
    if (committed > h->committed)
        h->committed = committed;
    struct gateway_head head = {.type = GATEWAY_DOWN,
                                .reign = h->reign,
                                .term = h->term,
                                .commit = h->committed,
                                .spoken = h->spoken.index,
                                .awaited = h->awaited};
    EACH_SPOKE (s, h) {
        head.serial = s->serial;
        if (s->origin != 0)
            channel_flush(&s->channel, &head, now_ms);
    }
}

/* A leader turns often by itself, and that is enough for the ends of waits. */
uint64_t
hub_deadline(const struct hub *h)
{
    uint64_t at_ms = UINT64_MAX;
    EACH_SPOKE (s, h)
        if (s->origin != 0 && channel_deadline(&s->channel) < at_ms)
            at_ms = channel_deadline(&s->channel);
    return at_ms;
}

bool
hub_holds(const struct hub *h, uint64_t batch)
{
    bool is_changed = h->config_version != broker_config_version(h->options.broker);
    bool has_channel = false;
    EACH_SPOKE (s, h)
        has_channel = has_channel || s->origin != 0;
    return has_channel && batch > h->spoken.batch &&
           (is_changed || h->held_until_ms != 0);
}

bool
hub_origin(const struct hub *h,
           uint64_t peer,
           uint16_t *ret_origin,
           uint64_t *ret_gateway)
{
    EACH_SPOKE (s, h) {
        if (s->peer != peer || s->origin == 0 || s->is_over)
            continue;
        *ret_origin = s->origin;
        *ret_gateway = s->gateway;
        return true;
    }
    return false;
}
