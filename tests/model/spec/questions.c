/* Follows a question and its answer. A line that ends in `ask` is a dry run, and the same command
 * with `answer` may then affect only the messages that it has counted. */
#include "tests/model/spec/state.h"

static struct {
    const struct object *queue; /* The queue that was counted, or NULL if the count is outdated. */
    uint64_t start_ms, end_ms;
    uint64_t left;      /* The counted messages that no answer has deleted yet. */
    unsigned last_copy; /* The number of the last copy that had arrived before its line. */
    bool includes_lag, is_deletion;
} question;

static unsigned last_copy; /* The same for the current line. */

static bool
is_deletion(const struct line *l)
{
    return line_is(l, "queue delete") || line_is(l, "subscription delete");
}

static bool
is_purge(const struct line *l)
{
    return line_is(l, "msg purge") || line_is(l, "dlq purge");
}

static bool
counts(const struct line *l, const struct copy *c)
{
    const struct object *q = question.queue;
    if (is_deletion(l))
        return c->queue == q || c->queue->owner == q;
    if (line_is(l, "dlq") && model.result->holder[0] == '\0')
        return is_dead_letter_of(c, q) && (c->state != IN_FLIGHT || is_purge(l));
    return c->queue == q &&
           (c->state == WAITING ||
            (c->state == IN_FLIGHT && line_is(l, "msg purge") && line_has(l, "--all")));
}

static void
ask(const struct line *l)
{
    question.queue = object_named(model.result->holder[0] != '\0' ? model.result->holder
                                  : is_deletion(l)                ? l->words[2]
                                                                  : line_text(l, "--queue"));
    question.start_ms = model.line_ms;
    question.end_ms = model.now_ms;
    question.last_copy = last_copy;
    question.is_deletion = is_deletion(l);
    question.left = model.result->counted;
    question.includes_lag =
        line_is(l, "msg promote") ||
        (line_is(l, "msg purge") && !line_has(l, "--count") && !line_has(l, "--filter"));
    EACH_OBJECT (q) {
        EACH_COPY (c, q)
            c->is_counted = counts(l, c);
        /* These two look at is_counted for as long as they run. */
        q->tasks[DO_PROMOTE].is_answer = q->tasks[DO_RETURN].is_answer = false;
    }
}

bool
is_answer(const struct line *l)
{
    return l->by == BY_OPERATOR && line_has(l, "answer");
}

bool
question_precedes(const struct archived *a)
{
    return a->at_ms > question.end_ms;
}

bool
question_has_counted(const struct copy *c)
{
    return c->is_counted ||
           (question.includes_lag && c->entry != NULL && !question_precedes(c->entry));
}

bool
question_is_certain_of(const struct copy *c)
{
    bool may_be_later =
        c->state == WAITING && c->queue == question.queue && c->number > question.last_copy;
    return c->is_counted && c->state != IN_FLIGHT && c->since_ms <= question.start_ms &&
           !may_be_later && !(c->content.is_volatile && c->assignment != 0);
}

void
question_begin_answer(const struct line *l)
{
    REQUIRE(question.queue != NULL, "Excused",
            "an answer was accepted for another queue or by another leader");
    EACH_OBJECT (q)
        EACH_COPY (c, q)
            REQUIRE(!is_deletion(l) || !counts(l, c) || c->is_counted, "Excused",
                    "%s was deleted with message %u, which its question has not counted", q->name,
                    c->content.m->serial);
}

void
question_end_line(const struct line *l)
{
    if (l->by == BY_OPERATOR && line_has(l, "ask") && model.result->status == RESULT_DONE)
        ask(l);
    EACH_OBJECT (q)
        EACH_COPY (c, q)
            last_copy = MAX_OF(last_copy, c->number);
    if (!is_answer(l) || !is_purge(l))
        return;
    REQUIRE(model.deleted_min <= question.left, "Honest",
            "an answer has deleted more messages than its question has counted");
    question.left -= model.deleted_min;
}

/* A dead letter that has died again is a new one. */
void
question_see_death(struct copy *c)
{
    c->is_counted &= question.is_deletion;
}

void
question_see_deletion(const struct object *q)
{
    if (q == question.queue)
        question.queue = NULL;
}

/* A running task keeps only the time of its question. That does not exclude a message from the lag,
 * or a dead letter that a consumer of another queue has had. */
void
question_see_leader_change(void)
{
    question.queue = NULL;
    EACH_OBJECT (q) {
        q->tasks[DO_RETURN].is_answer = false;
        q->tasks[DO_MOVE].takes_lag = true;
        EACH_COPY (c, q) {
            if (c->entry != NULL)
                c->marks |= commands_mark_waiting(c);
            if (c->source != NULL && c->source->tasks[DO_REDRIVE].is_answer &&
                c->entered_ms <= question.end_ms)
                c->marks |= TO_REDRIVE;
        }
    }
}
