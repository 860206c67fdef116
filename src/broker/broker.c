/* Implements the broker's lifecycle and leader epochs, and routes events to their
 * handlers.
 *
 * A request from an unknown connection is discarded, and a request that does not match
 * the connection's role is rejected. The network threads should send neither, but the
 * broker does not rely on that. */
#include "broker/broker.h"

#include "base/mem.h"
#include "broker/backlog/delay.h"
#include "broker/backlog/segment_recovery.h"
#include "broker/backlog/wakeups.h"
#include "broker/client/admin.h"
#include "broker/client/client_batch.h"
#include "broker/client/link.h"
#include "broker/client/login.h"
#include "broker/consumer/client.h"
#include "broker/consumer/polls.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/core/leader_queue.h"
#include "broker/core/notifications.h"
#include "broker/core/outbox.h"
#include "broker/core/producer.h"
#include "broker/core/stats_levels.h"
#include "broker/core/timer.h"
#include "broker/delivery/ack_timeout.h"
#include "broker/delivery/backlog_expiry.h"
#include "broker/delivery/browser.h"
#include "broker/delivery/dispatch.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/lease.h"
#include "broker/delivery/session.h"
#include "broker/delivery/settle.h"
#include "broker/delivery/throttle.h"
#include "broker/delivery/trim.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "broker/jobs/schedules.h"
#include "broker/lifecycle/authz_enforce.h"
#include "broker/lifecycle/expiry_step.h"
#include "broker/lifecycle/purge.h"
#include "broker/lifecycle/temporary.h"
#include "broker/operator/fence.h"
#include "broker/operator/stats.h"
#include "broker/operator/task.h"
#include "broker/publish/publish.h"
#include "broker/stateless/api.h"
#include "broker/tenant/authz.h"
#include "broker/tenant/publish_rate.h"
#include "broker/topic/archive_trim.h"
#include "broker/topic/route.h"
#include "queue/message/outcomes.h"
#include "queue/topic/subscription.h"
#include "queue/undo.h"
#include "rpc/transaction.h"

#include <assert.h>
#include <string.h>

/* If cluster time jumps forward by at least this much, the skipped time does not count
 * towards delete-unused-secs. A smaller jump is treated as measurement noise. */
#define LARGE_STEP_MS 100

struct broker *
broker_new(struct state *state, const struct broker_options *options)
{
    assert(state != NULL);
    struct broker *b = mem_calloc(1, sizeof *b);
    b->state = state;
    b->has_ipv4 = options->has_ipv4;
    b->disk.capacity_bytes = options->disk_bytes;
    memory_init(&b->memory, options->messages_bytes);
    outcomes_set_budget(state, options->messages_bytes);
    clock_init(&b->clock, options->seed, options->random_cb, options->random_ctx);
    settings_defaults(TIER_STANDARD, b->queue_settings);
    batches_init(&b->batches);
    b->router = router_new(b);
    map_init(&b->clients);
    connections_init(&b->connections);
    map_init(&b->polls);
    map_init(&b->pollers.table);
    list_init(&b->pollers.groups);
    list_init(&b->verify);
    list_init(&b->listeners);
    list_init(&b->dirty);
    list_init(&b->backfills);
    reads_init(&b->reads);
    zone_cache_init(&b->zones, options->read_zone_cb);
    pager_init(b, options);
    scheduler_init(&b->scheduler);
    work_init(&b->work);
    parked_init(&b->parking);
    b->secret_expiry.kind = TIMER_SECRET;
    list_init(&b->queues.active);
    b->queues.pass.kind = TIMER_QUEUES;
    return b;
}

void
broker_free(struct broker *b)
{
    if (b == NULL)
        return;
    broker_stop_leading(b);
    batches_fini(&b->batches);
    router_free(b->router);
    deleted_routes_fini(&b->deleted_routes);
    bytes_fini(&b->disk.spools.found);
    bytes_fini(&b->disk.archives.found);
    map_fini(&b->clients);
    map_fini(&b->polls);
    zone_cache_fini(&b->zones);
    map_fini(&b->pollers.table);
    scheduler_fini(&b->scheduler);
    mem_free(b);
}

void
broker_set_node_memory(struct broker *b, uint64_t limit_bytes)
{
    b->node_memory_bytes = limit_bytes;
}

void
broker_set_queue_settings(struct broker *b, const uint64_t *settings)
{
    memcpy(b->queue_settings, settings, sizeof b->queue_settings);
}

void
broker_set_state(struct broker *b, struct state *state)
{
    assert(!b->is_leading);
    b->state = state;
    outcomes_set_budget(state, b->memory.budget_bytes);
}

bool
broker_is_leading(const struct broker *b)
{
    return b->is_leading;
}

void
broker_lead(struct broker *b, uint64_t now_ms, uint64_t time_ms)
{
    struct state *s = b->state;
    assert(!b->is_leading && s->undo_log == NULL);
    assert(s->epoch_leader != 0); /* The EPOCH entry is applied. */
    s->undo_log = undo_log_new();
    b->is_leading = true;
    b->is_output_paused = false;
    b->committed_index = s->applied;
    b->batches.committed_ms = s->timestamp_ms;
    b->batches.owes_sync = true;
    b->volatile_batch = BATCH_NONE;
    b->config_version++;
    clock_start(&b->clock, now_ms, time_ms, s->epoch_floor_ms + LIMIT_ID_AHEAD_MS);
    s->outcomes.clock_ms = b->clock.time_ms;
    work_start(b, WORK_OTHER, "new-leader");
    publish_rate_begin(b);
    leader_queues_begin(b);
    authz_keys_changed(b);
    policies_begin(b);
    work_stop(b);
}

/* Clears the pointers from the sessions to their consumers. Those have been freed, but rolling back
 * uncommitted changes may have restored sessions that still point to them. */
static void
clear_leader_pointers(struct state *s)
{
    SUBSET_FOREACH (q, s, SUBSET_SESSIONS) {
        for (struct tree_node *n = tree_first(&q->session_order); n != NULL; n = tree_next(n))
            CONTAINER_OF(n, struct session, in_session_order)->leader = NULL;
    }
}

void
broker_stop_leading(struct broker *b)
{
    struct state *s = b->state;
    if (!b->is_leading)
        return;
    parked_drop(b);
    connections_drop(b, NULL);
    b->is_awaiting_gateways = false;
    authz_drop_keys(b);
    policies_end(b);
    scan_windows_drop(b);
    broker_recovery_cancel(b);
    b->disk.spools.next = 0; /* A later leadership must not use the results of this search. */
    leader_queues_end(b);
    assert(b->clients.count == 0 && list_is_empty(&b->dirty));
    batches_drop(&b->batches);
    reply_log_drop(b);
    rpc_list_free(&b->out);
    state_drop_volatile(s);
    undo_log_rollback(s);
    undo_log_free(s->undo_log);
    s->undo_log = NULL;
    s->applied = b->committed_index;
    clear_leader_pointers(s);
    b->config_version++;
    b->is_leading = false;
}

/* Tells the gateways whether the end of this epoch would be a failure (gateway/retry_limit.c). */
static void
log_transfer(struct broker *b, bool is_transferring)
{
    assert(b->is_leading);
    batch_apply(b, NULL, false,
                &(struct record){.type = RECORD_TRANSFER, .is_transferring = is_transferring});
}

uint64_t
broker_begin_transfer(struct broker *b)
{
    log_transfer(b, true);
    SUBSET_FOREACH (q, b->state, SUBSET_VOLATILE)
        leader_queue_replicate_ledger(b, leader_queue_use(q),
                                      q->counts.messages - q->counts.durable);
    return state_count_volatile(b->state);
}

void
broker_abort_transfer(struct broker *b)
{
    log_transfer(b, false);
}

/* Deletes the queue if it is unused, which frees lq. Otherwise removes its expired messages. */
static void
expire_queue_or_messages(struct broker *b, struct leader_queue *lq)
{
    if (expiry_delete_unused(b, lq))
        return;
    expiry_step(b, lq);
    dispatch(b, lq);
    /* Requests also run expiry steps, but go on to use the queue. Only the timer may make it idle,
     * and only if the next step is a periodic one. */
    if (lq->timers[TIMER_EXPIRY].node.at > b->clock.time_ms + 1)
        leader_queue_try_idle(b, lq);
}

/* The two kinds of work share a timer, because they are rare and harmless to repeat. */
static void
recheck_queue(struct broker *b, struct leader_queue *lq)
{
    /* The leases come first, because matching the policies can use up every turn. */
    authz_enforce_leases(b, lq);
    policies_apply(b, lq->queue);
}

static void
fire_cb(struct broker *b, struct timer *timer)
{
    if (timer->kind < LEADER_QUEUE_TIMERS && !timer_has_flag(timer, TIMER_KEEPS_IDLE))
        (void)leader_queue_use(((struct leader_queue *)timer->owner)->queue);
    if (fence_postpones(b, timer))
        return;
    /* The handler may free the timer. */
    void *owner = timer->owner;
    bool dispatches = timer_has_flag(timer, TIMER_DISPATCHES);
    switch (timer->kind) {
#define TIMER(KIND, name, handler, flags)                                                          \
    case TIMER_##KIND:                                                                             \
        (handler);                                                                                 \
        break;
#include "broker/core/timers.def"
#undef TIMER
    }
    if (dispatches)
        dispatch(b, owner);
}

/* When cluster time jumps forward by step_ms, clients had no chance to use a queue in
 * the skipped time. That time therefore does not count towards delete-unused-secs. */
static void
skip_unused_time(struct broker *b, uint64_t step_ms)
{
    b->queues.skipped_ms += step_ms;
    ACTIVE_FOREACH (lq, b)
        lq->used_ms += step_ms;
}

void
broker_set_slowed(struct broker *b, bool is_slowed)
{
    b->clock.is_slowed = is_slowed;
}

void
broker_tick(struct broker *b, uint64_t now_ms, uint64_t time_ms)
{
    if (!b->is_leading)
        return;
    uint64_t step_ms = clock_tick(&b->clock, now_ms, time_ms);
    b->state->outcomes.clock_ms = b->clock.time_ms;
    if (step_ms >= LARGE_STEP_MS)
        skip_unused_time(b, step_ms);
    broker_set_actor(b, NULL);
    publish_rate_tick(b);
    dispatch_schedule_dirty(b);
    /* Timers and dispatch add entries. If they did so more often than entries are committed, the
     * snapshot would never begin, and all requests would wait for it. */
    if (!b->is_quiet)
        scheduler_run(b, fire_cb);
    trash_bounds_tick(b);
    work_start(b, WORK_STORAGE, "page-out");
    page_out_tick(b);
    if (b->disk.is_trim_due && !b->is_quiet) {
        work_start(b, WORK_STORAGE, "archive-trim");
        archive_trim_step(b);
    }
    work_stop(b);
}

void
broker_set_disk_space(struct broker *b, bool has_capacity)
{
    if (!b->is_full)
        b->disk.full_since_ms = b->clock.time_ms;
    b->is_full = !has_capacity;
}

void
broker_set_quiet(struct broker *b, bool is_quiet)
{
    b->is_quiet = is_quiet;
}

void
broker_set_memory(struct broker *b, bool has_capacity)
{
    b->memory.has_pressure = !has_capacity;
}

uint64_t
broker_deadline(const struct broker *b)
{
    if (!b->is_leading)
        return UINT64_MAX;
    if (!list_is_empty(&b->dirty))
        return b->clock.mono_ms;
    uint64_t at = min_u64(scheduler_deadline(b), trash_bounds_deadline_ms(b));
    /* An admin command starts its reads after the iteration has issued the others. */
    if (reads_are_due(b))
        at = b->clock.mono_ms;
    if (b->is_quiet)
        at = max_u64(at, b->clock.mono_ms + 1);
    if (b->pager.has_work || b->disk.spools.next != 0 || b->disk.archives.next != 0)
        at = min_u64(at, b->clock.mono_ms + 1);
    uint64_t deferred_until_ms = batch_deferred_until(b);
    return deferred_until_ms != 0 && deferred_until_ms < at ? deferred_until_ms : at;
}

uint64_t
broker_barrier(struct broker *b)
{
    return b->is_leading ? batch_barrier(b) : 0;
}

bool
broker_is_settled(const struct broker *b)
{
    return b->batches.to_submit == b->batches.open && b->batches.bytes.size == 0;
}

uint64_t
broker_config_version(const struct broker *b)
{
    return b->config_version;
}

/* Handles the end of a connection. c is NULL if the connection is unknown or has sent
 * only API requests. */
static void
handle_closed(struct broker *b, struct client *c, struct signal *signal)
{
    if (c != NULL) {
        struct leader_queue *lq = c->lq;
        c->is_timed_out = signal->is_timed_out;
        if (c->consumer != NULL) {
            c->consumer->link_end = signal->is_orderly     ? LINK_END_DETACHED
                                    : signal->is_node_loss ? LINK_END_NODE_LOST
                                                           : LINK_END_CLIENT_LOST;
            cutoffs_add(c->consumer, signal->cutoff, b->clock.time_ms);
        }
        /* Links often end together. Their messages keep their order only if all have returned. */
        bool keeps_order = c->policy->on_close == CLOSE_RESTORES;
        client_gone(b, c, signal->frames_sent);
        if (keeps_order)
            dispatch_soon(b, lq);
        else
            dispatch(b, lq);
    } else {
        connection_closed(b, &signal->rpc);
        poll_forget(b, &signal->rpc);
        parked_forget(b, signal->rpc.origin, &signal->rpc.conn);
    }
    if (signal->rpc.origin != 0)
        outbox_post(b, NULL, &signal->rpc, batch_required_for_read(b));
    else
        rpc_free(&signal->rpc);
}

/* Returns true if the client's role allows this kind of request. */
static bool
is_for_role(const struct client *c, const struct request *r)
{
    enum rpc_kind kind = r->rpc.kind;
    if (kind == RPC_BATCH)
        return c->type == QUEUE_DISTRIBUTE &&
               (r->batch->publishes != NULL ? c->role == ROLE_PUBLISHER && !c->is_link
                                            : c->consumer != NULL);
    if (kind == RPC_REFUSED || (kind == RPC_LOGOUT && c->is_link))
        return true;
    if (c->browser != NULL)
        return kind == RPC_CAPACITY;
    if (c->role == ROLE_PUBLISHER)
        return kind == RPC_PUBLISH;
    if (c->role == ROLE_ADMIN)
        return kind == RPC_ADMIN;
    return c->type == QUEUE_DISTRIBUTE && (kind == RPC_SETTLE || kind == RPC_CAPACITY ||
                                           kind == RPC_LOGOUT || kind == RPC_TRANSACTION);
}

/* Returns the error code with which to reject the request before its handler runs, or
 * 0. */
static enum failure
parser_code(const struct client *c, const struct request *r)
{
    enum rpc_kind kind = r->rpc.kind;
    if (!is_for_role(c, r))
        return FAILURE_INTERNAL;
    if (kind == RPC_SETTLE || kind == RPC_ADMIN)
        /* The handlers of these requests compare the parser's error code with their own
         * and report the lower one. */
        return FAILURE_NONE;
    if (r->code != FAILURE_NONE)
        return r->code;
    if (kind == RPC_REFUSED)
        return FAILURE_INTERNAL;
    return kind == RPC_PUBLISH && r->publish.body == NULL ? FAILURE_NO_BODY : FAILURE_NONE;
}

static void
handle_request(struct broker *b, struct client *c, struct request *r)
{
    enum failure code = parser_code(c, r);
    if (code != FAILURE_NONE) {
        if (c->role == ROLE_PUBLISHER)
            rejections_add(b, c->lq->queue, c->tenant, code, 1);
        reply_refuse(b, c, r, code, BATCH_NONE);
        if (c->consumer != NULL)
            /* A closing client gets no more deliveries. */
            consumer_update(b, c->consumer);
        return;
    }
    /* A consumer that has settled in this millisecond is already recorded. */
    if (c->role == ROLE_PUBLISHER)
        contention_record(&b->contention, c->lq->queue->number, b->work.turn.account, true,
                          b->clock.mono_ms);
    else if (c->consumer != NULL ? c->consumer->settled_ms != b->clock.time_ms
                                 : c->role != ROLE_ADMIN)
        broker_record_consumer(b, c->lq->queue, b->work.turn.account);
    enum rpc_kind kind = r->rpc.kind;
    if (kind == RPC_PUBLISH) {
        publish_handle(b, c, r);
    } else if (kind == RPC_SETTLE) {
        settle_handle(b, c, r);
    } else if (kind == RPC_TRANSACTION) {
        transaction_handle(b, c, r);
    } else if (kind == RPC_BATCH) {
        client_batch_handle(b, c, r);
    } else if (kind == RPC_CAPACITY && c->is_link) {
        link_credit(b, c, r);
    } else if (kind == RPC_CAPACITY) {
        capacity_handle(b, c, r);
    } else if (kind == RPC_LOGOUT && c->is_link) {
        temporary_close_link(b, c, r);
    } else if (kind == RPC_LOGOUT) {
        logout_handle(b, c, r);
    } else {
        assert(kind == RPC_ADMIN); /* parser_code() rejects all other kinds. */
        authz_actor(b, c, &b->actor);
        b->actor.address = r->admin->address;
        admin_handle(b, c, r);
        broker_set_actor(b, NULL);
    }
}

/* Handles a message from an unknown client. A request of a detached AMQP link still
 * gets a reply, because its connection remains open and counts the replies. So does the
 * substitute for a request that may have needed no login. */
static void
handle_unknown(struct broker *b, struct rpc_msg *rpc)
{
    struct request *r = (struct request *)(void *)rpc;
    if (rpc->kind == RPC_REFUSED && r->is_substitute) {
        connection_set_chain(b, rpc, false); /* The original may have been a publish. */
        reply_refuse(b, NULL, r, r->code, batch_required_for_read(b));
    } else if (rpc->kind <= RPC_REFUSED && rpc_client(rpc->conn) > 0) {
        connection_report_failure(b, rpc, batch_required_for_read(b));
        reply_refuse(b, NULL, r, FAILURE_NO_QUEUE, batch_required_for_read(b));
    } else {
        rpc_free(rpc);
    }
}

static void
handle(struct broker *b, struct rpc_msg *rpc)
{
    if (rpc->kind == RPC_LOGIN) {
        login_handle(b, (struct request *)(void *)rpc);
        return;
    }
    if (rpc->kind == RPC_API_REQUEST) {
        struct api_request *request = (struct api_request *)(void *)rpc;
        broker_set_actor(b, &request->actor);
        work_set_tenant(b, tenant_of_key(b->state, request->key, NULL));
        api_handle(b, request);
        broker_set_actor(b, NULL);
        return;
    }
    struct client *c = client_find(b, rpc->origin, rpc->conn);
    if (c != NULL)
        b->work.turn.account = c->tenant->account;
    if (rpc->kind == RPC_CLOSED) {
        handle_closed(b, c, (struct signal *)(void *)rpc);
    } else if (c == NULL && transaction_needs_no_login(rpc)) {
        transaction_handle(b, NULL, (struct request *)(void *)rpc);
    } else if (c == NULL) {
        handle_unknown(b, rpc);
    } else if (rpc->kind == RPC_PROGRESS) {
        client_progress(b, c, (struct signal *)(void *)rpc);
        rpc_free(rpc);
    } else if (c->parked != NULL) {
        park_behind(b, c, rpc);
    } else if (c->phase == CLIENT_OPEN) {
        handle_request(b, c, (struct request *)(void *)rpc);
    } else {
        rpc_free(rpc); /* The client is not logged in yet, or is closing. */
    }
}

/* Returns true if the request's records must go into a batch whose timestamp is the
 * current time. The records of publishes, acks and deletes do not depend on that
 * timestamp, so they can join an older batch that is still open. */
static bool
needs_now(const struct rpc_msg *rpc)
{
    if (rpc->kind != RPC_API_REQUEST)
        return rpc->kind != RPC_PUBLISH && rpc->kind != RPC_SETTLE && rpc->kind != RPC_BATCH;
    enum api_operation operation = CONTAINER_OF(rpc, const struct api_request, rpc)->operation;
    return operation != API_SEND && operation != API_DELETE;
}

void
broker_handle_in_turn(struct broker *b, struct rpc_msg *rpc)
{
    b->state->work_steps += WORK_DECISION_STEPS;
    if (api_is_release(rpc)) {
        api_release_leases(b, CONTAINER_OF(rpc, struct api_request, rpc));
        return;
    }
    if (rpc->origin == 0 || !rpc_is_request(rpc->kind)) {
        handle(b, rpc);
        return;
    }
    struct current_request outer = reply_log_begin(b, rpc, needs_now(rpc));
    handle(b, rpc);
    reply_log_end(b, outer);
}

void
broker_handle(struct broker *b, struct rpc_msg *rpc)
{
    assert(rpc->kind <= RPC_PROGRESS);
    if (!b->is_leading) {
        rpc_free(rpc);
        return;
    }
    work_start(b, WORK_REQUESTS, rpc->kind == RPC_TRANSACTION ? "transaction" : "request");
    broker_handle_in_turn(b, rpc);
    work_stop(b);
}

void
broker_segments_repaired(struct broker *b)
{
    pager_after_repair(b);
    if (b->is_leading)
        forward_after_repair(b);
}
