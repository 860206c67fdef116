/* The mutants of deduplication, retention, receive requests and tasks. mutant_wrap.c explains the
 * wrapping. */
#include "broker/backlog/scan.h"
#include "broker/consumer/receive_attempts.h"
#include "broker/core/api_reply.h"
#include "broker/core/internal.h"
#include "broker/core/timer.h"
#include "broker/delivery/expiry.h"
#include "broker/operator/task.h"
#include "broker/publish/content_dedup.h"
#include "queue/admin.h"
#include "queue/message/dedup.h"
#include "queue/message/producer.h"
#include "queue/message/requeue.h"
#include "queue/message/waiting.h"
#include "queue/task.h"
#include "rpc/error.h"
#include "tests/sim/mutant/mutant.h"

WRAPPED(queue_create);

struct queue *
__wrap_queue_create(struct state *s,
                    uint64_t number,
                    const struct record_queue_create *create,
                    uint64_t now_ms)
{
    struct record_queue_create changed = *create;
    uint64_t *settings = changed.settings;
    uint64_t *secs = &settings[SETTING_RETENTION_SECS];
    *secs += *secs != 0 && mutant_breaks(BROKEN_LATE);
    if (mutant_breaks(BROKEN_DEAD_LIMIT))
        settings[SETTING_MAX_MESSAGES] = setting_info(SETTING_MAX_MESSAGES)->max;
    return __real_queue_create(s, number, &changed, now_ms);
}

WRAPPED(dedup_find);

const struct dedup *
__wrap_dedup_find(const struct queue *q, struct slice id, uint64_t now_ms)
{
    const struct dedup *d = __real_dedup_find(q, id, now_ms);
    bool is_forgotten =
        d != NULL && mutant_breaks(BROKEN_DEDUP) && queue_message(q, &d->id) == NULL;
    return is_forgotten ? NULL : d;
}

WRAPPED(producer_outcome);

enum producer_outcome
__wrap_producer_outcome(const struct producer *p, uint64_t seq, struct uuid *ret_id)
{
    if (seq < producer_last_seq(p) && mutant_breaks(BROKEN_PRODUCER))
        return PRODUCER_NEW;
    return __real_producer_outcome(p, seq, ret_id);
}

WRAPPED(task_matches);

bool
__wrap_task_matches(const struct queue_task *task, const struct message *m)
{
    if (task->kind == TASK_PROMOTE && !scan_is_resident(m) && mutant_breaks(BROKEN_PROMOTE))
        return false;
    struct queue_task changed = *task;
    if (mutant_breaks(BROKEN_SCOPE))
        changed.before_ms = UINT64_MAX;
    if (mutant_breaks(BROKEN_BEHIND))
        changed.before_ms -= 100;
    return __real_task_matches(&changed, m);
}

WRAPPED(task_set);

void
__wrap_task_set(struct state *s, struct queue *q, const struct queue_task *task)
{
    struct queue_task changed = *task;
    if (mutant_breaks(BROKEN_CANCEL) && task->state == TASK_CANCELLED)
        changed.moved = 0;
    __real_task_set(s, q, &changed);
}

/* True while a new leader resumes the tasks of a queue. */
static bool is_resuming;

WRAPPED(task_runners_queue_init);

void
__wrap_task_runners_queue_init(struct broker *b, struct leader_queue *lq)
{
    is_resuming = true;
    __real_task_runners_queue_init(b, lq);
    is_resuming = false;
}

WRAPPED(timer_set);

void
__wrap_timer_set(struct broker *b, struct timer *timer, uint64_t at_ms)
{
    if (timer->kind == TIMER_TASK && mutant_breaks(BROKEN_RATE))
        at_ms -= 50;
    if (!is_resuming || !mutant_breaks(BROKEN_RESUME))
        __real_timer_set(b, timer, at_ms);
}

WRAPPED(api_reply);

void
__wrap_api_reply(struct broker *b, struct api_request *api_request, uint64_t tag)
{
    if (api_request->operation == API_DELETE && api_request->results[0].code == FAILURE_NO_LEASE &&
        mutant_breaks(BROKEN_DELETE))
        api_request->results[0].code = FAILURE_GONE;
    __real_api_reply(b, api_request, tag);
}

WRAPPED(attempts_lease_value);

uint64_t
__wrap_attempts_lease_value(const struct api_request *request)
{
    return request->attempt != 0 && mutant_breaks(BROKEN_ATTEMPT)
               ? 0
               : __real_attempts_lease_value(request);
}

WRAPPED(expiry_next_ready);

struct message *
__wrap_expiry_next_ready(struct broker *b, struct leader_queue *lq, const struct message *last)
{
    /* The search below is charged to the turn, so only the mutant may run it. */
    if (!mutant_breaks(BROKEN_EXHAUST))
        return __real_expiry_next_ready(b, lq, last);
    struct message *m = waiting_ready_in_batch(lq->queue, last, b->clock.time_ms);
    bool is_exhausted =
        m != NULL && message_is_exhausted(m) && !message_is_expired(m, b->clock.time_ms);
    return is_exhausted ? m : __real_expiry_next_ready(b, lq, last);
}

WRAPPED(content_dedup_set_id);

void
__wrap_content_dedup_set_id(struct broker *b, struct publish_fields *publish)
{
    if (!mutant_breaks(BROKEN_CONTENT_DEDUP))
        __real_content_dedup_set_id(b, publish);
}

WRAPPED(message_lacks_dead_space);

bool
__wrap_message_lacks_dead_space(const struct message *m)
{
    return __real_message_lacks_dead_space(m) && !mutant_breaks(BROKEN_DEAD_SPACE);
}
