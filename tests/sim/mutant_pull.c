/* The mutants of repeated publishes, retention and runs, made as those of mutant_wrap.c
 * are. */
#include "broker/api.h"
#include "broker/timer.h"
#include "mutant.h"
#include "queue/admin.h"
#include "queue/dedup.h"
#include "queue/task.h"
#include "rpc/error.h"

struct queue *__real_queue_create(struct state *s,
                                  uint32_t number,
                                  const struct record_queue_create *create,
                                  uint64_t now_ms);
struct queue *__wrap_queue_create(struct state *s,
                                  uint32_t number,
                                  const struct record_queue_create *create,
                                  uint64_t now_ms);

struct queue *
__wrap_queue_create(struct state *s,
                    uint32_t number,
                    const struct record_queue_create *create,
                    uint64_t now_ms)
{
    struct queue *q = __real_queue_create(s, number, create, now_ms);
    uint64_t *secs = &q->settings[SETTING_RETENTION_SECS];
    *secs += *secs != 0 && mutant_breaks(BROKEN_LATE);
    return q;
}

const struct dedup *
__real_dedup_find(const struct queue *q, struct slice id, uint64_t now_ms);
const struct dedup *
__wrap_dedup_find(const struct queue *q, struct slice id, uint64_t now_ms);

const struct dedup *
__wrap_dedup_find(const struct queue *q, struct slice id, uint64_t now_ms)
{
    const struct dedup *d = __real_dedup_find(q, id, now_ms);
    bool is_forgotten =
        d != NULL && mutant_breaks(BROKEN_DEDUP) && queue_message(q, &d->id) == NULL;
    return is_forgotten ? NULL : d;
}

bool __real_run_takes(const struct queue_run *run, const struct message *m);
bool __wrap_run_takes(const struct queue_run *run, const struct message *m);

bool
__wrap_run_takes(const struct queue_run *run, const struct message *m)
{
    struct queue_run changed = *run;
    if (mutant_breaks(BROKEN_SCOPE))
        changed.before_ms = UINT64_MAX;
    if (mutant_breaks(BROKEN_BEHIND))
        changed.before_ms -= 100;
    return __real_run_takes(&changed, m);
}

void __real_run_set(struct state *s, struct queue *q, const struct queue_run *run);
void __wrap_run_set(struct state *s, struct queue *q, const struct queue_run *run);

void
__wrap_run_set(struct state *s, struct queue *q, const struct queue_run *run)
{
    struct queue_run changed = *run;
    if (mutant_breaks(BROKEN_CANCEL) && run->state == RUN_CANCELLED)
        changed.moved = 0;
    __real_run_set(s, q, &changed);
}

/* Set while a new leader takes up the runs of a queue. */
static bool is_resuming;

struct part;
void __real_runners_begin(struct broker *b, struct part *part);
void __wrap_runners_begin(struct broker *b, struct part *part);

void
__wrap_runners_begin(struct broker *b, struct part *part)
{
    is_resuming = true;
    __real_runners_begin(b, part);
    is_resuming = false;
}

void __real_timer_set(struct broker *b, struct timer *timer, uint64_t at_ms);
void __wrap_timer_set(struct broker *b, struct timer *timer, uint64_t at_ms);

void
__wrap_timer_set(struct broker *b, struct timer *timer, uint64_t at_ms)
{
    if (timer->kind == TIMER_RUN && mutant_breaks(BROKEN_RATE))
        at_ms -= 50;
    if (!is_resuming || !mutant_breaks(BROKEN_RESUME))
        __real_timer_set(b, timer, at_ms);
}

WRAPPED(call_answer);

void
__wrap_call_answer(struct broker *b, struct call *call, uint64_t tag)
{
    if (call->verb == CALL_DELETE && call->results[0].code == FAILURE_NO_LEASE &&
        mutant_breaks(BROKEN_DELETE))
        call->results[0].code = FAILURE_GONE;
    __real_call_answer(b, call, tag);
}
