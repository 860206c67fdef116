/* Chooses the next dead letter to forward. New ones come from a list of ids, so their cost does not
 * depend on how many were skipped before. All others come from a pass in id order. */
#include "broker/delivery/forward.h"

#include "base/mem.h"
#include "broker/client/temporary.h"
#include "broker/delivery/trim.h"
#include "broker/internal.h"
#include "broker/publish/successor.h"
#include "queue/message/ledger.h"

#include <string.h>

#define LISTED_MAX        4096
/* The pause for a full destination doubles up to this time. */
#define PAUSE_MAX_MS      256
/* Skipped dead letters are tried again after this time, plus RETRY_MESSAGE_MS for each. */
#define RETRY_MS          60000
#define RETRY_MESSAGE_MS  10
#define UNCOMMITTED_BYTES (4u << 20)

enum pass {
    PASS_NONE,
    PASS_BACKLOG, /* The pass has dead letters that were never tried, so the list waits for it. */
    PASS_RETRY,   /* The pass runs only while the list is empty. */
};

struct forwarder {
    struct bytes listed; /* The ids of new dead letters, oldest first. */
    size_t done_bytes;   /* The part of `listed` that the current step has finished. */
    enum pass pass;
    struct uuid seen;    /* The pass continues after this id. */
    bool has_read_error; /* If set, the rest of the pass omits paged-out messages. */
    uint64_t pause_ms;   /* The last pause, or 0 if a message has left since then. */
};

/* The search for one dead letter whose successor is admitted. */
struct attempt {
    struct broker *b;
    struct leader_queue *lq;
    struct uuid id;
    enum successor_verdict verdict;
    struct successor successor;
};

/* --- Scheduling --- */

static struct forwarder *
wake(struct broker *b, struct leader_queue *lq)
{
    if (lq->forwarder == NULL)
        lq->forwarder = mem_calloc(1, sizeof *lq->forwarder);
    if (lq->forwarder->pass != PASS_BACKLOG && lq->forwarder->listed.size == 0)
        timer_set_due(b, queue_timer(lq, TIMER_FORWARD));
    return lq->forwarder;
}

static void
retry_later(struct broker *b, struct leader_queue *lq)
{
    timer_advance(b, queue_timer(lq, TIMER_FORWARD_RETRY),
                  b->clock.time_ms + RETRY_MS + RETRY_MESSAGE_MS * lq->queue->counts.dead);
}

/* Replaces the list with a pass that includes all of its messages. */
static void
spill(struct broker *b, struct leader_queue *lq)
{
    struct forwarder *f = lq->forwarder;
    if (f->pass == PASS_RETRY) {
        lq->awaits_binding = true; /* The pass has not seen all skipped messages. */
        retry_later(b, lq);
    }
    for (size_t at = f->done_bytes; at < f->listed.size; at += UUID_SIZE) {
        struct uuid before;
        memcpy(&before, f->listed.data + at, UUID_SIZE);
        (void)scan_step_id(&before, true);
        if (f->pass != PASS_BACKLOG || uuid_compare(&before, &f->seen) < 0)
            f->seen = before;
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
    struct leader_queue *lq = leader_queue_of(m->queue);
    struct forwarder *f = wake(b, lq);
    if (f->pass != PASS_BACKLOG || uuid_compare(&m->id, &f->seen) <= 0)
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
    *f = (struct forwarder){.pass = PASS_BACKLOG};
}

void
forward_retry(struct broker *b, struct leader_queue *lq)
{
    struct forwarder *f = wake(b, lq);
    if (f->pass != PASS_NONE) {
        retry_later(b, lq);
        return;
    }
    lq->awaits_binding = false;
    f->pass = PASS_RETRY;
    f->seen = (struct uuid){{0}};
}

void
forward_drop(struct leader_queue *lq)
{
    if (lq->forwarder != NULL)
        bytes_fini(&lq->forwarder->listed);
    mem_free(lq->forwarder);
    lq->forwarder = NULL;
}

bool
forward_is_delay_queue(const struct queue *q)
{
    return trim_has_ttl(q) && q->counts.in_flight == 0 && ledger_removed(q, REMOVED_ACKED) == 0 &&
           queue_forwards(q);
}

bool
forward_is_running(const struct leader_queue *lq)
{
    return lq->forwarder != NULL && lq->forwarder->pause_ms < PAUSE_MAX_MS;
}

bool
forward_is_flowing(const struct queue *q)
{
    const struct leader_queue *lq = leader_queue_peek(q);
    return lq != NULL && forward_is_running(lq) &&
           !timer_is_set(queue_timer_peek(lq, TIMER_FORWARD_RETRY));
}

/* --- Steps --- */

static void
examine(struct attempt *a, const struct message *m)
{
    a->id = m->id;
    a->verdict = successor_admit(a->b, m, &a->successor);
    a->lq->awaits_binding |= a->verdict == SUCCESSOR_PAUSED;
    if (a->verdict == SUCCESSOR_UNROUTABLE || a->verdict == SUCCESSOR_PAUSED)
        retry_later(a->b, a->lq);
}

static void
search_list(struct attempt *a)
{
    struct forwarder *f = a->lq->forwarder;
    const struct queue *q = a->lq->queue;
    const struct message *m = queue_message(q, (const void *)(f->listed.data + f->done_bytes));
    if (m != NULL && m->state == MESSAGE_DEAD)
        examine(a, m);
    if (m == NULL && q->counts.paged_dead > 0)
        spill(a->b, a->lq);
    else if (a->verdict != SUCCESSOR_WAITS)
        f->done_bytes += UUID_SIZE;
}

/* A message is paged in only after its admission, so one that cannot leave causes no record. */
static enum scan_action
visit_cb(void *ctx, struct message *m)
{
    struct attempt *a = ctx;
    if (a->verdict == SUCCESSOR_ADMITTED || (!uuid_is_zero(&a->id) && !work_may_continue(a->b)))
        return SCAN_STOP;
    examine(a, m);
    return a->verdict == SUCCESSOR_ADMITTED ? SCAN_PAGE_IN
           : a->verdict == SUCCESSOR_WAITS  ? SCAN_STOP
                                            : SCAN_CONTINUE;
}

static void
search_pass(struct attempt *a)
{
    struct forwarder *f = a->lq->forwarder;
    const struct queue *q = a->lq->queue;
    struct scan_progress progress;
    const struct scan_range range = {
        .class = SCAN_FOR_TASK,
        .queue = q,
        .is_dead = true,
        .is_resident_only = q->counts.paged_dead == 0 || f->has_read_error,
        .after = &f->seen,
        .may_page_in = true,
        .need = MEMORY_DELETE,
    };
    enum status status = scan_range(a->b, &range, visit_cb, a, &progress);
    if (status == ST_IO) {
        f->has_read_error = true;
        retry_later(a->b, a->lq);
    } else if (status != ST_OK) {
        a->verdict = SUCCESSOR_WAITS;
    } else if (progress.is_end) {
        f->pass = PASS_NONE;
        f->has_read_error = false;
    } else {
        f->seen = progress.seen;
    }
}

/* Forwards at most one message. Returns false if forwarding must pause. */
static bool
forward_next(struct broker *b, struct leader_queue *lq)
{
    struct forwarder *f = lq->forwarder;
    struct attempt a = {.b = b, .lq = lq, .verdict = SUCCESSOR_NONE};
    work_charge(b, WORK_VISIT_STEPS);
    if (commit_window_is_full(b, &b->pager.in_window, UNCOMMITTED_BYTES))
        return false;
    if (f->pass != PASS_BACKLOG && f->done_bytes < f->listed.size)
        search_list(&a);
    else
        search_pass(&a);
    if (a.verdict != SUCCESSOR_ADMITTED)
        return a.verdict != SUCCESSOR_WAITS;
    /* A page-in can change the id of a topic message, or find that its body is corrupt. */
    struct message *m = queue_message(lq->queue, &a.id);
    if (m == NULL || m->state != MESSAGE_DEAD || m->is_damaged) {
        blob_put(a.successor.publish.body);
        retry_later(b, lq);
        return true;
    }
    b->pager.in_window.later_bytes += message_cost_bytes(m);
    successor_publish(b, m, &a.successor);
    f->pause_ms = 0;
    return true;
}

void
forward_step(struct broker *b, struct leader_queue *lq)
{
    struct forwarder *f = lq->forwarder;
    struct timer *timer = queue_timer(lq, TIMER_FORWARD);
    bool must_pause = false;
    while (f->pass != PASS_NONE || f->done_bytes < f->listed.size)
        if ((must_pause = !forward_next(b, lq)) || !work_may_continue(b))
            break;
    if (f->done_bytes > 0) {
        f->listed.size -= f->done_bytes;
        memmove(f->listed.data, f->listed.data + f->done_bytes, f->listed.size);
        f->done_bytes = 0;
    }
    if (must_pause) {
        f->pause_ms = clamp_u64(2 * f->pause_ms, 1, PAUSE_MAX_MS);
        timer_set(b, timer, b->clock.time_ms + f->pause_ms);
    } else if (f->pass != PASS_NONE || f->listed.size > 0) {
        timer_set_due(b, timer);
    } else {
        timer_cancel(b, timer);
        forward_drop(lq);
        if (!lq->awaits_binding)
            temporary_forwarded(lq);
    }
}
