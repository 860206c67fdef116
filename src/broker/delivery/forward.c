/* Chooses the next dead letter to forward. New ones come from a list of ids, so their cost does not
 * depend on how many were skipped before. All others come from a pass in id order.
 *
 * If a destination is full, the message's route gets a cursor of its own, which waits at that
 * message. All other cursors skip the messages of that route, until its cursor has reached the end. */
#include "broker/delivery/forward.h"

#include "base/mem.h"
#include "broker/core/internal.h"
#include "broker/core/lifetime.h"
#include "broker/core/notifications.h"
#include "broker/core/upcalls.h"
#include "broker/delivery/forwarded.h"
#include "broker/delivery/trim.h"
#include "broker/publish/successor.h"
#include "queue/message/ledger.h"
#include "queue/metadata.h"
#include "queue/topic/holding.h"
#include "queue/topic/topic.h"
#include "rpc/link_options.h"

#include <string.h>

#ifndef LISTED_MAX /* The model test lowers it. */
#define LISTED_MAX 4096
#endif
#define HELD_MAX          256 /* A further full route makes all new dead letters wait. */
/* The pause for a full destination doubles up to this time. */
#define PAUSE_MAX_MS      256
/* The pause for a read or a commit stays shorter, so that the forwarding still counts as running. A
 * cursor that has reached it is waiting for something. */
#define BUSY_MAX_MS       (PAUSE_MAX_MS / 2)
/* A pass that only skips pauses between its reads, so that other scans of the tenant get a slot. */
#define YIELD_MS          2
/* Skipped dead letters are tried again after this time, plus RETRY_MESSAGE_MS for each. */
#define RETRY_MS          60000
#define RETRY_MESSAGE_MS  10
/* Replaces RETRY_MS after a repair. A pass that is about to fail has ended by then. */
#define REPAIRED_MS       1000
#define UNCOMMITTED_BYTES (4u << 20)

enum pass {
    PASS_NONE,
    PASS_BACKLOG, /* The pass has dead letters that were never tried, so the list waits for it. */
    PASS_RETRY,   /* The pass runs only while the list is empty. */
};

struct forward_cursor {
    uint64_t route;      /* See successor.route. */
    struct uuid seen;    /* The pass continues after this id. */
    bool has_read_error; /* If set, the rest of the pass omits paged-out messages. */
    uint64_t pause_ms;   /* The last pause, or 0 after progress. */
    uint64_t due_ms;     /* The end of that pause. */
};

struct forwarder {
    struct bytes listed; /* The ids of new dead letters, oldest first. */
    size_t done_bytes;   /* The part of `listed` that the current step has finished. */
    enum pass pass;
    struct forward_cursor main;  /* For `listed` and `pass`. */
    struct forward_cursor *held; /* NULL, or an array of HELD_MAX. */
    unsigned held_count;
    unsigned turn;
};

/* The search for one dead letter whose successor is admitted. */
struct attempt {
    struct broker *b;
    struct leader_queue *lq;
    struct forward_cursor *cursor;
    struct uuid id;
    enum successor_verdict verdict;
    bool is_end;  /* True if the cursor has finished its pass. */
    bool is_busy; /* True if it waits for a read or a commit, and not for a destination. */
    struct successor successor;
};

/* --- Scheduling --- */

static struct forwarder *
wake(struct broker *b, struct leader_queue *lq)
{
    if (lq->forward.forwarder == NULL)
        lq->forward.forwarder = mem_calloc(1, sizeof *lq->forward.forwarder);
    if (lq->forward.forwarder->pass != PASS_BACKLOG && lq->forward.forwarder->listed.size == 0)
        timer_set_due(b, queue_timer(lq, TIMER_FORWARD));
    return lq->forward.forwarder;
}

static void
retry_after(struct broker *b, struct leader_queue *lq, uint64_t wait_ms)
{
    timer_advance(b, queue_timer(lq, TIMER_FORWARD_RETRY),
                  b->clock.time_ms + wait_ms + RETRY_MESSAGE_MS * lq->queue->counts.dead);
}

static void
retry_later(struct broker *b, struct leader_queue *lq)
{
    retry_after(b, lq, RETRY_MS);
}

/* Replaces the list with a pass that includes all of its messages. */
static void
spill(struct broker *b, struct leader_queue *lq)
{
    struct forwarder *f = lq->forward.forwarder;
    if (f->pass == PASS_RETRY) {
        lq->forward.awaits_binding = true; /* The pass has not seen all skipped messages. */
        retry_later(b, lq);
    }
    for (size_t at = f->done_bytes; at < f->listed.size; at += UUID_SIZE) {
        struct uuid before;
        memcpy(&before, f->listed.data + at, UUID_SIZE);
        (void)scan_step_id(&before, true);
        if (f->pass != PASS_BACKLOG || uuid_compare(&before, &f->main.seen) < 0)
            f->main.seen = before;
        f->pass = PASS_BACKLOG;
    }
    bytes_fini(&f->listed);
    f->done_bytes = 0;
}

void
forward_soon(struct broker *b, const struct message *m)
{
    if (!queue_forwards(m->queue))
        return;
    struct leader_queue *lq = leader_queue_use(m->queue);
    struct forwarder *f = wake(b, lq);
    if (f->pass != PASS_BACKLOG || uuid_compare(&m->id, &f->main.seen) <= 0)
        bytes_put(&f->listed, &m->id, UUID_SIZE);
    if (f->listed.size == (size_t)LISTED_MAX * UUID_SIZE)
        spill(b, lq);
}

void
forward_all(struct broker *b, struct leader_queue *lq)
{
    if (!queue_forwards(lq->queue))
        return;
    struct forwarder *f = wake(b, lq);
    bytes_fini(&f->listed);
    *f = (struct forwarder){.pass = PASS_BACKLOG, .held = f->held};
}

void
forward_retry(struct broker *b, struct leader_queue *lq)
{
    struct forwarder *f = wake(b, lq);
    if (f->pass != PASS_NONE) {
        retry_later(b, lq);
        return;
    }
    lq->forward.awaits_binding = false;
    f->pass = PASS_RETRY;
    f->main.seen = (struct uuid){{0}};
}

void
forward_after_repair(struct broker *b)
{
    SUBSET_FOREACH (q, b->state, SUBSET_BACKLOGS) {
        struct leader_queue *lq = leader_queue_peek(q);
        if (lq == NULL || q->counts.paged_dead == 0)
            continue;
        /* A pass that waits for a read can still time out before it reads again. A route that waits
         * for space needs no retry. */
        bool is_waiting = lq->forward.forwarder != NULL && lq->forward.forwarder->held_count == 0 &&
                          lq->forward.forwarder->main.pause_ms >= BUSY_MAX_MS;
        if (is_waiting || timer_is_set(queue_timer_peek(lq, TIMER_FORWARD_RETRY)))
            retry_after(b, lq, REPAIRED_MS);
    }
}

void
forward_queue_fini(struct leader_queue *lq)
{
    if (lq->forward.forwarder == NULL)
        return;
    bytes_fini(&lq->forward.forwarder->listed);
    mem_free(lq->forward.forwarder->held);
    mem_free(lq->forward.forwarder);
    lq->forward.forwarder = NULL;
}

bool
forward_has_lasting_head(const struct queue *q)
{
    if (q->earlier_ttl_until_ms == 0 || q->counts.messages == q->counts.dead)
        return false;
    const struct message *head = waiting_first(q);
    if (q->counts.with_ttl > 0 || q->counts.dead > 0)
        return head != NULL && message_ttl_end_ms(head) == UINT64_MAX;
    return queue_ttl_ms(q, backlog_first_received_ms(q)) == SETTING_NO_LIMIT;
}

bool
forward_is_delay_queue(const struct queue *q)
{
    return queue_has_ttl(q) && q->counts.in_flight == 0 && ledger_removed(q, REMOVED_ACKED) == 0 &&
           queue_forwards(q) && !forward_has_lasting_head(q);
}

/* Returns one of the held_count + 1 cursors, or NULL if it has nothing to do. */
static struct forward_cursor *
cursor_at(struct forwarder *f, unsigned i)
{
    if (i < f->held_count)
        return &f->held[i];
    return f->pass != PASS_NONE || f->done_bytes < f->listed.size ? &f->main : NULL;
}

bool
forward_is_running(const struct leader_queue *lq)
{
    for (unsigned i = 0; lq->forward.forwarder != NULL && i <= lq->forward.forwarder->held_count;
         i++) {
        const struct forward_cursor *c = cursor_at(lq->forward.forwarder, i);
        if (c != NULL && c->pause_ms < PAUSE_MAX_MS)
            return true;
    }
    return false;
}

void
forward_try_again(struct broker *b, struct leader_queue *lq)
{
    for (unsigned i = 0; lq->forward.forwarder != NULL && i <= lq->forward.forwarder->held_count;
         i++) {
        struct forward_cursor *c = cursor_at(lq->forward.forwarder, i);
        if (c != NULL) {
            c->pause_ms = c->due_ms = 0;
            timer_set_due(b, queue_timer(lq, TIMER_FORWARD));
        }
    }
}

bool
forward_is_flowing(const struct queue *q)
{
    const struct leader_queue *lq = leader_queue_peek(q);
    return lq != NULL && forward_is_running(lq) && lq->forward.forwarder->held_count == 0 &&
           !timer_is_set(queue_timer_peek(lq, TIMER_FORWARD_RETRY));
}

/* --- Steps --- */

static struct forward_cursor *
find_held(const struct forwarder *f, uint64_t route)
{
    for (unsigned i = 0; i < f->held_count; i++)
        if (f->held[i].route == route)
            return &f->held[i];
    return NULL;
}

static bool
is_held_cb(void *ctx, uint64_t route)
{
    const struct attempt *a = ctx;
    const struct forward_cursor *c = find_held(a->lq->forward.forwarder, route);
    return c != NULL && c != a->cursor;
}

/* Leaves the message to the cursor of its route. Returns false if a->cursor must wait for it. */
static bool
hold(struct attempt *a)
{
    struct forwarder *f = a->lq->forward.forwarder;
    struct forward_cursor *c = find_held(f, a->successor.route);
    struct uuid before = a->id;
    (void)scan_step_id(&before, true);
    if (c == NULL && f->held_count == HELD_MAX)
        return false;
    if (f->held == NULL)
        f->held = mem_calloc(HELD_MAX, sizeof *f->held);
    if (c == NULL) {
        c = &f->held[f->held_count++];
        *c = (struct forward_cursor){a->successor.route, .seen = before};
    }
    if (c != a->cursor && uuid_compare(&before, &c->seen) < 0)
        c->seen = before;
    return c != a->cursor;
}

static bool
must_wait(const struct attempt *a)
{
    return a->verdict == SUCCESSOR_WAITS || a->verdict == SUCCESSOR_FULL;
}

/* Counts a failed message that stays in its queue for the next notification, unless an earlier
 * attempt has done that. */
static void
count_unforwarded(const struct attempt *a, const struct message *m)
{
    const struct forwarder *f = a->lq->forward.forwarder;
    bool is_new = f->pass == PASS_BACKLOG ? m->dead_ms > a->lq->queue->notified.dead_ms
                                          : f->done_bytes < f->listed.size;
    if (a->cursor != &f->main || !is_new || (FORWARDED_FAILURES >> m->dead_reason & 1) == 0)
        return;
    a->lq->forward.unreported++;
    notifications_schedule(a->b, a->lq);
}

static bool
leaves(const struct attempt *a)
{
    return a->verdict == SUCCESSOR_ADMITTED || a->verdict == SUCCESSOR_DROPPED;
}

static void
examine(struct attempt *a, const struct message *m)
{
    a->id = m->id;
    a->verdict = successor_admit(a->b, m, is_held_cb, a, &a->successor);
    if (a->verdict == SUCCESSOR_UNROUTABLE ||
        (a->verdict == SUCCESSOR_FULL && a->successor.is_unattended))
        count_unforwarded(a, m);
    if (a->verdict == SUCCESSOR_FULL && hold(a))
        a->verdict = SUCCESSOR_NONE;
    a->lq->forward.awaits_binding |= a->verdict == SUCCESSOR_PAUSED;
    if (a->verdict == SUCCESSOR_UNROUTABLE || a->verdict == SUCCESSOR_PAUSED)
        retry_later(a->b, a->lq);
}

static void
search_list(struct attempt *a)
{
    struct forwarder *f = a->lq->forward.forwarder;
    const struct queue *q = a->lq->queue;
    const struct message *m = queue_message(q, (const void *)(f->listed.data + f->done_bytes));
    if (m != NULL && m->state == MESSAGE_DEAD)
        examine(a, m);
    if (m == NULL && q->counts.paged_dead > 0)
        spill(a->b, a->lq);
    else if (!must_wait(a))
        f->done_bytes += UUID_SIZE;
}

/* A message is paged in only after its admission, so one that cannot leave causes no record. */
static enum scan_action
visit_cb(void *ctx, struct message *m)
{
    struct attempt *a = ctx;
    if (leaves(a) ||
        (!uuid_is_zero(&a->id) && uuid_compare(&a->id, &m->id) != 0 && !work_may_continue(a->b)))
        return SCAN_STOP;
    examine(a, m);
    return leaves(a) ? SCAN_PAGE_IN : must_wait(a) ? SCAN_STOP : SCAN_CONTINUE;
}

static void
search_pass(struct attempt *a)
{
    struct forward_cursor *c = a->cursor;
    const struct queue *q = a->lq->queue;
    struct scan_progress progress;
    const struct scan_range range = {
        .class = SCAN_FOR_TASK,
        .queue = q,
        .is_dead = true,
        .is_resident_only = q->counts.paged_dead == 0 || c->has_read_error,
        .after = &c->seen,
        .may_page_in = true,
        .need = MEMORY_DELETE,
    };
    enum status status = scan_range(a->b, &range, visit_cb, a, &progress);
    if (status == ST_IO) {
        c->has_read_error = true;
        retry_later(a->b, a->lq);
    } else if (status != ST_OK) {
        a->verdict = SUCCESSOR_WAITS;
        a->is_busy = status == ST_AGAIN;
    } else if (!progress.is_end) {
        c->seen = progress.seen;
        if (!range.is_resident_only && !leaves(a))
            c->due_ms = a->b->clock.time_ms + YIELD_MS;
    } else {
        a->is_end = true;
    }
}

/* Polls for space. A poll may read from the disk, so the routes then share one rate. */
static void
back_off(struct attempt *a)
{
    bool is_shared = a->verdict == SUCCESSOR_FULL && a->lq->queue->counts.paged_dead > 0;
    uint64_t max_ms =
        PAUSE_MAX_MS * (is_shared ? max_u64(a->lq->forward.forwarder->held_count, 1) : 1);
    /* A route that is already stuck must not count as running during the reads of its polls. */
    if (a->is_busy && a->cursor->pause_ms <= BUSY_MAX_MS)
        max_ms = BUSY_MAX_MS;
    a->cursor->pause_ms = clamp_u64(2 * a->cursor->pause_ms, 1, max_ms);
    a->cursor->due_ms = a->b->clock.time_ms + a->cursor->pause_ms;
}

static void
drop_unroutable(struct broker *b, struct message *m)
{
    struct leader_queue *from = leader_queue_use(m->queue);
    const struct record_message fields = {.id = m->id, .removal = REMOVED_UNROUTABLE};
    struct queue *exchange = holding_exchange_of(b->state, m->queue);
    if (exchange != NULL)
        exchange->totals.unroutable++;
    work_charge(b, WORK_DECISION_STEPS);
    if (unroutable_keep_successor(b, m))
        return;
    batch_begin(b, false);
    message_remove(b->state, m, REMOVED_UNROUTABLE);
    batch_add_message(b, from, RECORD_DLQ_DELETE, &fields);
}

static void
pass_on(struct attempt *a)
{
    /* A page-in can change the id of a topic message, or find that its body is corrupt. */
    struct message *m = queue_message(a->lq->queue, &a->id);
    bool is_admitted = a->verdict == SUCCESSOR_ADMITTED;
    if (m == NULL || m->state != MESSAGE_DEAD || m->is_damaged) {
        blob_put(is_admitted ? a->successor.publish.body : NULL);
        retry_later(a->b, a->lq);
        return;
    }
    a->b->pager.in_window.later_bytes += message_cost_bytes(m);
    if (is_admitted)
        successor_publish(a->b, m, &a->successor);
    else
        drop_unroutable(a->b, m);
    a->cursor->pause_ms = 0;
}

/* Forwards or deletes at most one message. */
static void
forward_next(struct broker *b, struct leader_queue *lq, struct forward_cursor *c)
{
    struct forwarder *f = lq->forward.forwarder;
    struct attempt a = {.b = b, .lq = lq, .cursor = c, .verdict = SUCCESSOR_NONE};
    work_charge(b, WORK_VISIT_STEPS + f->held_count);
    a.is_busy = commit_window_is_full(b, &b->pager.in_window, UNCOMMITTED_BYTES);
    if (a.is_busy)
        a.verdict = SUCCESSOR_WAITS;
    else if (c == &f->main && f->pass != PASS_BACKLOG && f->done_bytes < f->listed.size)
        search_list(&a);
    else
        search_pass(&a);
    if (a.is_end && c == &f->main) {
        f->pass = PASS_NONE;
        c->has_read_error = false;
    }
    if (leaves(&a))
        pass_on(&a);
    else if (must_wait(&a))
        back_off(&a);
    else if (c == &f->main && f->pass == PASS_BACKLOG)
        c->pause_ms = 0; /* The waits for the reads of a pass must not add up to a long pause. */
    if (a.is_end && c != &f->main)
        *c = f->held[--f->held_count];
}

/* Returns the next cursor that is due, or else the one that is due first, or NULL if all are done. */
static struct forward_cursor *
next_cursor(struct forwarder *f, uint64_t now_ms)
{
    struct forward_cursor *first = NULL;
    for (unsigned i = 0; i <= f->held_count; i++) {
        f->turn = (f->turn + 1) % (f->held_count + 1);
        struct forward_cursor *c = cursor_at(f, f->turn);
        if (c != NULL && c->due_ms <= now_ms)
            return c;
        if (c != NULL && (first == NULL || c->due_ms < first->due_ms))
            first = c;
    }
    return first;
}

/* Lets a queue whose lifetime has ended know that it has no further dead letter to forward. */
static void
note_forwarded(struct leader_queue *lq)
{
    if (lq->lifetime != NULL && lq->lifetime->ended_ms != 0)
        lq->lifetime->is_forwarded |= !trim_is_behind(lq, lq->lifetime->ended_ms);
}

void
forward_step(struct broker *b, struct leader_queue *lq)
{
    struct forwarder *f = lq->forward.forwarder;
    struct timer *timer = queue_timer(lq, TIMER_FORWARD);
    struct forward_cursor *c;
    bool may_continue = true;
    while ((c = next_cursor(f, b->clock.time_ms)) != NULL && c->due_ms <= b->clock.time_ms &&
           may_continue) {
        forward_next(b, lq, c);
        may_continue = work_may_continue(b);
    }
    f->turn += f->held_count; /* c has not had its turn. */
    if (f->done_bytes > 0) {
        f->listed.size -= f->done_bytes;
        memmove(f->listed.data, f->listed.data + f->done_bytes, f->listed.size);
        f->done_bytes = 0;
    }
    if (c != NULL && c->due_ms > b->clock.time_ms) {
        timer_set(b, timer, c->due_ms);
    } else if (c != NULL) {
        timer_set_due(b, timer);
    } else {
        timer_cancel(b, timer);
        forward_queue_fini(lq);
        if (!lq->forward.awaits_binding)
            note_forwarded(lq);
    }
}

/* A pass or a waiting route could use up the turn of every request, so they are left to the timer. */
void
forward_now(struct broker *b, struct leader_queue *lq)
{
    const struct forwarder *f = lq->forward.forwarder;
    if (f != NULL && f->pass == PASS_NONE && f->held_count == 0 && !queue_is_frozen(lq->queue) &&
        work_may_continue(b))
        forward_step(b, lq);
}

bool
forward_queue_is_idle(const struct leader_queue *lq)
{
    return lq->forward.forwarder == NULL;
}
