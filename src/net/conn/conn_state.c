/* The connection state machine, including deadlines and closing.
 *
 *    accept
 *      ▼
 *    SNIFF                    (a plaintext connection skips TLS)
 *      ▼
 *     TLS ──► PREAUTH ───► OPEN       (the client has logged in)
 *      :         │           │
 *      :         ▼           ▼   the protocol or the node closes the connection
 *      :       FLUSH ◄───────┘
 *      :         │ all output is written, then close_notify and FIN
 *      :         ▼
 *      :       LINGER  discards input until the end of stream or LINGER_MS, so that
 *      :         │     the kernel sends no reset while the client is still reading
 *      ▼         ▼
 *    DEAD ◄──────┘     from any state: an error, a timeout or a slow consumer
 *
 * A connection with stream.ends_with_reset or stream.may_ignore_replies sends no FIN. It stays in
 * LINGER only until its output has reached the client. An unconfirmed publish in the discarded input
 * resets any connection at once (decision "reset at the end").
 *
 * Invariants:
 * - C1: The protocol is called only between the end of the TLS handshake and FLUSH. It
 *   receives no input after stream.is_input_closed is set.
 * - C2: If wants_read is false in PREAUTH or OPEN, the connection is stalled, or its input has
 *   ended. Code that ends a stall adds the connection to the ready list,
 *   because poll does not report input that is buffered in OpenSSL or c->rest.
 * - C3: A connection with unsent output is dirty, blocked with wants_write set, or
 *   broken.
 * - C4: The core receives exactly one RPC_CLOSED for each login, after its last
 *   RPC_PROGRESS. Its counts are final, because nothing is passed to TLS afterwards.
 * - C5: A DEAD connection has a closed socket, no event and no timer. It is only in the
 *   dead list. */
#include "net/conn/conn_steps.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "net/deliver.h"
#include "net/socket.h"

#include <assert.h>
#include <openssl/err.h>
#include <unistd.h>

/* The time allowed for sending the remaining output. For an authenticated client, it begins again
 * whenever the socket accepts some. */
#define FLUSH_MS           10000
/* A client whose queue is unknown gets a second more to authenticate for each multiple of this that it
 * has sent of a long message, because an HTTP request's signature covers its body. */
#define LOGIN_SECOND_BYTES (16u << 10)
/* If a client's credential is revoked, its connection may spend at most this long in
 * CONN_FLUSH and CONN_LINGER together. */
#define REVOKED_MS         500
#define MS_A_SECOND        1000u
/* A connection that paused reading at a limit resumes when its usage has fallen to that
 * limit divided by this number. */
#define DRAINED_FRACTION   2
/* The limit on unread_bytes() while budget_has_much_output() is true. */
#define UNREAD_MAX_BYTES   (64u << 10)

/* The input that any connection may have buffered when its large message begins to wait. It does not
 * count in retry_bytes, or many blocked publishers would stop all large uploads without a single body. */
#define FIRST_READ_BYTES (4 * WORKER_BUFFER_BYTES)

#define BIT(state) (1u << (state))
static const unsigned allowed_from[CONN_STATE_COUNT] = {
    [CONN_SNIFF] = 0,
    [CONN_TLS] = BIT(CONN_SNIFF),
    [CONN_PREAUTH] = BIT(CONN_SNIFF) | BIT(CONN_TLS),
    [CONN_OPEN] = BIT(CONN_PREAUTH),
    [CONN_FLUSH] = BIT(CONN_SNIFF) | BIT(CONN_PREAUTH) | BIT(CONN_OPEN),
    [CONN_LINGER] = BIT(CONN_FLUSH),
    [CONN_DEAD] = BIT(CONN_DEAD) - 1,
};

void
conn_set_state(struct conn *c, enum conn_state state)
{
    assert((allowed_from[state] & BIT(c->state)) != 0);
    c->state = state;
    if (state != CONN_OPEN)
        return;
    conn_leave_admission(c);
    if (c->ssl != NULL)
        (void)SSL_clear_options(c->ssl, SSL_OP_CLEANSE_PLAINTEXT);
    c->has_slot = c->queue != NULL;
    if (c->has_slot)
        atomic_fetch_add(&c->queue->connections, 1);
}

void
conn_set_reset(struct conn *c, bool resets)
{
    if (c->resets == resets)
        return;
    c->resets = resets;
    socket_set_reset(c->fd, resets);
}

void
conn_leave_admission(struct conn *c)
{
    (void)!conn_charge_preauth(c, 0); /* Releasing memory cannot fail. */
    admission_leave(c->pool, c->admission);
    c->admission = NULL;
    c->handshake_check_ms = 0;
}

void
conn_release_tenant_slot(struct conn *c)
{
    if (c->has_tenant_slot)
        slots_release(&c->worker->shared->slots, c->tenant->number);
    c->has_tenant_slot = false;
}

void
conn_want_read(struct conn *c, bool wants)
{
    if (c->wants_read == wants)
        return;
    int result = wants ? event_add(&c->read_event, NULL) : event_del(&c->read_event);
    c->wants_read = wants && result == 0;
    if (result != 0)
        conn_cut_off(c, CUTOFF_MEMORY, NULL);
}

void
conn_want_write(struct conn *c, bool wants)
{
    if (c->wants_write == wants)
        return;
    int result = wants ? event_add(&c->write_event, NULL) : event_del(&c->write_event);
    c->wants_write = wants && result == 0;
    if (result != 0)
        conn_cut_off(c, CUTOFF_MEMORY, NULL);
}

void
conn_mark_ready(struct conn *c)
{
    if (c->state != CONN_DEAD && !list_is_linked(&c->in_ready))
        list_push_back(&c->worker->ready, &c->in_ready);
}

void
conn_mark_dirty(struct conn *c)
{
    if (c->state != CONN_DEAD && !list_is_linked(&c->in_dirty))
        list_push_back(&c->worker->dirty, &c->in_dirty);
}

void
conn_mark_drained(struct conn *c)
{
    if (c->state != CONN_DEAD && !list_is_linked(&c->in_drained))
        list_push_back(&c->worker->drained, &c->in_drained);
}

static uint64_t
login_deadline(const struct conn *c)
{
    const struct queue_cache *d = &c->worker->shared->queue_cache;
    if (c->state >= CONN_OPEN)
        return UINT64_MAX;
    if (c->stream.awaits_leader)
        return c->accepted_ms + LIMIT_LEADER_WAIT_MS;
    uint64_t secs =
        limit_load(c->queue == NULL ? &d->longest_login_secs : &c->queue->login_timeout_secs);
    uint64_t at = c->accepted_ms + secs * MS_A_SECOND;
    uint64_t uploaded_bytes = min_u64(c->socket_read, c->stream.partial.max_bytes);
    if (c->queue == NULL)
        at += min_u64(uploaded_bytes / LOGIN_SECOND_BYTES * MS_A_SECOND, LIMIT_HTTP_REQUEST_MS);
    /* A login that arrived in time gets its reply, even if verification is slow. */
    uint64_t reply = c->login_ms + LIMIT_LOGIN_REPLY_MS;
    return c->login_ms != 0 && at < reply ? reply : at;
}

static bool
is_half_full(const struct conn *c)
{
    return conn_pending_output_bytes(c) > conn_max_unsent_bytes(c) / 2;
}

/* Only the WebSocket protocol gives a message a deadline here. An AMQP client may pause within a
 * message for as long as its heartbeats allow, unless others need the memory (conn_input_limit.c). */
static uint64_t
message_deadline(const struct conn *c)
{
    if (c->stream.partial.since_ms == 0 || c->stream.is_stalled || c->queue == NULL)
        return UINT64_MAX;
    return c->stream.partial.since_ms +
           (uint64_t)limit_load(&c->queue->message_timeout_secs) * MS_A_SECOND;
}

/* Returns the size of the encoded and the expected replies. It excludes deliveries, which must not
 * hold up a consumer's acks. The replies before the last delivery are few, because no delivery is
 * encoded for a congested connection. */
static size_t
unread_bytes(const struct conn *c)
{
    return output_bytes_after_deliveries(&c->stream.out) + c->stream.expected_bytes;
}

static bool
is_behind(const struct conn *c)
{
    return unread_bytes(c) > UNREAD_MAX_BYTES / DRAINED_FRACTION;
}

static uint64_t
stuck_deadline(const struct conn *c)
{
    /* Neither side reads, and each may be waiting for the other. */
    if (c->is_blocked && c->stream.is_stalled && (is_half_full(c) || is_behind(c)))
        return max_u64(c->last_write_ms, c->stalled_ms) + LIMIT_STUCK_WRITE_MS;
    return UINT64_MAX;
}

static uint64_t
close_deadline(const struct conn *c)
{
    if (c->state == CONN_FLUSH && c->stream.is_authenticated && !c->stream.is_revoked)
        return max_u64(c->ends_ms, c->last_write_ms + FLUSH_MS);
    return c->state >= CONN_FLUSH || c->is_broken ? c->ends_ms : UINT64_MAX;
}

/* Converts a time that is 0 while it is unset into a deadline. */
static uint64_t
if_set(uint64_t at_ms)
{
    return at_ms != 0 ? at_ms : UINT64_MAX;
}

/* Stores the time of each enum conn_due, which is UINT64_MAX if it does not apply. */
static void
get_deadlines(const struct conn *c, uint64_t ret_at_ms[CONN_DUE_NOTHING])
{
    for (enum conn_due due = 0; due < CONN_DUE_NOTHING; due++)
        ret_at_ms[due] = UINT64_MAX;
    ret_at_ms[CONN_DUE_HANDSHAKE] = if_set(c->handshake_check_ms);
    ret_at_ms[CONN_DUE_CLOSE] = close_deadline(c);
    ret_at_ms[CONN_DUE_RESET] = if_set(c->reset_check_ms);
    if (c->state == CONN_FLUSH || c->state == CONN_LINGER)
        return;
    ret_at_ms[CONN_DUE_LOGIN] = login_deadline(c);
    ret_at_ms[CONN_DUE_MESSAGE] = message_deadline(c);
    ret_at_ms[CONN_DUE_PROBE] = c->probed_ms != 0 ? c->probed_ms + LIMIT_PROBE_MS : UINT64_MAX;
    ret_at_ms[CONN_DUE_SILENCE] = if_set(c->silence_check_ms);
    ret_at_ms[CONN_DUE_HEARTBEAT] = if_set(c->heartbeat_ms);
    ret_at_ms[CONN_DUE_THROTTLE] = if_set(c->throttled_until_ms);
    ret_at_ms[CONN_DUE_REACH] = if_set(c->reach_check_ms);
    ret_at_ms[CONN_DUE_STUCK] = stuck_deadline(c);
    ret_at_ms[CONN_DUE_PROTOCOL] = c->stream.due_ms;
}

void
conn_set_deadline(struct conn *c)
{
    uint64_t at_ms[CONN_DUE_NOTHING];
    uint64_t first_ms = UINT64_MAX;
    get_deadlines(c, at_ms);
    for (enum conn_due due = 0; due < CONN_DUE_NOTHING; due++)
        first_ms = min_u64(first_ms, at_ms[due]);
    if (c->state != CONN_DEAD && (!timer_is_set(&c->timer) || first_ms < c->timer.node.at))
        timers_set(&c->worker->timers, &c->timer, first_ms);
}

enum conn_due
conn_next_due(const struct conn *c, uint64_t now_ms)
{
    uint64_t at_ms[CONN_DUE_NOTHING];
    enum conn_due due = 0;
    get_deadlines(c, at_ms);
    while (due < CONN_DUE_NOTHING && at_ms[due] > now_ms)
        due++;
    return due;
}

/* Returns the thread's retry_bytes from which a connection's retries stay in the request budget.
 * Large uploads stop below the higher limit (conn_input_limit.c), so their messages fit. */
static uint64_t
retry_max_bytes(const struct conn *c)
{
    uint64_t max = budget_retry_allowance(&c->worker->budget);
    bool is_large =
        c->stream.pending_bytes > LIMIT_TEXT_MESSAGE_BYTES || c->stream.large_publishes > 0;
    return is_large ? 3 * max + LIMIT_MESSAGE_BYTES : max;
}

static uint64_t *
tenant_retry_bytes(const struct conn *c)
{
    return c->retries_large ? &c->tenant->large_retry_bytes : &c->tenant->retry_bytes;
}

/* Updates c->retry_bytes, and returns the pending bytes that remain in the request budget. */
static size_t
account_retries(struct conn *c)
{
    struct thread_budget *budget = &c->worker->budget;
    const struct stream *s = &c->stream;
    size_t size = s->pending_bytes + excess_u64(s->partial.held_bytes + c->rest.capacity,
                                                s->large_publishes > 0 ? FIRST_READ_BYTES : 0);
    budget->retry_bytes -= c->retry_bytes;
    if (!s->is_retrying || s->pending_bytes == 0 || budget->retry_bytes >= retry_max_bytes(c))
        size = 0;
    budget->retry_bytes += size;
    *tenant_retry_bytes(c) -= c->retry_bytes;
    c->retry_bytes = size;
    c->retries_large = s->large_publishes > 0;
    *tenant_retry_bytes(c) += size;
    if (size == 0)
        return s->pending_bytes;
    conn_release_input(c);
    return 0;
}

void
conn_account_pending(struct conn *c)
{
    size_t size =
        c->stream.is_retrying || c->retry_bytes > 0 ? account_retries(c) : c->stream.pending_bytes;
    c->worker->budget.pending_bytes += size - c->budgeted_bytes;
    c->tenant->pending_bytes += size - c->budgeted_bytes;
    c->budgeted_bytes = size;
}

void
conn_release_input(struct conn *c)
{
    struct thread_budget *s = &c->worker->budget;
    if (!list_is_linked(&c->in_long))
        return;
    s->pending_bytes -= c->reserved_bytes;
    s->reserved_bytes -= c->reserved_bytes;
    c->tenant->pending_bytes -= c->reserved_bytes;
    s->large_bytes -= c->large_bytes;
    c->reserved_bytes = c->large_bytes = 0;
    c->has_checked_space = false;
    if (s->finisher == c)
        s->finisher = NULL;
    list_remove(&c->in_long);
}

void
conn_leave_wait_list(struct conn *c)
{
    struct thread_budget *s = &c->worker->budget;
    if (list_is_linked(&c->in_large_waiters))
        list_remove(&c->in_large_waiters);
    if (!list_is_linked(&c->in_wait_list))
        return;
    waiters_remove(&c->tenant->input_waiters, &c->in_wait_list);
    if (s->smallest_waiter == c->tenant && !budget_is_waiting(c->tenant))
        s->smallest_waiter = NULL;
}

static bool
is_within_budget(const struct conn *c)
{
    return c->stream.pending_bytes == 0 || budget_is_free(&c->worker->budget, c->tenant);
}

bool
conn_charge_preauth(struct conn *c, size_t size)
{
    uint8_t source[LOGIN_SOURCE_BYTES];
    if (c->admission == NULL || (size <= PREAUTH_FREE_BYTES && c->preauth_bytes == 0))
        return true;
    admission_copy_key(c->admission, source);
    return preauth_charge(&c->worker->shared->preauth, source, size, &c->preauth_bytes);
}

/* Returns the pending output plus the expected size of the pending replies. */
static size_t
coming_bytes(const struct conn *c)
{
    return conn_pending_output_bytes(c) + c->stream.expected_bytes;
}

/* Returns this connection's limit on pending request bytes. Unless the connection is
 * throttled or waits for its flow, the limit is at least 1, so that every client makes progress
 * when the budget is exhausted. */
static size_t
pending_end(const struct conn *c)
{
    if (c->throttled_until_ms != 0 || c->held_bytes >= CONN_TURN_BYTES)
        return 0;
    const struct thread_budget *budget = &c->worker->budget;
    uint64_t others = budget_request_load(budget, c->tenant) - c->budgeted_bytes;
    if (budget_must_yield(budget, c->tenant) || others > budget->pending_request_max)
        return 1;
    uint64_t left = budget->pending_request_max - others + 1;
    if (c->worker->flows.target_us != 0)
        left = min_u64(left, c->stream.pending_bytes + CONN_TURN_BYTES - c->held_bytes);
    return left < c->window_bytes ? left : c->window_bytes;
}

bool
conn_is_over_limit(struct conn *c)
{
    size_t max = conn_max_unsent_bytes(c) / 2 + 1;
    size_t uncharged = conn_unsent_bytes(c) - conn_charged_bytes(c);
    size_t waiting = conn_backlog_bytes(c);
    c->stream.expected_bytes_max = waiting < max ? max - waiting + uncharged : 0;
    if (budget_has_much_output(&c->worker->budget, c->tenant)) {
        size_t exempt = conn_unsent_bytes(c) - output_bytes_after_deliveries(&c->stream.out);
        c->stream.expected_bytes_max =
            min_u64(c->stream.expected_bytes_max, UNREAD_MAX_BYTES + exempt);
    }
    c->stream.pending_bytes_max = pending_end(c);
    return !stream_may_request(&c->stream);
}

bool
conn_is_drained(const struct conn *c)
{
    return !c->stream.is_busy && c->stream.large_reply_bytes == 0 &&
           c->stream.pending_requests <= LIMIT_PENDING_REQUESTS / DRAINED_FRACTION &&
           c->throttled_until_ms == 0 && c->held_bytes == 0 &&
           c->stream.pending_bytes <= c->window_bytes / DRAINED_FRACTION &&
           coming_bytes(c) <= conn_max_unsent_bytes(c) / 2 / DRAINED_FRACTION &&
           is_within_budget(c) &&
           !(budget_has_much_output(&c->worker->budget, c->tenant) && is_behind(c));
}

void
conn_count_bytes(struct conn *c, uint64_t read, uint64_t written)
{
    c->socket_read += read;
    c->socket_written += written;
    c->worker->counts.received_bytes_total += read;
    c->worker->counts.sent_bytes_total += written;
    if (c->queue == NULL)
        return;
    queue_cache_add_traffic(c->queue, written, read);
}

void
conn_account(struct conn *c)
{
    if (c->ssl != NULL)
        conn_count_bytes(c, BIO_number_read(SSL_get_rbio(c->ssl)) - c->socket_read,
                         BIO_number_written(SSL_get_wbio(c->ssl)) - c->socket_written);
}

void
conn_report_closed(struct conn *c)
{
    if (c->has_slot)
        atomic_fetch_sub(&c->queue->connections, 1);
    c->has_slot = false;
    while (!list_is_empty(&c->logins) && output_count_next(&c->stream.out) != NULL)
        ; /* Count the deliveries that were sent just before a write failed. */
    struct list_node *node;
    while ((node = list_pop_front(&c->logins)) != NULL)
        worker_send(c->worker, &CONTAINER_OF(node, struct login, in_conn)->account.rpc);
    if (!c->stream.has_sent_transaction)
        return;
    /* Tell the gateway that the connection has ended, so that the gateway takes over
     * the memory accounting for the connection's pending transactions. */
    struct signal *closed = mem_calloc(1, sizeof *closed);
    closed->rpc = (struct rpc_msg){.conn = c->stream.number, .kind = RPC_CLOSED};
    worker_send(c->worker, &closed->rpc);
    c->stream.has_sent_transaction = false;
}

static void
count_close(struct conn *c, enum ending ending)
{
    if (!c->is_counted)
        c->worker->counts.closes_total[ending - 1]++;
    c->is_counted = true;
}

/* Discards the backlog, which holds the RPC messages that are not encoded yet. They are
 * not sent before the close, because a client that is not reading would receive neither
 * them nor the close message that follows them. */
static void
forget_backlog(struct conn *c)
{
    for (struct mail *mail = c->backlog.rpcs.first, *next; mail != NULL; mail = next) {
        next = mail->next;
        deliver_discard(c->worker, CONTAINER_OF(mail, struct rpc_msg, mail));
    }
    c->backlog = (struct backlog){.output_bytes = 0};
}

/* Releases all memory accounting for the connection's input. */
static void
forget_input(struct conn *c)
{
    conn_release_input(c);
    conn_end_reservation(c);
    conn_leave_wait_list(c);
    conn_leave_flow(c);
    if (list_is_linked(&c->in_turn))
        waiters_remove(c->turn_group, &c->in_turn);
    c->stream.pending_bytes = 0;
    conn_account_pending(c);
    (void)!conn_charge_preauth(c, 0); /* Releasing memory cannot fail. */
}

static void
close_protocol(struct conn *c)
{
    if (c->stream.state == NULL)
        return;
    if (c->stream.unconfirmed > 0)
        log_limited(LOG_WARN, "client.unconfirmed", "conn=%llu address=%s messages=%u",
                    (unsigned long long)c->stream.number, c->stream.peer_address,
                    (unsigned)c->stream.unconfirmed);
    c->stream.protocol->close(&c->stream);
    c->stream.state = NULL;
}

static enum cutoff
cutoff_of(const struct stream *s, enum ending ending)
{
    static const enum cutoff by_ending[ENDING_NO_MEMORY + 1] = {
        [ENDING_MALFORMED] = CUTOFF_REFUSED, [ENDING_NOT_TEXT] = CUTOFF_REFUSED,
        [ENDING_REFUSED] = CUTOFF_REFUSED,   [ENDING_TOO_LONG] = CUTOFF_REFUSED,
        [ENDING_FAILED] = CUTOFF_MEMORY,     [ENDING_NO_MEMORY] = CUTOFF_MEMORY,
    };
    return s->cutoff != CUTOFF_NONE ? s->cutoff : s->is_revoked ? CUTOFF_ADMIN : by_ending[ending];
}

void
conn_discard_rest(struct conn *c, struct slice unparsed)
{
    /* A stopping connection has already skipped this input. */
    if (!c->is_stopping && conn_skip(c, unparsed))
        c->has_lost_publish = true;
    bytes_fini(&c->rest);
}

void
conn_finish(struct conn *c, enum ending ending)
{
    assert(c->state < CONN_FLUSH);
    conn_record_cutoff(c, cutoff_of(&c->stream, ending), c->stream.close_detail);
    if (ending == ENDING_NO_MEMORY)
        ending = ENDING_SILENT;
    if (c->is_cut_off)
        conn_begin_skipping(c);
    close_protocol(c);
    forget_backlog(c);
    forget_input(c);
    count_close(c, ending);
    conn_set_state(c, CONN_FLUSH);
    c->ends_ms = worker_now_ms(c->worker) + (c->stream.is_revoked ? REVOKED_MS : FLUSH_MS);
    if (!c->is_parsing)
        conn_discard_rest(c, slice_of(c->rest.data, c->rest.size));
    conn_mark_dirty(c);
    conn_want_read(c, true); /* Input is read and discarded. */
    conn_set_deadline(c);
}

static void
leave_lists(struct conn *c)
{
    struct worker *w = c->worker;
    if (list_is_linked(&c->in_ready))
        list_remove(&c->in_ready);
    if (list_is_linked(&c->in_dirty))
        list_remove(&c->in_dirty);
    if (list_is_linked(&c->in_drained))
        list_remove(&c->in_drained);
    if (list_is_linked(&c->in_copies))
        list_remove(&c->in_copies);
    if (list_is_linked(&c->in_leaderless))
        list_remove(&c->in_leaderless);
    list_remove(&c->in_conns);
    map_remove(&w->by_number, &c->in_map);
    list_push_back(&w->dead, &c->in_conns);
    timers_clear(&w->timers, &c->timer);
}

void
conn_drop(struct conn *c, const char *cause)
{
    if (c->state == CONN_DEAD)
        return;
    struct worker *w = c->worker;
    log_event(LOG_DEBUG, "client.closed", "conn=%llu state=%d cause=%s",
              (unsigned long long)c->stream.number, (int)c->state, log_quote(cause));
    count_close(c, ENDING_SILENT);
    conn_set_state(c, CONN_DEAD);
    close_protocol(c);
    conn_account(c);
    conn_report_discarded(c);
    SSL_free(c->ssl); /* One iteration can drop thousands of connections, so do not defer this. */
    c->ssl = NULL;
    conn_report_closed(c);
    (void)event_del(&c->read_event);
    (void)event_del(&c->write_event);
    c->wants_read = c->wants_write = false;
    leave_lists(c);
    forget_input(c);
    conn_leave_admission(c);
    conn_release_tenant_slot(c);
    registry_remove(c);
    slots_use_key(&c->worker->shared->slots, &c->used_key, KEY_NONE);
    admission_close(c->pool, c->fd);
    c->fd = -1;
    w->counts.open_clients--;
    forget_backlog(c);
    w->budget.pending_output_bytes -= c->output_bytes;
    c->tenant->output_bytes -= c->output_bytes;
    c->output_bytes = 0;
    w->budget.unsent_body_bytes -= c->unsent_body_bytes;
    c->unsent_body_bytes = 0;
}

void
conn_cut_off(struct conn *c, enum cutoff cutoff, const char *detail)
{
    conn_record_cutoff(c, cutoff, detail);
    conn_drop(c, cutoff_name(cutoff));
}
