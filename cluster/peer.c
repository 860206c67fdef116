/* Implements the state machine of an outbound peer, which peer.h shows.
 *
 * Invariants of struct peer:
 * - `link` is set only in DIALLING and UP.
 * - is_down_pending is true if an UP link was lost and down_cb has not reported that
 *   yet. The timer `verdict` is then running.
 * - `last` is the most recent address that led to an open link. */
#include "cluster/peer.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "cluster/lookup.h"

#include <assert.h>
#include <inttypes.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <string.h>

/* If a link was up for at least this long before it failed, the reconnect delay returns
 * to its minimum. */
#define STEADY_MS           1000
#define RESET_RETRIES       3
#define IMMEDIATE_PERIOD_MS 1000
#define PEER_HANDLES        2

enum peer_state {
    PEER_WAITING,
    PEER_RESOLVING,
    PEER_DIALLING,
    PEER_UP,
    PEER_GONE,
    PEER_STATES,
};

static const bool transitions[PEER_STATES][PEER_STATES] = {
    [PEER_WAITING] = {[PEER_WAITING] = true,
                      [PEER_RESOLVING] = true,
                      [PEER_DIALLING] = true,
                      [PEER_GONE] = true},
    [PEER_RESOLVING] = {[PEER_WAITING] = true, [PEER_DIALLING] = true, [PEER_GONE] = true},
    [PEER_DIALLING] =
        {[PEER_WAITING] = true, [PEER_DIALLING] = true, [PEER_UP] = true, [PEER_GONE] = true},
    [PEER_UP] = {[PEER_WAITING] = true, [PEER_GONE] = true},
};

struct peer {
    uv_timer_t retry;
    uv_timer_t verdict; /* Calls down_cb for a lost link when it fires. */
    struct lookup *lookup;
    struct peer_options o;
    /* The peer's address, parsed from the field `text`. Its port is "" if that text is
     * malformed. */
    struct address address;
    char text[ADDRESS_TEXT_MAX];
    enum peer_state state;
    int handles;
    struct peer_link *link;
    struct peer_link *probe;
    struct sockaddr_storage targets[LOOKUP_ADDRS_MAX];
    uint32_t target_count;
    uint32_t target_next;
    struct sockaddr_storage last;
    bool has_last;
    const char *lookup_error; /* The static message if the latest lookup has failed, or NULL. */
    bool is_down_pending;
    bool was_refused; /* The was_refused argument for the pending down_cb. */
    /* How many times on_verdict() has postponed the pending down_cb to wait for the
     * result of a redial. */
    uint8_t extra_polls;
    /* True while the send queue is full, so that the warning is logged once. */
    bool is_dropping;
    /* The number of immediate redials that remain after a lost link. One is used each
     * time the peer resets the new connection, as a dying process can do. */
    uint32_t reset_retries;
    /* The number of dials without a backoff that the current rate limit period still
     * allows. */
    uint32_t immediate_dials;
    uint64_t period_start_ms; /* The start of the rate limit period. */
    uint32_t wait_ms;
    uint64_t up_ms;
    uint64_t heard_ms; /* The time of the last data on an inbound link that has ended. */
    struct cluster_peer_info info;
};

static void
set_state(struct peer *p, enum peer_state state)
{
    assert(transitions[p->state][state]);
    p->state = state;
}

/* --- Backoff and reporting --- */

/* Counts an immediate dial against the rate limit. Returns false if the limit is
 * reached. */
static bool
try_immediate_dial(struct peer *p)
{
    uint64_t now_ms = uv_now(p->o.loop);
    if (now_ms - p->period_start_ms >= IMMEDIATE_PERIOD_MS) {
        p->period_start_ms = now_ms;
        p->immediate_dials = PEER_IMMEDIATE_DIALS;
    }
    if (p->immediate_dials == 0)
        return false;
    p->immediate_dials--;
    return true;
}

static void
report_down(struct peer *p)
{
    assert(p->is_down_pending);
    p->is_down_pending = false;
    p->o.callbacks->down_cb(p->o.ctx, p->info.id, p->was_refused);
}

/* Reports a lost link through down_cb, when the time to wait for the redial has run
 * out. The redial tests whether the peer's process is gone.
 *
 * If this process was suspended, the redial may have finished without its result having
 * been read. The report therefore waits for two more event loop iterations: the first
 * polls the socket, and the second delivers the result. */
static void
on_verdict(uv_timer_t *timer)
{
    struct peer *p = timer->data;
    if (p->state == PEER_DIALLING && !p->was_refused && p->extra_polls < 2) {
        p->extra_polls++;
        uv_timer_start(&p->verdict, on_verdict, 1, 0);
        return;
    }
    report_down(p);
}

/* Schedules down_cb to be called from the event loop within delay_ms. */
static void
schedule_down(struct peer *p, bool was_refused, uint64_t delay_ms)
{
    p->is_down_pending = true;
    p->was_refused = was_refused;
    p->extra_polls = 0;
    uv_timer_start(&p->verdict, on_verdict, delay_ms, 0);
}

static void on_retry(uv_timer_t *timer);

/* Schedules the next dial and doubles the backoff. */
static void
wait(struct peer *p)
{
    uint8_t noise = 0;
    /* If RAND_bytes() fails, the delay merely has no random jitter. */
    (void)RAND_bytes(&noise, 1);
    uint32_t spread = p->wait_ms / 4;
    uint64_t delay_ms = p->wait_ms - spread / 2 + spread * noise / 255;

    set_state(p, PEER_WAITING);
    uv_timer_start(&p->retry, on_retry, delay_ms, 0);
    p->wait_ms = p->wait_ms * 2 > PEER_WAIT_MAX_MS ? PEER_WAIT_MAX_MS : p->wait_ms * 2;
    if (p->is_down_pending)
        schedule_down(p, p->was_refused, 0);
}

/* Logs a failed attempt to reach the peer, and remembers it for cluster_peer(). */
static void
note_fault(struct peer *p, enum link_fault_kind kind, const char *cause)
{
    p->info.fault.kind = kind;
    snprintf(p->info.fault.text, sizeof p->info.fault.text, "%s", cause);
    log_limited(LOG_WARN, "peer.unreachable", "peer=%" PRIu64 " address=%s cause=%s", p->info.id,
                log_quote(p->text), log_quote(cause));
}

/* If the name does not resolve, the dial has used the last working address. Both errors matter,
 * because the peer may have moved or stopped. */
static void
note_failed_dial(struct peer *p, const struct link_end *end)
{
    char cause[sizeof p->info.fault.text];
    if (p->lookup_error != NULL) {
        snprintf(cause, sizeof cause, "%s; at the last working address: %s", p->lookup_error,
                 end->text);
        note_fault(p, LINK_FAULT_NAME, cause);
    } else if (end->fault != LINK_FAULT_NONE) {
        note_fault(p, end->fault, end->text);
    } else {
        note_fault(p, end->was_refused ? LINK_FAULT_REFUSED : LINK_FAULT_NETWORK, end->text);
    }
}

/* --- Dialling --- */

static const struct link_callbacks link_callbacks;
static const struct link_callbacks probe_callbacks;

static struct link_options
link_options(struct peer *p, bool is_probe)
{
    return (struct link_options){
        .loop = p->o.loop,
        .tls = p->o.tls,
        .refcount = p->o.refcount,
        .pulse = p->o.pulse,
        .hello = p->o.hello,
        .peer = p->info.id,
        .is_probe = is_probe,
        .callbacks = is_probe ? &probe_callbacks : &link_callbacks,
        .ctx = p,
    };
}

/* Dials the next usable address, or starts the backoff if none remains. */
static void
dial_targets(struct peer *p)
{
    struct link_options options = link_options(p, false);

    while (p->target_next < p->target_count) {
        struct link_end end;
        const struct sockaddr_storage *target = &p->targets[p->target_next++];
        if (link_dial(&options, target, &end, &p->link) == ST_OK) {
            set_state(p, PEER_DIALLING);
            return;
        }
        p->was_refused = p->was_refused || end.was_refused;
        note_failed_dial(p, &end);
    }
    wait(p);
}

static void
dial_one(struct peer *p, const struct sockaddr_storage *target)
{
    p->targets[0] = *target;
    p->target_count = 1;
    p->target_next = 0;
    dial_targets(p);
}

/* Dials the configured address, and resolves it first if it is a name. */
static void
dial(struct peer *p)
{
    struct sockaddr_storage target;

    uv_timer_stop(&p->retry);
    if (p->address.port[0] == '\0') {
        note_fault(p, LINK_FAULT_NAME, "invalid address: expected host:port");
        wait(p);
    } else if (address_numeric(&p->address, &target) == ST_OK) {
        dial_one(p, &target);
    } else if (lookup_start(p->lookup, &p->address) == ST_OK) {
        set_state(p, PEER_RESOLVING);
    } else {
        note_fault(p, LINK_FAULT_NAME, "cannot start the DNS lookup");
        wait(p);
    }
}

/* Dials the last working address immediately, or the configured address if none has
 * worked. */
static void
redial(struct peer *p)
{
    uv_timer_stop(&p->retry);
    if (p->has_last)
        dial_one(p, &p->last);
    else
        dial(p);
}

static void
on_found(void *ctx, const struct lookup_result *result)
{
    struct peer *p = ctx;
    if (p->state != PEER_RESOLVING)
        return;
    p->lookup_error = result->error;
    if (result->error != NULL)
        note_fault(p, LINK_FAULT_NAME, result->error);
    memcpy(p->targets, result->addrs, sizeof p->targets);
    p->target_count = result->count;
    p->target_next = 0;
    /* If the name cannot be resolved, fall back to the last working address. */
    if (p->target_count == 0 && p->has_last)
        p->targets[p->target_count++] = p->last;
    dial_targets(p);
}

static void
on_retry(uv_timer_t *timer)
{
    struct peer *p = timer->data;
    if (p->state == PEER_WAITING)
        dial(p);
}

/* --- Link callbacks --- */

static enum frame_refusal
on_hello(void *ctx, const struct frame_hello *hello)
{
    struct peer *p = ctx;
    if (hello->node != p->info.id)
        return FRAME_REFUSE_NAME;
    return p->o.callbacks->hello_cb(p->o.ctx, hello);
}

static void
on_open(void *ctx)
{
    struct peer *p = ctx;
    assert(p->target_next > 0);
    set_state(p, PEER_UP);
    p->last = p->targets[p->target_next - 1];
    p->has_last = true;
    p->up_ms = uv_now(p->o.loop);
    p->info.is_connected = true;
    p->info.fault.kind = LINK_FAULT_NONE;
    p->lookup_error = NULL;
    log_event(LOG_INFO, "peer.up", "peer=%" PRIu64 " address=%s", p->info.id, log_quote(p->text));
    if (p->is_down_pending) {
        uv_timer_stop(&p->verdict);
        report_down(p);
    }
    if (p->state == PEER_UP)
        p->o.callbacks->up_cb(p->o.ctx, p->info.id);
}

/* Leaves the UP state and schedules down_cb. */
static void
leave_up(struct peer *p, const char *cause)
{
    uint64_t was_up_ms = uv_now(p->o.loop) - p->up_ms;
    link_close(p->probe);
    p->probe = NULL;
    p->info.is_connected = false;
    p->is_dropping = false;
    if (was_up_ms >= STEADY_MS)
        p->wait_ms = PEER_WAIT_MIN_MS;
    p->reset_retries = RESET_RETRIES;
    schedule_down(p, false, PEER_VERDICT_MS);
    log_event(LOG_INFO, "peer.down", "peer=%" PRIu64 " cause=%s consequence=redial", p->info.id,
              log_quote(cause));
    set_state(p, PEER_WAITING);
}

static void
on_closed(void *ctx, const struct link_end *end)
{
    struct peer *p = ctx;
    p->link = NULL;
    p->info.refusal = (uint8_t)end->refusal;
    if (p->state == PEER_UP) {
        leave_up(p, end->text);
        if (try_immediate_dial(p))
            redial(p);
        else
            wait(p);
        return;
    }
    note_failed_dial(p, end);
    p->was_refused = p->was_refused || end->was_refused;
    if (p->is_down_pending && end->was_reset && p->reset_retries > 0) {
        /* A dying process may close its listener last, so it can still accept the dial
         * and then reset it. */
        p->reset_retries--;
        redial(p);
    } else {
        dial_targets(p);
    }
}

static const struct link_callbacks link_callbacks = {
    .hello_cb = on_hello,
    .open_cb = on_open,
    .closed_cb = on_closed,
};

/* Closes a link that is still up although the peer's port refuses connections, which
 * means that its process is gone. */
static void
declare_gone(struct peer *p)
{
    if (p->state != PEER_UP)
        return;
    link_close(p->link);
    p->link = NULL;
    leave_up(p, "the inbound link ended and the peer's port refuses connections");
    p->was_refused = true;
    wait(p);
}

static void
on_probe_closed(void *ctx, const struct link_end *end)
{
    struct peer *p = ctx;
    p->probe = NULL;
    if (end->was_refused)
        declare_gone(p);
}

static const struct link_callbacks probe_callbacks = {.closed_cb = on_probe_closed};

void
peer_lost_inbound(struct peer *p, uint64_t heard_ms)
{
    p->heard_ms = heard_ms;
    if (p->state == PEER_WAITING && try_immediate_dial(p)) {
        redial(p);
    } else if (p->state == PEER_UP && p->probe == NULL && try_immediate_dial(p)) {
        struct link_options options = link_options(p, true);
        struct link_end end;
        if (link_dial(&options, &p->last, &end, &p->probe) != ST_OK && end.was_refused)
            declare_gone(p);
    }
}

void
peer_heard(struct peer *p)
{
    if (p->state == PEER_WAITING && try_immediate_dial(p))
        dial(p);
}

/* --- Public functions --- */

static void
set_address(struct peer *p, const char *text)
{
    snprintf(p->text, sizeof p->text, "%s", text);
    p->has_last = false;
    p->info.fault.kind = LINK_FAULT_NONE;
    p->lookup_error = NULL;
    if (address_parse(text, &p->address) != ST_OK || p->address.host[0] == '\0')
        p->address = (struct address){0};
}

struct peer *
peer_new(const struct peer_options *options, const struct rlog_member *member)
{
    struct peer *p = mem_calloc(1, sizeof *p);
    p->o = *options;
    p->info.id = member->id;
    p->wait_ms = PEER_WAIT_MIN_MS;
    set_address(p, member->address);
    uv_timer_init(options->loop, &p->retry);
    uv_timer_init(options->loop, &p->verdict);
    p->retry.data = p->verdict.data = p;
    p->lookup = lookup_new(options->loop, options->refcount, on_found, p);
    for (p->handles = 0; p->handles < PEER_HANDLES; p->handles++)
        refcount_get(options->refcount);
    uv_timer_start(&p->retry, on_retry, 0, 0);
    return p;
}

static void
on_handle_closed(uv_handle_t *handle)
{
    struct peer *p = handle->data;
    struct refcount *refcount = p->o.refcount;
    if (--p->handles == 0)
        mem_free(p);
    refcount_put(refcount);
}

void
peer_close(struct peer *p)
{
    set_state(p, PEER_GONE);
    link_close(p->link);
    link_close(p->probe);
    p->link = p->probe = NULL;
    p->info.is_connected = false;
    lookup_free(p->lookup);
    uv_close((uv_handle_t *)&p->retry, on_handle_closed);
    uv_close((uv_handle_t *)&p->verdict, on_handle_closed);
}

void
peer_reconnect(struct peer *p, const char *cause)
{
    if (p->state != PEER_UP)
        return;
    link_close(p->link);
    p->link = NULL;
    leave_up(p, cause);
    wait(p);
}

/* Closes the link in any state, and dials in the next iteration. */
static void
dial_afresh(struct peer *p, const char *cause)
{
    link_close(p->link);
    p->link = NULL;
    if (p->state == PEER_UP) {
        leave_up(p, cause);
        schedule_down(p, false, 0);
    } else {
        set_state(p, PEER_WAITING);
    }
    uv_timer_start(&p->retry, on_retry, 0, 0);
}

void
peer_greet_again(struct peer *p, const char *cause)
{
    if (p->state == PEER_UP || p->state == PEER_DIALLING)
        dial_afresh(p, cause);
}

void
peer_set_address(struct peer *p, const char *address)
{
    if (strcmp(p->text, address) == 0)
        return;
    set_address(p, address);
    dial_afresh(p, "the peer's address changed");
}

uint64_t
peer_alive_ms(const struct peer *p)
{
    return max_u64(p->up_ms, p->heard_ms);
}

const struct cluster_peer_info *
peer_info(const struct peer *p)
{
    return &p->info;
}

void
peer_apply_hello(struct peer *p, const struct frame_hello *hello)
{
    p->info.version = hello->version;
    p->info.features = hello->features;
    p->info.refusal = FRAME_REFUSE_NONE;
    p->info.members_index = hello->members_index;
    p->info.history = hello->history;
    p->info.process = hello->process;
}

void
peer_send(struct peer *p, const struct rlog_frame *frame)
{
    if (p->state != PEER_UP)
        return;
    enum status status = link_send(p->link, frame);
    if (status == ST_AGAIN && !p->is_dropping)
        log_limited(LOG_WARN, "peer.slow",
                    "peer=%" PRIu64 " waiting_bytes=%zu consequence=dropping", p->info.id,
                    link_backlog(p->link));
    p->is_dropping = status == ST_AGAIN;
}

void
peer_flush(struct peer *p)
{
    if (p->state == PEER_UP)
        link_flush(p->link);
}
