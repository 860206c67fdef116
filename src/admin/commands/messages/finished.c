/* Scans the outcomes of one queue after another, because they have no index. The search copies its
 * results, because outcomes can be evicted between its turns. */
#include "admin/commands/messages/finished.h"

#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/messages/msg.h"
#include "admin/commands/table.h"
#include "base/mem.h"
#include "broker/core/work.h"
#include "broker/lifecycle/name_walk.h"

#include <stdlib.h>
#include <string.h>

#define RESULTS_MAX 50

struct result {
    uint64_t queue;
    uint32_t age;                   /* The number of newer results in the same queue. */
    struct message_outcome outcome; /* Its texts have only their sizes. */
    uint8_t texts[OUTCOME_TEXTS][LIMIT_REASON_BYTES];
};

struct finished_search {
    char after[STORED_NAME_BYTES + 1]; /* The last queue that was searched. */
    struct horizon horizon;
    bool has_searched;
    bool has_more;
    uint32_t count;
    struct result results[RESULTS_MAX];
};

static bool
is_final(const struct message_outcome *o)
{
    return o->dead_reason == 0 && o->removal != REMOVED_MOVED;
}

/* Sorts by time. A message can pass through several queues in one millisecond. It then either keeps
 * its id, or is forwarded under a higher one. */
static int
compare_results(const void *left, const void *right)
{
    const struct result *a = left;
    const struct result *b = right;
    if (a->outcome.at_ms != b->outcome.at_ms)
        return a->outcome.at_ms < b->outcome.at_ms ? -1 : 1;
    int order = uuid_compare(&a->outcome.id, &b->outcome.id);
    if (order == 0)
        order = is_final(&a->outcome) - is_final(&b->outcome);
    if (order == 0 && a->queue != b->queue)
        order = a->queue < b->queue ? -1 : 1;
    return order != 0 ? order : (a->age < b->age) - (a->age > b->age);
}

/* Keeps the newest results. Returns false if this one is older than all of them. */
static bool
keep(struct finished_search *search, const struct result *found)
{
    struct result *slot = &search->results[search->count < RESULTS_MAX ? search->count : 0];
    if (search->count < RESULTS_MAX) {
        search->count++;
    } else {
        search->has_more = true;
        for (size_t i = 1; i < RESULTS_MAX; i++)
            if (compare_results(&search->results[i], slot) < 0)
                slot = &search->results[i];
        if (compare_results(found, slot) < 0)
            return false;
    }
    *slot = *found;
    for (enum outcome_text which = 0; which < OUTCOME_TEXTS; which++) {
        const struct slice text = found->outcome.texts[which];
        if (text.size > 0)
            memcpy(slot->texts[which], text.data, text.size);
        slot->outcome.texts[which].data = NULL;
    }
    return true;
}

static void
search_queue(const struct command *command,
             const struct queue *q,
             const struct outcome_query *query)
{
    struct finished_search *search = command->context;
    struct outcome_walk walk = {.queue = q};
    struct result found = {.queue = q->number};
    search->has_searched = true;
    horizon_add(&search->horizon, q);
    for (bool is_kept = true; is_kept && outcomes_next_match(&walk, query, &found.outcome);) {
        work_charge(command_broker(command), WORK_DECISION_STEPS);
        is_kept = keep(search, &found);
        found.age++;
    }
}

/* Continues the search for one turn. Returns false if the command must yield. */
static bool
search_all(const struct command *command, const struct outcome_query *query)
{
    struct finished_search *search = command->context;
    struct name_walk walk = {
        .broker = command_broker(command),
        .viewer = command->caller,
        .permissions = ACCESS_TO_READ,
        .omits_topics = true,
        .at = {.name = slice_from_text(search->after), .part = NAME_LAST_PART},
    };
    while (name_walk_next(&walk)) {
        const struct queue *q = walk.at.queue;
        work_charge(walk.broker, WORK_DECISION_STEPS);
        if (caller_has(command, ACCESS_TO_READ, q->name))
            search_queue(command, q, query);
        if (!work_may_continue(walk.broker)) {
            memcpy(search->after, q->name, strlen(q->name) + 1);
            return false;
        }
    }
    return true;
}

/* Omits the queues that were deleted or have become unreadable during the search. Returns the number
 * of listed results. */
static uint32_t
put_results(struct command *command, struct json_writer *w)
{
    struct finished_search *search = command->context;
    uint32_t listed = 0;
    qsort(search->results, search->count, sizeof *search->results, compare_results);
    json_array_begin(w, "outcomes");
    for (struct result *r = search->results; r < search->results + search->count; r++) {
        const struct queue *q = state_queue(command_state(command), r->queue);
        if (q == NULL || !caller_has(command, ACCESS_TO_READ, q->name))
            continue;
        for (enum outcome_text which = 0; which < OUTCOME_TEXTS; which++)
            r->outcome.texts[which].data = r->texts[which];
        command_put_outcome_line(command, w, q->name, &r->outcome);
        listed++;
    }
    json_array_end(w);
    return listed;
}

static void
reply(struct command *command, bool may_need_queue)
{
    const struct finished_search *search = command->context;
    const struct horizon_text horizon = horizon_describe(&search->horizon);
    struct json_writer w = command_begin_json(command);
    if (put_results(command, &w) == 0) {
        command_fail(command, EXIT_NOT_FOUND,
                     "no finished message has the id '%.64s': %s. For a message that is still in a "
                     "queue, use %s",
                     command->args[0], horizon.text,
                     may_need_queue ? "--queue or 'msg search'" : "'msg search'");
        return;
    }
    json_put_bool(&w, "has_more", search->has_more);
    json_put_u64(&w, "horizon_ms", horizon_ms(&search->horizon));
    json_put_string(&w, "reach", horizon.text);
    json_object_end(&w);
    bytes_printf(&command->text, "%s%s", search->has_more ? "older outcomes are not shown: " : "",
                 horizon.text);
    work_charge(command_broker(command), command->json.size);
    command_wait_batch(command, broker_barrier(command_broker(command)));
}

void
command_find_finished(struct command *command, const struct queue *q)
{
    uint8_t buffer[PUBLISHER_ID_BYTES];
    struct uuid id;
    const struct outcome_query query = {
        .id = command_read_id(command->args[0], &id) ? &id : NULL,
        .publisher_id = publisher_id_text(slice_from_text(command->args[0]), buffer),
    };
    if (query.publisher_id.size == 0) {
        command_fail(command, EXIT_USAGE, "an id must have 1 to %d bytes",
                     PUBLISHER_ID_SOURCE_BYTES);
        return;
    }
    if (!command_begin_op(command))
        return;
    if (command->context == NULL)
        command->context = mem_calloc(1, sizeof(struct finished_search));
    const struct finished_search *search = command->context;
    if (q != NULL) {
        search_queue(command, q, &query);
    } else if (!search_all(command, &query)) {
        command_yield(command);
        return;
    }
    if (search->has_searched)
        reply(command, q == NULL && query.id != NULL);
    else if (caller_require(command, ACCESS_TO_READ, ALL_NAMES))
        command_fail(command, EXIT_NOT_FOUND, "there is no queue");
}
