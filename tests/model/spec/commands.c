/* Follows the commands that change messages. A command marks the messages that it may touch, and
 * promises to handle or to report those of them that it has to. */
#include "tests/model/spec/state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PURGE_WAIT_MS 5000

static struct object *
queue_of(const struct line *l)
{
    const char *name = l->by == BY_OPERATOR
                           ? line_text(l, line_is(l, "replay") ? "--subscription" : "--queue")
                           : l->words[1];
    return object_named(name != NULL ? name : "");
}

static const char *
filter_of(const struct line *l)
{
    return line_has(l, "--filter") ? line_text(l, "--filter") : "";
}

/* A filter is empty, key=KEY, attribute=color=COLOR, match=COLOR or origin=QUEUE. */
static bool
filter_selects(const char *filter, const struct copy *c)
{
    if (filter[0] == '\0')
        return true;
    const char *value = strrchr(filter, '=') + 1;
    if (filter[0] == 'o')
        return origin_of_copy(c) != NULL &&
               (value[0] == '*' || strcmp(value, origin_of_copy(c)->name) == 0);
    return filter[0] == 'k' ? value[0] == c->content.m->key : !strcmp(value, c->content.m->color);
}

/* Returns true if the command's id, job id or filter selects the message. */
static bool
is_selected(const struct line *l, const struct copy *c)
{
    if (line_is(l, "job"))
        return job_id_of(c) == strtoul(l->words[2], NULL, 10) && c->state != DEAD;
    if (l->words[2][0] == '#')
        return c->content.m->serial == strtoul(l->words[2] + 1, NULL, 10);
    return filter_selects(filter_of(l), c);
}

bool
commands_select(const struct copy *c)
{
    return is_selected(model.line, c);
}

static bool
is_purge(const struct line *l)
{
    return line_is(l, "purge") || line_is(l, "msg purge") || line_is(l, "dlq purge");
}

static bool
is_final_purge(const struct line *l)
{
    return is_purge(l) && filter_of(l)[0] != '\0' && filter_of(l)[0] != 'o';
}

bool
commands_purge_to_trash(void)
{
    return is_purge(model.line) && !is_final_purge(model.line);
}

bool
commands_erase(const struct copy *c)
{
    if (!is_final_purge(model.line) || !commands_select(c))
        return false;
    const struct object *q = queue_of(model.line);
    return c->queue == q || (line_is(model.line, "dlq purge") && c->queue == q->dead_letter_queue);
}

/* Returns true if the line redrives dead letters itself, possibly beside a running task. */
static bool
redrives_without_task(const struct line *l)
{
    return (line_is(l, "dlq redrive") || line_is(l, "redrive")) && model.result->count != NEVER &&
           model.result->holder[0] == '\0';
}

static void
mark_copy(const struct line *l, struct copy *c, enum mark mark)
{
    if (!is_selected(l, c) || (is_answer(l) && !question_has_counted(c)))
        return;
    c->marks |= mark;
    if (is_answer(l) && !question_is_certain_of(c))
        return;
    if (l->words[2][0] != '#' && !line_has(l, "--count") && model.result->status == RESULT_DONE &&
        !redrives_without_task(l))
        c->promises |= mark;
}

static void
mark_pending(const struct line *l, const struct object *q, enum mark mark, bool includes_in_flight)
{
    EACH_COPY (c, q)
        if (c->state == WAITING || (c->state == IN_FLIGHT && includes_in_flight))
            mark_copy(l, c, mark);
}

bool
is_dead_letter_of(const struct copy *c, const struct object *q)
{
    return c->state == DEAD ? c->queue == q : c->source == q && c->queue == q->dead_letter_queue;
}

static void
mark_dead(const struct line *l, const struct object *q, enum mark mark)
{
    EACH_COPY (c, q)
        if (c->state == DEAD)
            mark_copy(l, c, mark);
    if (q->dead_letter_queue != NULL)
        EACH_COPY (c, q->dead_letter_queue)
            if (is_dead_letter_of(c, q))
                mark_copy(l, c, mark);
}

/* Follows `msg promote ID --force`. It must end the lease, unless the id may be that of a twin. */
static void
mark_lease(const struct line *l, const struct object *q)
{
    unsigned copies = 0;
    EACH_COPY (c, q)
        copies += is_selected(l, c);
    mark_pending(l, q, TO_RELEASE, true);
    EACH_COPY (c, q)
        if (copies == 1 && (c->marks & TO_RELEASE) && c->state == IN_FLIGHT && c->unseen == 0 &&
            c->is_polled && model.consumers[c->holder].by != BY_AMQP091)
            c->promises |= TO_RELEASE;
}

static void
start_task(struct object *q, enum task_type type, const char *other)
{
    q->tasks[type] =
        (struct task){true, is_answer(model.line),
                      .other = other != NULL ? object_named(other) : NULL, .started_ms = UNLIMITED};
    (void)snprintf(q->tasks[type].filter, sizeof q->tasks[type].filter, "%s",
                   filter_of(model.line));
    if (line_has(model.line, "--count"))
        q->tasks[type].count_max = strtoull(line_text(model.line, "--count"), NULL, 10);
}

static void
start_replay(const struct line *l, struct object *q)
{
    struct task *task = &q->tasks[DO_REPLAY];
    start_task(q, DO_REPLAY, line_text(l, "--topic"));
    EACH_IN (b, model.bindings)
        if (b->from == task->other && b->to == q)
            EACH_ARCHIVED (a)
                task->count_min += a->topic == b->from && a->is_certain &&
                                   binding_selects(b, &a->content, a->subject);
}

/* Returns true if the key may put a returned message into q. */
static bool
accepts_returns(const struct object *q, const struct key *k)
{
    return key_has_permission(k, q, MAY_PUBLISH | MAY_MANAGE);
}

bool
commands_may_return(const struct copy *c)
{
    const struct task *task = &c->queue->tasks[DO_RETURN];
    const struct object *origin = origin_of_copy(c);
    if (!task->is_running || origin == NULL || (task->is_answer && !question_has_counted(c)))
        return false;
    enum death death = c->content.last_step->death;
    bool is_named = task->serial != 0 || (task->filter[0] == 'o' && !strchr(task->filter, '*'));
    bool is_dead = (death == DIED_REJECTED || death == DIED_EXHAUSTED) &&
                   (task->other != NULL || ordinary_holder_of(origin) == c->queue);
    return (task->other == NULL || task->other == origin) && filter_selects(task->filter, c) &&
           (is_named || is_dead) && (task->serial == 0 || task->serial == c->content.m->serial) &&
           ((task->permitted & origin->bit) || accepts_returns(origin, task->caller));
}

/* Follows a redrive of forwarded dead letters, which names their origin or the queue that has them. */
static void
start_return(const struct line *l, struct object *holder)
{
    struct task *task = &holder->tasks[DO_RETURN];
    require_permission(holder, MAY_MANAGE);
    REQUIRE(queue_of(l) == holder || ordinary_holder_of(queue_of(l)) == holder, "Excused",
            "a redrive of %s has chosen %s, which the operator must name", queue_of(l)->name,
            holder->name);
    start_task(holder, DO_RETURN, queue_of(l) != holder ? queue_of(l)->name : NULL);
    task->serial = l->words[2][0] == '#' ? (unsigned)strtoul(l->words[2] + 1, NULL, 10) : 0;
    task->caller = key_named(l->key);
    EACH_OBJECT (q)
        task->permitted |= accepts_returns(q, task->caller) ? q->bit : 0;
    EACH_COPY (c, holder)
        if (line_has(l, "--all") && commands_may_return(c) &&
            (!is_answer(l) || question_is_certain_of(c)))
            c->promises |= TO_RETURN;
}

bool
may_be_purging(const struct object *q)
{
    return q->purges > 0 && MIN_OF(model.now_ms, model.request_ms) < q->purged_ms + GRACE_MS;
}

/* Returns true if the dead letter c may still be in its queue when an AMQP 0-9-1 purge has waited for
 * the forwarding. One that has gained a destination may not have been tried since. The dead letters
 * for an ordinary topic all wait for each other. */
static bool
may_outlast_wait(const struct copy *c)
{
    return may_be_stuck(c) || c->queue->exchange->name[0] == 't' || is_limited(c->queue) ||
           (c->unroutable_ms != 0 && model.now_ms < c->unroutable_ms + FORWARD_RETRY_MS);
}

bool
commands_delete(const struct copy *c)
{
    const struct line *l = model.line;
    bool is_all = line_is(l, "purge") ? l->by == BY_SQS
                                      : line_is(l, "msg delete") || line_has(l, "--all") ||
                                            line_has(l, "--in-flight");
    if (is_answer(l) && !question_has_counted(c))
        return false;
    if (line_is(l, "dlq purge") || line_is(l, "dlq delete"))
        return is_dead_letter_of(c, queue_of(l)) && is_selected(l, c);
    if (line_is(l, "purge") && l->by == BY_AMQP091 && c->state == DEAD)
        return c->queue == queue_of(l) && c->queue->exchange != NULL && may_outlast_wait(c);
    return (line_is(l, "purge") || line_is(l, "msg purge") || line_is(l, "msg delete") ||
            line_is(l, "job cancel")) &&
           c->queue == queue_of(l) && (c->state == WAITING || (c->state == IN_FLIGHT && is_all)) &&
           is_selected(l, c);
}

unsigned
commands_mark_dead_letter(const struct object *q)
{
    const struct line *l = model.line;
    bool is_starting = (line_is(l, "dlq redrive") || line_is(l, "redrive")) && queue_of(l) == q;
    if (is_starting ? is_answer(l) : q->tasks[DO_REDRIVE].is_answer)
        return 0;
    return is_starting || (q->tasks[DO_REDRIVE].is_running && model.now_ms <= model.request_ms &&
                           line_is(l, "wait"))
               ? TO_REDRIVE
               : 0;
}

unsigned
commands_mark_waiting(const struct copy *c)
{
    const struct task *move = &c->queue->tasks[DO_MOVE];
    uint64_t at_ms = c->entry != NULL ? c->entry->at_ms : model.now_ms;
    if (move->is_answer && !(move->takes_lag && c->entry != NULL))
        return 0;
    return move->is_running && at_ms <= move->started_ms && filter_selects(move->filter, c)
               ? TO_MOVE
               : 0;
}

/* Returns true if the current line skips the lag of q. A purge over WebSocket always has a count. */
static bool
purges_all(const struct object *q)
{
    const struct line *l = model.line;
    return (line_is(l, "purge") || line_is(l, "msg purge")) && queue_of(l) == q &&
           model.result->status == RESULT_DONE && l->by != BY_BASE && !line_has(l, "--count") &&
           !line_has(l, "--filter") && !line_has(l, "--dry-run");
}

void
commands_skip_lags(void)
{
    EACH_IN (b, model.bindings)
        if (b->to != NULL && !b->is_paused && (may_be_purging(b->to) || purges_all(b->to)))
            EACH_ARCHIVED (a)
                if (a->topic == b->from &&
                    (may_be_purging(b->to) || !is_answer(model.line) || !question_precedes(a))) {
                    deleted_keep_lag(a, b, !may_be_purging(b->to) && !is_answer(model.line));
                    a->owed &= ~b->to->bit;
                }
}

static void
purge(const struct line *l, struct object *q)
{
    if (l->by == BY_SQS)
        memset(q->dedup_ids, 0, sizeof q->dedup_ids);
    EACH_IN (b, model.bindings)
        REQUIRE(b->to != q || b->is_paused || l->by != BY_OPERATOR || !purges_all(q) ||
                    is_answer(l) || model.result->lag >= lag_of(q, b->from),
                "Honest", "the purge of %s does not report its lag", q->name);
}

static struct copy *
owe_archived(struct object *q, const struct archived *a)
{
    struct copy *owed = owe(q, &a->content, COPIED);
    *owed = copy_of_archived(a, q);
    return owed;
}

/* The copy gets each durable message with its clocks, and those that the original had yet to read. */
static void
restore_messages(struct object *q, struct object *original)
{
    EACH_COPY (c, original) {
        if (c->content.is_volatile)
            continue;
        struct copy *owed = owe(q, &c->content, RESTORED);
        *owed = (struct copy){.queue = q,
                              .source = c->source,
                              .content = c->content,
                              .cause = RESTORED,
                              .state = c->state == DEAD ? DEAD : OWED,
                              .first_id = c->first_id,
                              .since_ms = c->since_ms,
                              .due_ms = c->due_ms,
                              .retention_from_ms = c->retention_from_ms,
                              .is_direct = c->is_direct,
                              .has_lost_job_id = c->has_lost_job_id,
                              .is_unordered = true,
                              .attempts_max = c->attempts_max,
                              .losses = c->losses + 1,
                              .ttl_end_ms = c->ttl_end_ms,
                              .is_expiration_stopped = c->is_expiration_stopped};
    }
    EACH_ARCHIVED (a) {
        bool is_owed = a->owed & original->bit;
        if (a->allowed & original->bit)
            owe_archived(q, a)->is_optional = !is_owed;
        /* The subscription may have skipped a message, which a replay then still has to read. */
        if (!is_owed && a->topic != NULL && a->topic == original->tasks[DO_REPLAY].other) {
            struct copy *replayed = owe_archived(q, a);
            restart(replayed, replayed->due_ms);
            replayed->is_optional = true;
        }
    }
    /* The copy must not delete a message that the original would have forwarded. */
    for (struct copy *c = model.owed; c != NULL && original->exchange != NULL; c = c->next) {
        if (c->queue == q) {
            c->source = c->content.job != 0 && c->content.ttl_ms != UNLIMITED ? q : c->source;
            c->ttl_end_ms = UNLIMITED;
            c->is_expiration_stopped = true;
        }
    }
}

/* Returns the place of the redrive or move that the line has started as a task, or NULL. */
static const struct task *
task_started_by(const struct line *l)
{
    if (model.result->holder[0] != '\0')
        return &object_named(model.result->holder)->tasks[DO_RETURN];
    if (line_is(l, "trash restore") && model.result->has_task)
        return &(line_has(l, "--to") ? object_named(line_text(l, "--to")) : queue_of(l))
                    ->tasks[DO_RESTORE];
    if (line_is(l, "move") || line_is(l, "msg move"))
        return &queue_of(l)->tasks[DO_MOVE];
    bool is_redrive = (line_is(l, "dlq redrive") || line_is(l, "redrive")) &&
                      model.result->status == RESULT_DONE && !redrives_without_task(l);
    return is_redrive ? &queue_of(l)->tasks[DO_REDRIVE] : NULL;
}

void
commands_check_expiry(const struct object *from, const struct object *to, const struct copy *c)
{
    bool has_ttl = to->settings[MESSAGE_TTL] < UNLIMITED ||
                   (c != NULL && !to->stops_ttl &&
                    MIN_OF(c->content.ttl_ms, c->content.expiration_ms) < UNLIMITED);
    /* A running task may have acted before the current line has changed the queue. */
    bool has_changed = to->ttl_set_ms >= model.line_ms || line_is(model.line, "key");
    REQUIRE(!has_ttl || to->exchange != NULL || has_changed || from->accepts_expiry ||
                to->accepts_expiry,
            "Honest",
            "an operator's work has exposed messages to a time to live in %s without --yes",
            to->name);
}

/* Notes for which queues the line accepts a time to live, and checks a replay or promotion. */
static void
follow_confirmation(const struct line *l, struct object *q)
{
    EACH_OBJECT (o) {
        bool has_task = false;
        EACH_IN (task, o->tasks)
            has_task |= task->is_running;
        o->accepts_expiry = (o->accepts_expiry && has_task) ||
                            ((o == q || strcmp(o->name, model.result->holder) == 0) &&
                             (line_has(l, "--yes") || line_is(l, "move")));
    }
    if (model.result->status == RESULT_DONE && !line_has(l, "--dry-run") &&
        (line_is(l, "replay start") || (line_is(l, "msg promote") && line_has(l, "--all"))) &&
        keeps_waiting_messages(q))
        commands_check_expiry(q, q, NULL);
}

void
commands_begin(const struct line *l)
{
    struct object *q = queue_of(l);
    follow_confirmation(l, q);
    const struct task *task = task_started_by(l);
    model.awaited_task = task != NULL && task->is_running ? task : NULL;
    if (model.awaited_task != NULL)
        return;
    if (line_has(l, "pending")) {
        q->purges++;
        q->purged_ms = model.now_ms;
        EACH_COPY (c, q) {
            c->promises |= c->state != DEAD ? TO_PURGE : 0;
            q->purged_copy = MAX_OF(q->purged_copy, c->number);
        }
        EACH_IN (id, q->dedup_ids)
            id->until_ms = 0;
        return;
    }
    EACH_OBJECT (o)
        EACH_COPY (c, o)
            if (commands_delete(c))
                mark_copy(l, c, TO_DELETE);
    if (line_is(l, "restore")) {
        restore_messages(object_named(line_text(l, "as")), q);
    } else if (line_is(l, "purge") || line_is(l, "msg purge")) {
        require_permission(
            q, MAY_MANAGE | (q->is_declared && q->creator == key_named(l->key) ? MAY_CONSUME : 0));
        purge(l, q);
    } else if (line_is(l, "dlq move")) {
        mark_pending(l, q, TO_KILL, true);
    } else if (model.result->holder[0] != '\0') {
        start_return(l, object_named(model.result->holder));
    } else if (line_is(l, "dlq redrive") || line_is(l, "redrive")) {
        REQUIRE(model.result->status != RESULT_DONE || filter_of(l)[0] != 'o', "Honest",
                "a redrive has ignored the filter origin=");
        if (model.result->status == RESULT_DONE)
            require_permission(q, MAY_MANAGE);
        mark_dead(l, q, TO_REDRIVE);
        if (task != NULL)
            q->tasks[DO_REDRIVE].started_ms = UNLIMITED;
        q->tasks[DO_REDRIVE].is_running |= task != NULL;
        q->tasks[DO_REDRIVE].is_answer |= task != NULL && is_answer(l);
    } else if (line_is(l, "move") || line_is(l, "msg move")) {
        start_task(q, DO_MOVE, line_text(l, l->by == BY_SQS ? "to" : "--to"));
        require_permission(q, MAY_MANAGE);
        if (q->tasks[DO_MOVE].other != NULL)
            require_permission(q->tasks[DO_MOVE].other, MAY_PUBLISH);
        mark_pending(l, q, TO_MOVE, true);
    } else if (line_is(l, "msg promote") && line_has(l, "--all")) {
        start_task(q, DO_PROMOTE, NULL);
    } else if (line_is(l, "msg promote") || line_is(l, "job reschedule")) {
        mark_pending(l, q, TO_RESCHEDULE, false);
        if (line_has(l, "--force") && model.result->status == RESULT_DONE)
            mark_lease(l, q);
    } else if (line_is(l, "trash restore") && task != NULL) {
        trash_begin_restore(l);
    } else if (line_is(l, "replay start")) {
        start_replay(l, q);
    } else if (line_is(l, "consumer end") || line_is(l, "fence") || line_is(l, "migrate")) {
        model.disrupted_until_ms = model.now_ms + GRACE_MS + 1000 * strtoull(l->words[2], NULL, 10);
        model.has_migrated |= line_is(l, "migrate");
        model.is_restored |= model.result->is_restore;
    }
}

/* Removes a mark from q's messages, and returns the number of promises that were not kept. */
static unsigned
clear_marks(const struct object *q, const struct object *source, enum mark mark)
{
    unsigned left = 0;
    for (struct copy *c = q != NULL ? q->copies : NULL; c != NULL; c = c->next) {
        if (source != NULL && !is_dead_letter_of(c, source))
            continue;
        left += (c->promises & mark) && model.now_ms < expiry_of(c);
        c->marks &= ~(unsigned)mark;
        c->promises &= ~(unsigned)mark;
    }
    return left;
}

static unsigned
end_redrive(const struct object *q)
{
    return clear_marks(q, q, TO_REDRIVE) + clear_marks(q->dead_letter_queue, q, TO_REDRIVE);
}

/* An import raises the length limits of a queue that would drop messages. */
static void
keep_surplus(struct object *q)
{
    uint64_t count = 0, bytes = 0;
    EACH_COPY (c, q) {
        bool is_ready = c->state == WAITING && c->ready_ms <= model.now_ms;
        count += is_ready;
        bytes += is_ready ? c->content.m->size : 0;
    }
    q->settings[MAX_LENGTH] = MAX_OF(q->settings[MAX_LENGTH], count);
    q->settings[MAX_LENGTH_BYTES] = MAX_OF(q->settings[MAX_LENGTH_BYTES], bytes);
}

void
commands_end(const struct line *l)
{
    uint64_t count = model.result->count;
    REQUIRE(model.awaited_task == NULL, "Honest", "a task has started beside one of the same kind");
    REQUIRE(!is_purge(l) || model.deleted_min <= line_number(l, "--count", NEVER), "Excused",
            "a purge has deleted more messages than its count");
    if (line_is(l, "purge") && model.result->status != RESULT_DONE)
        REQUIRE(model.deleted_min == 0 || !queue_of(l)->exists, "Excused",
                "a failed purge has deleted messages of %s, which still exists", queue_of(l)->name);
    else if (is_purge(l) && count != NEVER)
        REQUIRE(count >= model.deleted_min && (l->by != BY_OPERATOR || count <= model.deleted_max),
                "Honest", "the purge has deleted another number of messages than it reports");
    if (line_is(l, "trash delete") && model.result->status == RESULT_DONE)
        trash_end_deletion();
    /* Only a purge that has waited in full can have found the forwarding still flowing. */
    if (line_is(l, "purge") && model.now_ms >= model.line_ms + PURGE_WAIT_MS)
        EACH_COPY (c, queue_of(l))
            c->promises &= c->state == DEAD ? ~(unsigned)TO_DELETE : UINT32_MAX;
    if (line_is(l, "dlq redrive") && line_has(l, "--count") && count == 0 &&
        model.result->status == RESULT_DONE && !line_has(l, "--filter") &&
        model.result->holder[0] == '\0')
        EACH_COPY (c, queue_of(l))
            REQUIRE(c->state != DEAD || is_answer(l) || c->content.job != 0 ||
                        c->since_ms >= model.line_ms || c->queue->dead_letter_queue != NULL,
                    "Honest", "a redrive has found no dead letter in %s", c->queue->name);
    if ((line_is(l, "dlq redrive") || line_is(l, "redrive")) &&
        !queue_of(l)->tasks[DO_REDRIVE].is_running)
        (void)end_redrive(queue_of(l));
    EACH_OBJECT (q) {
        q->tasks[DO_MOVE].started_ms = MIN_OF(q->tasks[DO_MOVE].started_ms, model.now_ms);
        q->tasks[DO_REDRIVE].started_ms = MIN_OF(q->tasks[DO_REDRIVE].started_ms, model.now_ms);
        if (line_is(l, "migrate") && model.result->status == RESULT_DONE &&
            q->settings[ON_OVERFLOW] == DROP_HEAD)
            keep_surplus(q);
        /* A purge of dead letters leaves those that a consumer of the dead-letter queue has. */
        EACH_COPY (c, q)
            c->promises &=
                c->state == IN_FLIGHT && line_is(l, "dlq") ? ~(unsigned)TO_DELETE : UINT32_MAX;
        REQUIRE(clear_marks(q, NULL, TO_DELETE) == 0, "Honest",
                "%s still has a message that was reported as deleted", q->name);
        REQUIRE(clear_marks(q, NULL, TO_RELEASE) == 0, "Honest",
                "%s still has a lease that the operator has ended", q->name);
        (void)clear_marks(q, NULL, TO_KILL | TO_RESCHEDULE);
    }
}

void
commands_see_purge_end(struct object *q, const struct observation *o)
{
    REQUIRE(!o->is_finished || clear_marks(q, NULL, TO_PURGE) == 0, "Honest",
            "%s still has a message that was reported as purged", q->name);
    commands_skip_lags();
    q->purges -= q->purges > 0;
}

void
commands_see_task_end(struct object *q, const struct observation *o)
{
    struct task *task = &q->tasks[o->task];
    unsigned left = o->task == DO_REDRIVE  ? end_redrive(q)
                    : o->task == DO_MOVE   ? clear_marks(q, NULL, TO_MOVE)
                    : o->task == DO_RETURN ? clear_marks(q, NULL, TO_RETURN)
                                           : 0;
    REQUIRE(!o->is_finished || left <= o->remaining, "Honest",
            "a task of %s has left %u messages and reports fewer", q->name, left);
    REQUIRE(!o->is_finished || task->count >= task->count_min, "Owed",
            "a replay to %s has skipped messages", q->name);
    if (o->task == DO_RESTORE) {
        trash_see_restore_end(q, o);
        deleted_see_restore_end(q, o);
    }
    *task = (struct task){0};
    if (task == model.awaited_task)
        commands_begin(model.line);
    if (redrives_without_task(model.line) && queue_of(model.line) == q)
        mark_dead(model.line, q, TO_REDRIVE);
}
