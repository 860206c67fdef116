/* Implements coverage.h. The rows come from the server's own tables, so a new row is reported until
 * a script exercises it or EXEMPTIONS lists it. */
#include "tests/model/world/coverage.h"

#include "broker/core/timer.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/fence.h"
#include "queue/topic/subscription.h"
#include "rpc/api_request.h"
#include "tests/model/world/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#define ROWS_MAX 256

enum table { SETTINGS, RECORDS, TIMERS, OPERATIONS, TABLES };

static const char *const TABLE_NAMES[TABLES] = {"setting", "record", "timer", "operation"};

static const struct exemption {
    enum table table;
    const char *name;
    const char *reason;
} EXEMPTIONS[] = {
    {RECORDS, "time-offset", "The replica writes it. The simulator varies the clocks."},
    {RECORDS, "access-used", "The replica writes it, and it changes no queue."},
};

static bool (*is_exercised)[ROWS_MAX];

void
coverage_init(void)
{
    is_exercised = mmap(NULL, TABLES * sizeof *is_exercised, PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (is_exercised == MAP_FAILED)
        abort();
}

static void
count(enum table table, unsigned row)
{
    if (is_exercised != NULL)
        is_exercised[table][row] = true;
}

void
coverage_count_settings(const struct queue *q)
{
    uint64_t standard[SETTING_COUNT];
    node_default_settings(standard);
    if (queue_owns_dlq(q))
        subscription_defaults(standard);
    if (queue_of_dlq(q->state, q) != NULL)
        return;
    for (enum setting_id id = 0; id < SETTING_COUNT; id++)
        if (q->settings[id] != standard[id] &&
            (id != SETTING_DEAD_LETTER_QUEUE || !queue_owns_dlq(q)))
            count(SETTINGS, id);
}

void
coverage_count_record(const struct record *record)
{
    count(RECORDS, record->type);
    const struct queue *q =
        record->type == RECORD_PUBLISH ? state_queue(world->follower, record->queue) : NULL;
    if (q != NULL && q->topic != NULL)
        coverage_count_settings(q);
}

void
coverage_count_reply(const struct rpc_msg *rpc)
{
    const struct api_request *r = CONTAINER_OF(rpc, const struct api_request, rpc);
    if (rpc->kind == RPC_API_REQUEST && r->code == 0)
        count(OPERATIONS, r->operation);
}

/* The broker asks this before it runs the handler of any timer. */
WRAP(fence_postpones);

bool
__wrap_fence_postpones(struct broker *b, struct timer *timer)
{
    bool is_postponed = __real_fence_postpones(b, timer);
    if (!is_postponed)
        count(TIMERS, timer->kind);
    return is_postponed;
}

/* The compiler reports an operation that this switch lacks. */
static const char *
operation_name(enum api_operation operation)
{
    /* clang-format off */
#define NAME(name) case API_##name: return #name;
    switch (operation) {
    NAME(SEND) NAME(RECEIVE) NAME(PEEK) NAME(DELETE) NAME(EXTEND) NAME(PURGE)
    NAME(QUEUE_CREATE) NAME(QUEUE_SET) NAME(QUEUE_GET) NAME(QUEUE_DELETE) NAME(QUEUE_LIST)
    NAME(QUEUE_SOURCES) NAME(MOVE_START) NAME(MOVE_LIST) NAME(MOVE_CANCEL)
    NAME(DECLARE) NAME(UNDECLARE) NAME(BIND) NAME(UNBIND)
    NAME(TOPIC_CREATE) NAME(TOPIC_SET) NAME(TOPIC_GET) NAME(TOPIC_DELETE) NAME(TOPIC_LIST)
    NAME(SUBSCRIPTION_CREATE) NAME(SUBSCRIPTION_SET) NAME(SUBSCRIPTION_GET)
    NAME(SUBSCRIPTION_DELETE) NAME(SUBSCRIPTION_LIST)
    }
#undef NAME
    /* clang-format on */
    return NULL;
}

/* Returns NULL if the table has no such row. */
static const char *
row_name(enum table table, unsigned row)
{
    static const char *const records[ROWS_MAX] = {
#define RECORD(TYPE, number, since, name, SUBJECT) [number] = name,
#include "queue/record/records.def"
#undef RECORD
    };
    static const char *const timers[ROWS_MAX] = {
#define TIMER(KIND, name, handler, flags) #KIND,
#include "broker/core/timers.def"
#undef TIMER
    };
    if (table == SETTINGS)
        return row < SETTING_COUNT ? setting_info(row)->name : NULL;
    return table == RECORDS ? records[row] : table == TIMERS ? timers[row] : operation_name(row);
}

unsigned
coverage_report(void)
{
    bool is_needed[COUNT_OF(EXEMPTIONS)] = {false};
    unsigned problems = 0;
    for (enum table table = 0; table < TABLES; table++) {
        for (unsigned row = 0; row < ROWS_MAX; row++) {
            const char *name = row_name(table, row);
            bool is_exempt = false;
            if (name == NULL || is_exercised[table][row])
                continue;
            for (size_t i = 0; i < COUNT_OF(EXEMPTIONS); i++)
                if (EXEMPTIONS[i].table == table && strcmp(EXEMPTIONS[i].name, name) == 0)
                    is_exempt = is_needed[i] = true;
            if (!is_exempt)
                printf("No script has exercised the %s %s.\n", TABLE_NAMES[table], name);
            problems += !is_exempt;
        }
    }
    for (size_t i = 0; i < COUNT_OF(EXEMPTIONS); i++) {
        if (!is_needed[i])
            printf("The %s %s needs no exemption.\n", TABLE_NAMES[EXEMPTIONS[i].table],
                   EXEMPTIONS[i].name);
        problems += !is_needed[i];
    }
    return problems;
}
