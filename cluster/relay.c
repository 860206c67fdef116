/* Opens, uses and closes relayed links. relay.h describes the protocol.
 *
 * A callback into the application can remove a peer, so the slot's id is checked after each. */
#include "cluster/relay.h"

#include "base/log.h"
#include "base/minmax.h"
#include "cluster/frame.h"
#include "cluster/keepalive.h"

#include <assert.h>
#include <inttypes.h>

/* A direct link can carry a relayed link if it has received data within this time. A node that
 * stops has been silent for longer on all of its links before any peer invites it. */
#define HEARD_MS 400
#define RETRY_MS 400 /* The minimum time for which an INVITE is valid. */

/* A peer has this many ticks to respond to an ALERT before it is invited. */
#define ALERT_TICKS     2
#define BUSY_OVERDUE_MS (RELAY_SILENT_MS - ALERT_TICKS * RELAY_TICK_MS)
#define IDLE_OVERDUE_MS (KEEPALIVE_INTERVAL_MS + KEEPALIVE_TICK_MS)

static_assert(HEARD_MS + 2 * RELAY_TICK_MS < RELAY_SILENT_MS, "a suspended node would be invited");

enum relay_type {
    RELAY_INVITE = 1,
    RELAY_ACCEPT,
    RELAY_DATA,
    RELAY_CONFIRM,
    RELAY_ALERT,
    RELAY_PROBE,
    RELAY_ANSWER,
};

static const struct rlog_frame no_frame;

/* Returns the peer's slot, or NULL. The id 0 finds a free slot. */
static struct relay_peer *
find_peer(struct relay *r, uint64_t id)
{
    for (size_t i = 0; i < LIMIT_PEERS; i++)
        if (r->peers[i].id == id)
            return &r->peers[i];
    return NULL;
}

void
relay_add_peer(struct relay *r, uint64_t peer)
{
    struct relay_peer *p = find_peer(r, 0);
    assert(p != NULL);
    *p = (struct relay_peer){.id = peer};
}

void
relay_set_standby(struct relay *r, uint64_t peer, bool is_standby)
{
    struct relay_peer *p = find_peer(r, peer);
    assert(p != NULL);
    p->is_standby = is_standby;
}

bool
relay_remove_peer(struct relay *r, uint64_t peer)
{
    struct relay_peer *p = find_peer(r, peer);
    assert(p != NULL);
    bool was_up = p->is_up;
    *p = (struct relay_peer){.id = 0};
    return was_up;
}

bool
relay_is_used(const struct relay *r, uint64_t peer)
{
    for (size_t i = 0; i < LIMIT_PEERS; i++)
        if (r->peers[i].id == peer)
            return r->peers[i].out.via != 0 || r->peers[i].is_accepted;
    return false;
}

static bool
is_heard(const struct relay *r, uint64_t peer, uint64_t now_ms)
{
    uint64_t heard_ms = r->callbacks->heard_cb(r->ctx, peer);
    return heard_ms != 0 && now_ms <= heard_ms + HEARD_MS;
}

static bool
is_same_link(struct relayed_link a, struct relayed_link b)
{
    return a.via == b.via && a.id == b.id;
}

static void
send_relayed(const struct relay *r,
             const struct relay_peer *p,
             enum relay_type type,
             const struct rlog_frame *inner)
{
    struct relayed_link link = type == RELAY_INVITE || type == RELAY_CONFIRM ? p->in : p->out;
    struct bytes header = {.is_secret = true};
    bytes_put_u8(&header, (uint8_t)type);
    bytes_put_u8(&header, inner->kind);
    bytes_put_u64(&header, r->node);
    bytes_put_u64(&header, p->id);
    bytes_put_u64(&header, link.id);
    bytes_put_slice(&header, inner->header);
    const struct rlog_frame frame = {FRAME_RELAY, slice_of(header.data, header.size),
                                     inner->entries, inner->count};
    size_t size = header.size;
    for (uint32_t i = 0; i < inner->count; i++)
        size += inner->entries[i].size;
    if (size <= LIMIT_FRAME_BYTES)
        r->callbacks->send_cb(r->ctx, link.via, &frame);
    bytes_fini(&header);
}

/* --- Alerts --- */

static void
send_signal(const struct relay *r, uint64_t peer, uint8_t type)
{
    r->callbacks->send_cb(r->ctx, peer,
                          &(struct rlog_frame){.kind = FRAME_RELAY, .header = slice_of(&type, 1)});
}

static void
broadcast_signal(const struct relay *r, uint8_t type)
{
    for (size_t i = 0; i < LIMIT_PEERS; i++)
        if (r->peers[i].id != 0)
            send_signal(r, r->peers[i].id, type);
}

static enum status
receive_signal(struct relay *r, uint64_t peer, uint8_t type)
{
    struct relay_peer *p = find_peer(r, peer);
    if (type == RELAY_ALERT)
        broadcast_signal(r, RELAY_PROBE);
    else if (type == RELAY_PROBE)
        send_signal(r, peer, RELAY_ANSWER);
    else if (type != RELAY_ANSWER)
        return ST_INVALID;
    if (p != NULL && p->is_overdue)
        p->is_busy = false; /* The link works, so the peer had nothing to send. */
    return ST_OK;
}

static void
tick_alert(struct relay *r, uint64_t now_ms)
{
    bool is_needed = false;
    for (struct relay_peer *p = r->peers; p < r->peers + LIMIT_PEERS; p++) {
        if (p->id == 0)
            continue;
        uint64_t limit_ms = p->is_busy ? BUSY_OVERDUE_MS : IDLE_OVERDUE_MS;
        p->is_overdue = now_ms >= r->callbacks->heard_cb(r->ctx, p->id) + limit_ms;
        is_needed = is_needed || p->is_overdue || p->out.via != 0;
    }
    r->alert_ticks = is_needed ? r->alert_ticks + 1 : 0;
    if (is_needed)
        broadcast_signal(r, RELAY_ALERT);
}

/* --- The sender --- */

static void
report_down(struct relay *r, struct relay_peer *p, bool was_refused)
{
    p->out.via = 0;
    if (!p->is_up)
        return;
    p->is_up = false;
    r->callbacks->down_cb(r->ctx, p->id, was_refused);
}

/* Replaces the link to the peer (L1). If link.via is 0, the new link is the direct one. */
static void
switch_link(struct relay *r, struct relay_peer *p, struct relayed_link link)
{
    uint64_t peer = p->id;
    report_down(r, p, false);
    if (p->id != peer)
        return;
    p->out = link;
    p->unconfirmed_ticks = 0;
    p->is_up = true;
    if (link.via != 0) {
        log_limited(LOG_WARN, "peer.relayed", "peer=%" PRIu64 " via=%" PRIu64, peer, link.via);
        r->callbacks->close_cb(r->ctx, peer, true);
        send_relayed(r, p, RELAY_ACCEPT, &(struct rlog_frame){.header = r->hello});
    }
    r->callbacks->up_cb(r->ctx, peer);
}

void
relay_direct_up(struct relay *r, uint64_t peer)
{
    struct relay_peer *p = find_peer(r, peer);
    if (p != NULL)
        switch_link(r, p, (struct relayed_link){.via = 0});
}

void
relay_direct_down(struct relay *r, uint64_t peer, bool was_refused)
{
    struct relay_peer *p = find_peer(r, peer);
    if (p != NULL && p->out.via == 0)
        report_down(r, p, was_refused);
    for (size_t i = 0; i < LIMIT_PEERS; i++)
        if (r->peers[i].out.via == peer)
            report_down(r, &r->peers[i], false);
}

void
relay_send(struct relay *r, uint64_t peer, const struct rlog_frame *frame)
{
    struct relay_peer *p = find_peer(r, peer);
    if (p == NULL || !p->is_up)
        return;
    p->has_sent = true;
    if (p->out.via == 0)
        r->callbacks->send_cb(r->ctx, peer, frame);
    else if (p->unconfirmed_ticks <= RELAY_TIMEOUT_TICKS)
        send_relayed(r, p, RELAY_DATA, frame);
}

static void
tick_sender(struct relay *r, struct relay_peer *p)
{
    if (!p->has_sent && p->out.via != 0)
        send_relayed(r, p, RELAY_DATA, &no_frame);
    p->has_sent = false;
    if (p->out.via != 0 && ++p->unconfirmed_ticks > RELAY_TIMEOUT_TICKS)
        report_down(r, p, false);
}

/* --- The receiver --- */

static void
close_inbound(struct relay_peer *p)
{
    p->in.via = 0;
    p->is_accepted = false;
}

void
relay_close(struct relay *r, uint64_t peer)
{
    struct relay_peer *p = find_peer(r, peer);
    assert(p != NULL);
    close_inbound(p);
    p->out.id = 0; /* A late CONFIRM must not revive the link. */
    p->unconfirmed_ticks = RELAY_TIMEOUT_TICKS + 1;
    p->invite_ms = 0;
}

void
relay_direct_accepted(struct relay *r, uint64_t peer)
{
    struct relay_peer *p = find_peer(r, peer);
    if (p == NULL)
        return;
    close_inbound(p);
    p->invite_ms = 0;
}

void
relay_direct_received(struct relay *r, uint64_t peer, uint8_t kind)
{
    struct relay_peer *p = find_peer(r, peer);
    if (p == NULL)
        return;
    /* The sender may have finished its dial after it accepted a pending INVITE. The relayed frames
     * are then older than this one (L2). */
    close_inbound(p);
    p->next_via = 0;
    p->is_overdue = false;
    p->is_busy = p->is_busy || kind < FRAME_USER_FIRST;
}

/* Invites the peer through the next member that this node hears, if there is one. The search passes
 * the slots twice, and takes standbys only in the second pass, because they may be far away. */
static void
invite(struct relay *r, struct relay_peer *p, uint64_t now_ms)
{
    close_inbound(p);
    for (size_t i = 0; i < 2 * LIMIT_PEERS; i++) {
        const struct relay_peer *candidate = &r->peers[p->next_via % LIMIT_PEERS];
        bool is_due = candidate->is_standby == (p->next_via >= LIMIT_PEERS);
        uint64_t via = candidate->id;
        p->next_via = (p->next_via + 1) % (2 * LIMIT_PEERS);
        if (via == 0 || !is_due || !is_heard(r, via, now_ms))
            continue;
        p->in = (struct relayed_link){via, ++r->last_link_id};
        p->invite_ms = now_ms + RETRY_MS;
        send_relayed(r, p, RELAY_INVITE, &(struct rlog_frame){.header = r->hello});
        return;
    }
}

static void
tick_receiver(struct relay *r, struct relay_peer *p, bool was_suspended, uint64_t now_ms)
{
    uint64_t heard_ms =
        was_suspended || p->invite_ms == 0 ? now_ms : r->callbacks->heard_cb(r->ctx, p->id);
    p->invite_ms = max_u64(p->invite_ms, heard_ms + RELAY_SILENT_MS);
    if (now_ms >= p->invite_ms && r->alert_ticks > ALERT_TICKS)
        invite(r, p, now_ms);
    else if (p->is_accepted)
        send_relayed(r, p, RELAY_CONFIRM, &no_frame);
}

/* Passes an enclosed frame to the application. A rejected frame closes only the relayed link. */
static void
deliver(struct relay *r, struct relay_peer *p, uint8_t kind, struct slice body)
{
    struct blob *copy = blob_copy(body);
    if (r->callbacks->frame_cb(r->ctx, p->id, kind, copy) != ST_OK)
        close_inbound(p);
    if (frame_is_secret(kind))
        blob_put_secret(copy);
    else
        blob_put(copy);
}

/* --- Events --- */

static bool
accepts_hello(struct relay *r, const struct relay_peer *p, struct slice hello)
{
    uint64_t peer = p->id;
    return r->callbacks->hello_cb(r->ctx, peer, hello) && p->id == peer;
}

enum status
relay_receive(struct relay *r, uint64_t peer, struct slice body, uint64_t now_ms)
{
    if (body.size == 1)
        return receive_signal(r, peer, body.data[0]);
    struct reader in = reader_of(body);
    uint8_t type = read_u8(&in);
    uint8_t kind = read_u8(&in);
    uint64_t from = read_u64(&in);
    uint64_t to = read_u64(&in);
    struct relayed_link link = {peer, read_u64(&in)};
    /* A frame takes exactly two hops: from its creator, and then to its destination. */
    if (in.bad || from == 0 || to == 0 || (from == peer) == (to == r->node) ||
        (kind != 0 && !frame_is_forwarded(kind)))
        return ST_INVALID;
    if (to != r->node) {
        if (type != RELAY_INVITE || is_heard(r, to, now_ms))
            r->callbacks->send_cb(r->ctx, to,
                                  &(struct rlog_frame){.kind = FRAME_RELAY, .header = body});
        return ST_OK;
    }
    struct slice rest = read_slice(&in, reader_left(&in));
    struct relay_peer *p = find_peer(r, from);
    if (p == NULL)
        return ST_OK;
    /* An INVITE is outdated if it follows a suspension of this node. */
    if (type == RELAY_INVITE && now_ms >= r->resumed_ms + RELAY_SILENT_MS / 2 &&
        accepts_hello(r, p, rest)) {
        switch_link(r, p, link);
    } else if (type == RELAY_CONFIRM && is_same_link(link, p->out)) {
        p->unconfirmed_ticks = 0;
    } else if (type == RELAY_ACCEPT && is_same_link(link, p->in) && accepts_hello(r, p, rest)) {
        p->is_accepted = true;
        p->invite_ms = now_ms + RELAY_SILENT_MS;
        r->callbacks->close_cb(r->ctx, from, false);
    } else if (type == RELAY_DATA && is_same_link(link, p->in) && p->is_accepted) {
        /* Only complete frames are visible here, and a large one can take long. */
        p->invite_ms = now_ms + (uint64_t)RELAY_TIMEOUT_TICKS * RELAY_TICK_MS;
        if (kind != 0)
            deliver(r, p, kind, rest);
    }
    return ST_OK;
}

bool
relay_may_tick_early(const struct relay *r, uint64_t now_ms)
{
    return r->alert_ticks == 0 && now_ms >= r->ticked_ms + RELAY_TICK_MS / 2;
}

void
relay_tick(struct relay *r, uint64_t now_ms)
{
    bool was_suspended = now_ms > r->ticked_ms + RELAY_SILENT_MS / 2;
    r->ticked_ms = now_ms;
    if (was_suspended)
        r->resumed_ms = now_ms;
    tick_alert(r, now_ms);
    for (struct relay_peer *p = r->peers; p < r->peers + LIMIT_PEERS; p++) {
        if (p->id == 0)
            continue;
        tick_receiver(r, p, was_suspended, now_ms);
        tick_sender(r, p);
    }
}
