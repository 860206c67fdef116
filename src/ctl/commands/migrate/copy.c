/* The loop works in passes. A pass counts all queues on both sides, and then gives each queue that can
 * be copied one turn. A turn takes no more messages than the target has space for, so a full queue
 * does not hold up the others. That space is an estimate. The messages that do not fit after all are
 * parked: they stay unacknowledged, and their queue's next turns only try to store them.
 *
 * Invariants:
 *
 *   C1 The source acknowledges a message only after the target has stored it durably.
 *   C2 Every received message is sent to the target, unless the source disconnects or the user
 *      interrupts a wait. A clean stop therefore repeats nothing. */
#include "ctl/commands/migrate/copy.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"
#include "base/text/printable.h"
#include "base/topic_name.h"
#include "ctl/cli/interrupt.h"
#include "ctl/cli/progress.h"
#include "ctl/commands/migrate/cluster_side.h"
#include "ctl/commands/migrate/report.h"

#include <poll.h>
#include <string.h>

#define IDLE_SECS     600
#define PAUSE_MS      250
#define LIST_EVERY_MS 10000
#define NOTE_AFTER_MS 2000 /* A wait is reported after this time, and then once a minute. */
#define NOTE_EVERY_MS 60000
#define GRACE_MS      5000  /* How long a batch may still wait after a signal. */
#define SETTLING_MS   2000  /* How long the source's counts may include acknowledged messages. */
#define CONNECT_MS    20000 /* How long one try to reconnect lasts. */
#define RECOVERY_MS   5000
#define TRIES_MAX     3
#define PARKED_BYTES  (32u << 20) /* From this total on, the loop waits instead of parking. */
#define FINAL_PASSES  3 /* Without --follow, the passes that take what arrives during the copy. */
#define SMALL_BYTES   (512u << 10) /* A smaller batch also takes the messages of the next queue. */

struct copy {
    const struct options *o;
    struct copy_plan plan;
    struct migrate_queues all;
    struct migrate_queues chosen; /* Borrows from `all`. */
    struct migrate_batch batch;
    struct progress progress;
    struct bytes label; /* The text of progress.what. */
    uint64_t listed_ms; /* 0 if the next pass must list the queues. */
    uint64_t moved_ms;  /* When the source last acknowledged a message. */
    uint64_t busy_ms;   /* When the source last had a message that can still move. */
    uint64_t note_ms;   /* When the current wait must be reported, or 0. */
    unsigned tries;     /* The reconnections since the last progress. */
    unsigned returns;   /* Those that have used up a delivery of refused or parked messages. */
    uint64_t numbered;  /* The number of the last item. */
    unsigned final_passes;
    unsigned empty_passes;
    bool is_last;      /* True once the last pass has ended. */
    bool is_abandoned; /* True if a signal has ended a wait, so that nothing more is sent. */
};

/* --- Waiting --- */

static enum ctl_exit
pause_briefly(struct copy *c)
{
    (void)poll(NULL, 0, PAUSE_MS);
    return c->plan.source->keep_alive_cb(c->plan.source, &c->batch);
}

/* Reports a wait if its timer *note_ms is due. Starts the timer if it is 0. */
static void
note_wait(struct copy *c, uint64_t *note_ms, const char *what)
{
    const uint64_t now_ms = now_monotonic_ms();
    *note_ms = *note_ms ?: now_ms + NOTE_AFTER_MS;
    if (now_ms >= *note_ms) {
        ctl_progress_end(&c->progress);
        ctl_note(c->o, "waiting for %s", what);
        *note_ms = now_ms + NOTE_EVERY_MS;
    }
}

static enum ctl_exit
wait_for(struct copy *c, const char *what)
{
    note_wait(c, &c->note_ms, what);
    return pause_briefly(c);
}

/* --- Counting --- */

static bool
is_named(const struct migrate_queue *q)
{
    return q->is_named;
}

static bool
is_any(const struct migrate_queue *)
{
    return true;
}

static enum ctl_exit
list(struct copy *c)
{
    const struct options *o = c->o;
    const enum ctl_exit code = c->plan.source->list_cb(c->plan.source, &c->all);
    for (size_t i = 0; code == CTL_DONE && i < o->queue_count; i++) {
        const size_t count = c->all.count;
        migrate_queues_get(&c->all, o->queues[i])->is_named = true;
        if (c->all.count > count)
            return ctl_fail(o, CTL_NOT_FOUND, "the source has no queue '%s'", o->queues[i]);
    }
    mem_free(c->chosen.items);
    c->chosen = migrate_queues_select(&c->all, o->queue_count > 0 ? is_named : is_any);
    c->listed_ms = code == CTL_DONE ? now_monotonic_ms() : 0;
    return code;
}

static bool
needs_target(const struct migrate_queue *q)
{
    return (q->rule == RULE_COPY || q->rule == RULE_CONSUMED) &&
           (q->ready + q->pending > 0 || q->is_named);
}

static bool
is_copied(const struct migrate_queue *q)
{
    return q->rule == RULE_COPY;
}

/* Updates the counts and rules. Returns CTL_NO_LEADER silently if a side is unavailable. */
static enum ctl_exit
count_once(struct copy *c)
{
    struct migrate_source *source = c->plan.source;
    const bool is_due = c->listed_ms == 0 || now_monotonic_ms() >= c->listed_ms + LIST_EVERY_MS;
    enum ctl_exit code = is_due ? list(c) : CTL_DONE;
    for (size_t i = 0; i < c->chosen.count; i++) {
        struct migrate_queue *q = c->chosen.items[i];
        q->rule = q->rule == RULE_DELAY ? RULE_COPY : q->rule;
        q->is_missing = false;
        q->capacity = 0;
    }
    if (code == CTL_DONE)
        code = source->count_cb(source, &c->chosen);
    if (code == CTL_DONE && c->is_last && source->verify_cb != NULL)
        code = source->verify_cb(source, &c->chosen);
    if (code == CTL_DONE && c->plan.is_leaving)
        code = cluster_side_count(c->o, c->plan.broker, &c->chosen);
    struct migrate_queues needed = migrate_queues_select(
        &c->chosen, is_due && !source->has_exact_counts ? is_copied : needs_target);
    for (size_t i = 0; i < needed.count; i++)
        needed.items[i]->capacity = UINT64_MAX;
    if (code == CTL_DONE)
        code = c->plan.target->check_cb(c->plan.target, &needed);
    for (size_t i = 0; i < needed.count; i++) {
        struct migrate_queue *q = needed.items[i];
        if (q->rule == RULE_COPY && migrate_queue_may_delay(q) &&
            (q->has_ttl || q->has_expiring_message))
            q->rule = RULE_DELAY;
    }
    mem_free(needed.items);
    return code;
}

static enum ctl_exit
count(struct copy *c)
{
    enum ctl_exit code;
    while ((code = count_once(c)) == CTL_NO_LEADER) {
        if (interrupt_is_pending())
            return ctl_fail(c->o, code, "cannot count the remaining messages: %s",
                            c->o->state->silenced);
        char what[sizeof c->o->state->silenced + 16];
        (void)snprintf(what, sizeof what, "a reply: %s", c->o->state->silenced);
        if ((code = wait_for(c, what)) != CTL_DONE)
            break;
    }
    return code;
}

/* --- Moving --- */

static bool
has_unsent(const struct migrate_batch *batch)
{
    for (size_t i = 0; i < batch->count; i++)
        if (batch->items[i].outcome == ITEM_UNSENT)
            return true;
    return false;
}

/* Adds the outcomes of a batch to the counts of its queues, and empties it. */
static void
tally(const struct copy *c, struct migrate_batch *batch)
{
    for (const struct migrate_item *i = batch->items; i < batch->items + batch->count; i++) {
        i->queue->moved += i->outcome == ITEM_STORED;
        i->queue->redelivered += i->outcome == ITEM_STORED && i->is_redelivered;
        i->queue->unsent += i->outcome == ITEM_UNSENT && c->is_abandoned;
        i->queue->refused += i->outcome == ITEM_REFUSED;
    }
    migrate_batch_clear(batch);
}

static size_t
parked_bytes(const struct copy *c)
{
    size_t sum = 0;
    for (size_t i = 0; i < c->chosen.count; i++)
        if (c->chosen.items[i]->parked != NULL)
            sum += sizeof(struct migrate_batch) + c->chosen.items[i]->parked->data.size;
    return sum;
}

/* Parks item i of the batch if it is unsent. The source's prefetch leaves space for it. */
static void
park(struct migrate_batch *batch, size_t i)
{
    struct migrate_queue *q = batch->items[i].queue;
    if (batch->items[i].outcome != ITEM_UNSENT)
        return;
    q->parked = q->parked ?: mem_calloc(1, sizeof *q->parked);
    const struct moved_message m = migrate_batch_message(batch, i);
    struct migrate_item *item = migrate_batch_add(q->parked, q, &m);
    const size_t offset = item->offset;
    *item = batch->items[i];
    item->offset = offset;
    batch->items[i].outcome = ITEM_PARKED;
    q->unsent++;
}

static void
free_parked(struct migrate_batch *parked)
{
    if (parked != NULL)
        bytes_fini(&parked->data);
    mem_free(parked);
}

/* Forgets the messages that the source gets back with the end of its connection. */
static void
forget_held(struct copy *c)
{
    bool has_held = false;
    for (size_t i = 0; i < c->chosen.count; i++) {
        struct migrate_queue *q = c->chosen.items[i];
        has_held |= q->refused + q->unsent > 0;
        free_parked(q->parked);
        q->parked = NULL;
        q->unsent = 0;
        q->refused = c->plan.source->has_exact_counts ? 0 : q->refused;
    }
    c->returns += has_held;
}

/* Tries to store the batch until each item is stored, refused or parked. */
static enum ctl_exit
store(struct copy *c, struct migrate_batch *batch)
{
    const uint64_t park_ms = now_monotonic_ms() + NOTE_AFTER_MS;
    uint64_t until_ms = UINT64_MAX;
    enum ctl_exit code = CTL_DONE;
    while (code == CTL_DONE && !c->is_abandoned && has_unsent(batch)) {
        batch->full = NULL;
        code = c->plan.target->send_cb(c->plan.target, batch);
        if (code != CTL_DONE || !has_unsent(batch))
            break;
        if (interrupt_is_pending())
            until_ms = min_u64(until_ms, now_monotonic_ms() + GRACE_MS);
        c->is_abandoned = now_monotonic_ms() >= until_ms;
        if (now_monotonic_ms() >= park_ms && parked_bytes(c) < PARKED_BYTES)
            for (size_t i = 0; i < batch->count; i++)
                if (batch->items[i].queue == batch->full)
                    park(batch, i);
        code = wait_for(c, batch->waits_for);
    }
    return code;
}

/* Acknowledges a batch for which the target has returned `code`, and empties it. */
static enum ctl_exit
settle(struct copy *c, struct migrate_batch *batch, enum ctl_exit code)
{
    /* After a failure of the target, its stored messages must still be acknowledged. */
    if (code != CTL_UNREACHABLE) {
        const enum ctl_exit settled = c->plan.source->settle_cb(c->plan.source, batch);
        code = code ?: settled;
    }
    tally(c, batch);
    return code;
}

/* Stores and acknowledges the batch. */
static enum ctl_exit
flush(struct copy *c)
{
    struct migrate_batch *batch = &c->batch;
    if (batch->count == 0)
        return CTL_DONE;
    for (size_t i = 0; i < batch->count; i++) {
        batch->items[i].number = ++c->numbered;
        if (batch->items[i].queue->parked != NULL) /* No message may pass a parked one. */
            park(batch, i);
    }
    const enum ctl_exit code = settle(c, batch, store(c, batch));
    if (code != CTL_DONE)
        return code;
    c->moved_ms = c->busy_ms = now_monotonic_ms();
    c->note_ms = 0;
    c->tries = 0;
    return CTL_DONE;
}

/* Tries once to store the parked messages of q. */
static enum ctl_exit
retry_parked(struct copy *c, struct migrate_queue *q)
{
    struct migrate_batch *batch = q->parked;
    enum ctl_exit code = c->plan.target->send_cb(c->plan.target, batch);
    q->parked = NULL;
    q->unsent = 0;
    for (size_t i = 0; i < batch->count; i++)
        park(batch, i);
    if (q->unsent < batch->count)
        c->moved_ms = now_monotonic_ms();
    if (q->parked != NULL)
        memcpy(q->parked->waits_for, batch->waits_for, sizeof batch->waits_for);
    code = settle(c, batch, code);
    free_parked(batch);
    return code;
}

static void
show_progress(struct copy *c, const struct migrate_queue *q, uint64_t total)
{
    bytes_clear(&c->label);
    printable_put_inline(&c->label, slice_from_text(q->name));
    bytes_put_u8(&c->label, 0);
    c->progress.what = (const char *)c->label.data;
    ctl_progress_update(&c->progress, q->moved, max_u64(total, q->moved));
}

static bool
is_stopping(const struct copy *c, const struct migrate_queue *q)
{
    return interrupt_is_pending() || q->refused >= MIGRATE_UNACKED_MAX || q->parked != NULL ||
           c->is_abandoned;
}

/* Moves about `wanted` messages of q. The last ones may stay in the batch. */
static enum ctl_exit
take_turn(struct copy *c, struct migrate_queue *q, uint64_t wanted, uint64_t *ret_taken)
{
    struct migrate_batch *batch = &c->batch;
    const uint64_t total = q->moved + q->ready;
    enum ctl_exit code = CTL_DONE;
    *ret_taken = 0;
    if (batch->count + min_u64(wanted, q->ready) > MIGRATE_BATCH_MESSAGES)
        code = flush(c);
    for (bool has_more = true; code == CTL_DONE && has_more && !c->is_abandoned;) {
        const size_t before = batch->count;
        const uint64_t left = is_stopping(c, q) ? 0 : excess_u64(wanted, *ret_taken);
        code = c->plan.source->receive_cb(c->plan.source, q, left, batch, &has_more);
        *ret_taken += batch->count - before;
        if (code == CTL_DONE &&
            (has_more || batch->count >= MIGRATE_BATCH_MESSAGES || batch->data.size >= SMALL_BYTES))
            code = flush(c);
        show_progress(c, q, total);
    }
    return code;
}

/* What a pass has found. */
struct pass {
    uint64_t taken;
    bool is_behind;  /* True if a turn has ended with counted messages left. */
    bool has_later;  /* True if the source has messages that can move now or later. */
    bool is_blocked; /* True if the target of a queue is full or missing. */
};

/* Each queue has its own timer, so that the progress of the others does not hide its wait. */
static void
note_blocked(struct copy *c, struct migrate_queue *q, struct pass *pass)
{
    char what[FOREIGN_TEXT_BYTES + 64];
    (void)snprintf(what, sizeof what, "the queue '%s', which is %s at the target", q->name,
                   q->is_missing ? "missing" : "full");
    note_wait(c, &q->note_ms, q->parked != NULL ? q->parked->waits_for : what);
    pass->is_blocked = true;
}

static enum ctl_exit
visit(struct copy *c, struct migrate_queue *q, struct pass *pass)
{
    const bool has_exact_count = c->plan.source->has_exact_counts;
    if (q->parked != NULL && !c->is_abandoned) {
        const uint64_t before = q->unsent;
        const enum ctl_exit code = retry_parked(c, q);
        pass->taken += before - q->unsent;
        pass->has_later = pass->is_behind = true;
        if (q->parked != NULL)
            note_blocked(c, q, pass);
        return code;
    }
    if (q->rule == RULE_TEMPORARY || q->rule == RULE_STREAM || is_stopping(c, q))
        return CTL_DONE;
    pass->has_later |= q->pending > 0 || (q->ready > 0 && q->rule != RULE_COPY);
    if (q->rule != RULE_COPY)
        return CTL_DONE;
    if (q->ready > 0 && (q->is_missing ? c->o->is_follow : q->capacity == 0))
        note_blocked(c, q, pass);
    else if (q->ready == 0)
        q->note_ms = 0;
    const uint64_t limit = q->is_missing ? 0 : min_u64(q->capacity, MIGRATE_TURN_MESSAGES);
    const uint64_t wanted = has_exact_count ? min_u64(limit, q->ready) : limit;
    uint64_t taken = 0;
    const enum ctl_exit code = wanted > 0 ? take_turn(c, q, wanted, &taken) : CTL_DONE;
    /* SQS counts the rest of a refused message's FIFO group as ready, but never delivers it. */
    const bool is_behind_refused = !has_exact_count && q->refused > 0 && wanted > 0 && taken == 0 &&
                                   name_is_fifo(slice_from_text(q->name));
    pass->has_later |= q->ready > 0 && !is_behind_refused;
    pass->taken += taken;
    pass->is_behind |= taken > 0 && (has_exact_count ? taken < q->ready : taken >= wanted);
    return code;
}

/* Returns true if the copy should end after this pass. */
static bool
is_finished(struct copy *c, const struct pass *pass)
{
    const uint64_t now_ms = now_monotonic_ms();
    const uint64_t idle_ms = 1000 * (c->o->given[OPTION_IDLE] ? c->o->idle_secs : IDLE_SECS);
    if (pass->has_later || pass->taken > 0)
        c->busy_ms = now_ms;
    /* A dead letter can move between two queues that one pass counts at different times. */
    c->empty_passes = pass->has_later || pass->taken > 0 ? 0 : c->empty_passes + 1;
    if (c->empty_passes > 0)
        c->tries = 0;
    if (c->o->is_follow)
        return c->empty_passes >= 2 && now_ms >= c->busy_ms + idle_ms;
    if (pass->is_behind || pass->is_blocked || parked_bytes(c) > 0)
        return false;
    if (pass->taken > 0)
        return ++c->final_passes > FINAL_PASSES;
    return c->empty_passes >= 2 || (pass->has_later && now_ms >= c->moved_ms + SETTLING_MS);
}

/* Runs a pass on the current counts, and counts again. */
static enum ctl_exit
run_pass(struct copy *c)
{
    struct pass pass = {};
    enum ctl_exit code = CTL_DONE;
    for (size_t i = 0; code == CTL_DONE && i < c->chosen.count; i++)
        code = visit(c, c->chosen.items[i], &pass);
    if (code == CTL_DONE)
        code = flush(c);
    if (code != CTL_DONE)
        return code;
    c->is_last = interrupt_is_pending() || is_finished(c, &pass);
    if (c->is_last)
        c->listed_ms = 0;
    else if (pass.taken == 0)
        code = pause_briefly(c);
    return code != CTL_DONE ? code : count(c);
}

/* Connects to the source again, and counts its queues. */
static enum ctl_exit
reconnect(struct copy *c)
{
    const uint64_t until_ms = now_monotonic_ms() + CONNECT_MS;
    enum ctl_exit code;
    ctl_progress_end(&c->progress);
    ctl_note(c->o, "connecting again, so up to %d messages may be repeated", MIGRATE_UNACKED_MAX);
    migrate_batch_clear(&c->batch);
    forget_held(c);
    c->listed_ms = 0;
    ctl_silence(c->o, true);
    while ((code = c->plan.source->reset_cb(c->plan.source)) == CTL_UNREACHABLE &&
           now_monotonic_ms() < until_ms && !interrupt_is_pending())
        (void)poll(NULL, 0, PAUSE_MS);
    ctl_silence(c->o, false);
    if (code != CTL_DONE)
        return ctl_fail(c->o, code, "%s", c->o->state->silenced);
    /* A broker that has just started may not have its queues yet. */
    if ((code = count(c)) == CTL_UNREACHABLE && !interrupt_is_pending())
        (void)poll(NULL, 0, RECOVERY_MS);
    return code;
}

static enum ctl_exit
move_all(struct copy *c)
{
    enum ctl_exit code = CTL_DONE;
    c->busy_ms = c->moved_ms = now_monotonic_ms();
    interrupt_catch();
    ctl_progress_begin(&c->progress, "migrate", PROGRESS_COUNT);
    while (code == CTL_DONE && !c->is_last) {
        code = run_pass(c);
        while (code == CTL_UNREACHABLE && c->tries++ < TRIES_MAX && c->returns <= TRIES_MAX &&
               !interrupt_is_pending())
            code = reconnect(c);
    }
    ctl_progress_end(&c->progress);
    return code;
}

/* --- The command --- */

static enum ctl_exit
require_queues(const struct copy *c)
{
    for (size_t i = 0; i < c->chosen.count; i++) {
        const struct migrate_queue *q = c->chosen.items[i];
        if (q->is_missing && needs_target(q))
            return ctl_fail(c->o, CTL_NOT_FOUND,
                            "the target has no queue '%s', so nothing has moved: %s", q->name,
                            c->plan.is_leaving
                                ? "create it there, or select other queues with --queue"
                                : "apply the output of 'migrate definitions' first");
    }
    return CTL_DONE;
}

static enum ctl_exit
confirm_and_move(struct copy *c)
{
    char route[FOREIGN_URL_BYTES + 32];
    struct bytes clients = {};
    (void)snprintf(route, sizeof route,
                   c->plan.is_leaving ? "from this cluster to %s" : "from %s to this cluster",
                   c->plan.broker->url);
    if (!report_confirm(c->o, &c->chosen, route))
        return CTL_USAGE;
    enum ctl_exit code = move_all(c);
    if (code != CTL_DONE)
        return ctl_fail(
            c->o, code,
            "the move has stopped, and no message is lost: run the same command again to continue");
    if (c->plan.source->put_clients_cb != NULL)
        c->plan.source->put_clients_cb(c->plan.source, &clients);
    code = report_print_result(c->o, &c->chosen, slice_of(clients.data, clients.size));
    bytes_fini(&clients);
    return code;
}

enum ctl_exit
copy_run(const struct options *o, const struct copy_plan *plan)
{
    struct copy *c = mem_calloc(1, sizeof *c);
    c->o = o;
    c->plan = *plan;
    enum ctl_exit code = count(c);
    if (code == CTL_DONE)
        code = require_queues(c);
    if (code == CTL_DONE && o->is_dry_run)
        report_print_plan(o, &c->chosen);
    else if (code == CTL_DONE)
        code = confirm_and_move(c);
    forget_held(c);
    mem_free(c->chosen.items);
    migrate_queues_fini(&c->all);
    bytes_fini(&c->batch.data);
    bytes_fini(&c->label);
    mem_free(c);
    return code;
}
