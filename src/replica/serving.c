/* Replica: the way of clients' parcels, through this node's gateway and the leader's hub. */
#include "replica/internal.h"

#include "base/limits.h"

void
serving_open(struct replica *r, const struct replica_options *options)
{
    r->sender = (struct gateway_sender){r->callbacks.send_cb, r->callbacks.event_cb,
                                        r->callbacks.ctx};
    const struct gateway_options own = {
        .id = options->broker.seed + r->id,
        .node = r->id,
        .election_ms = r->election_ms,
        .sender = r->sender,
    };
    r->gateway = gateway_new(&own, r->state);
    const struct hub_options hub = {r->broker, r->gateway, r->election_ms, r->sender};
    r->hub = hub_new(&hub);
    loans_init(&r->loans);
}

void
serving_close(struct replica *r)
{
    loans_fini(&r->loans);
    hub_free(r->hub);
    gateway_free(r->gateway);
}

static void
turn_gateway(struct replica *r)
{
    gateway_turn(r->gateway,
                 (struct gateway_view){r->leader, r->phase == PHASE_LEADING},
                 r->now_ms);
}

void
serving_begin_reign(struct replica *r)
{
    struct rlog_status log;
    rlog_get_status(r->rlog, &log);
    turn_gateway(r);
    hub_begin(r->hub, r->state->epoch_floor_ms, &log, r->now_ms);
}

void
serving_end_reign(struct replica *r)
{
    hub_end(r->hub);
    loans_end(&r->loans, NULL);
}

void
serving_committed(struct replica *r, const struct rlog_entry *entry)
{
    if (entry->type != RLOG_COMMAND)
        return;
    loans_end(&r->loans, entry->blob);
    gateway_read_entry(r->gateway, entry->index, rlog_payload(entry));
}

bool
replica_takes_requests(const struct replica *r)
{
    return !r->imaging.is_wanted && !r->has_waiting && !replica_is_handing_over(r) &&
           (r->phase != PHASE_LEADING ||
            r->archiving.waiting_bytes < ARCHIVING_BUSY_BYTES) &&
           broker_open_bytes(r->broker) < LIMIT_ENTRY_BYTES;
}

static bool
broker_takes(const struct replica *r)
{
    return r->phase == PHASE_LEADING && replica_takes_requests(r);
}

/* This node's own clients and those of the others take turns. */
static void
hand_in_all(struct replica *r)
{
    for (bool has_more = true;
         has_more && broker_takes(r);) { /* bound: what has come */
        has_more = hub_take_own(r->hub);
        has_more = hub_take_other(r->hub) || has_more;
    }
}

void
serving_begin_turn(struct replica *r)
{
    if (r->told_commit.index > r->last_applied)
        rlog_hear_commit(r->rlog, &r->told_commit, r->now_ms);
    turn_gateway(r);
    hand_in_all(r); /* attaches, which may end a wait */
    if (broker_takes(r))
        hub_turn(r->hub, r->now_ms);
    hand_in_all(r);
}

void
replica_handle(struct replica *r, struct parcel *parcel)
{
    gateway_handle(r->gateway, parcel);
    if (broker_takes(r))
        (void)hub_take_own(r->hub);
}

void
replica_answer(struct replica *r, struct parcel *parcel)
{
    hub_give(r->hub, parcel);
}

void
replica_add_usage(struct replica *r, uint32_t queue, uint64_t sent, uint64_t received)
{
    if (r->phase == PHASE_LEADING)
        broker_add_usage(r->broker, queue, sent, received);
    else
        gateway_add_usage(r->gateway, queue, sent, received);
}

void
serving_flush(struct replica *r, uint64_t now_ms, struct mail_chain *out)
{
    struct mail_chain for_node = {NULL, NULL};
    if (r->phase == PHASE_LEADING)
        hub_flush(r->hub, r->is_frozen ? 0 : r->last_applied, now_ms, &for_node);
    gateway_flush(r->gateway, now_ms, out);
    parcel_chain_move(out, &for_node);
}

uint64_t
serving_deadline(const struct replica *r)
{
    uint64_t at_ms = gateway_deadline(r->gateway);
    if (broker_takes(r) && hub_has_requests(r->hub))
        at_ms = 0;
    if (r->phase == PHASE_LEADING && hub_deadline(r->hub) < at_ms)
        at_ms = hub_deadline(r->hub);
    return at_ms < r->now_ms ? r->now_ms : at_ms;
}

static enum status
receive_with_loans(struct replica *r, uint64_t peer, struct blob *body, uint64_t now_ms)
{
    struct blob *frame = NULL;
    uint8_t kind = 0;
    enum status st = loans_fill(r->gateway, blob_slice(body), &kind, &frame);
    if (st != ST_OK)
        return st == ST_NOTFOUND ? ST_OK : st;
    st = rlog_receive(r->rlog, peer, kind, frame, now_ms);
    blob_put(frame);
    return st;
}

enum status
serving_receive(
    struct replica *r, uint64_t peer, uint8_t kind, struct blob *body, uint64_t now_ms)
{
    struct gateway_head head;
    if (kind == GATEWAY_LOAN_FRAME)
        return receive_with_loans(r, peer, body, now_ms);
    if (gateway_frame_read(blob_slice(body), &head) != ST_OK)
        return ST_INVALID;
    if (head.type == GATEWAY_HELLO || head.type == GATEWAY_UP ||
        head.type == GATEWAY_USAGE)
        return hub_receive(r->hub, peer, &head, body, now_ms);
    if (head.term > r->told_commit.term ||
        (head.term == r->told_commit.term && head.commit > r->told_commit.index))
        r->told_commit = (struct rlog_commit){peer, head.term, head.commit};
    return gateway_receive(r->gateway, peer, &head, body, now_ms);
}
