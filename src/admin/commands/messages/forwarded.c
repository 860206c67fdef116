/* Finds the queue in which a command must look for forwarded dead letters.
 *
 * The search reads the destinations of the dead-letter exchange, in memory and on disk, until it
 * meets a message with the right origin in each. If there is none, it reads the command's queue.
 * The command fails if the search cannot finish before its deadline. */
#include "admin/commands/messages/forwarded.h"

#include "admin/authz.h"
#include "admin/commands/messages/bulk.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "broker/admin/forwarded_tally.h"
#include "broker/backlog/scan.h"
#include "broker/delivery/dead_letters.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/forwarded.h"
#include "broker/delivery/trim.h"
#include "queue/message/origin.h"
#include "queue/senders.h"

/* The search leaves this much of the command's time for the command itself. */
#define SEARCH_MARGIN_MS      2000
/* The limit for the command's own queue if no dead-letter exchange leads to it. */
#define UNLIKELY_MESSAGES_MAX 1000
#define STEP_MESSAGES         5000

struct search {
    const struct queue *q; /* The command's queue. Each step sets it again. */
    uint32_t step_left;    /* The messages that the current step may still examine. */
    bool is_partial;       /* See struct forwarded_destinations. */
    /* The numbers of the destinations and then of q. The first `found` entries are overwritten with
     * the holders. */
    uint64_t queues[FORWARDED_REACH_MAX + 1];
    uint32_t count, next, found;
    /* The progress in queues[next]. */
    uint64_t examined;
    bool has_seen, has_match;
    struct uuid seen;
};

static struct search *
search_new(const struct state *s, const struct queue *q)
{
    struct search *search = mem_calloc(1, sizeof *search);
    struct forwarded_destinations destinations;
    forwarded_find_destinations(s, q, &destinations);
    for (uint32_t i = 0; i < destinations.count; i++)
        search->queues[search->count++] = destinations.all[i]->number;
    search->queues[search->count++] = q->number;
    search->is_partial = destinations.is_partial;
    return search;
}

static enum scan_action
examine_cb(void *ctx, struct message *m)
{
    struct search *search = ctx;
    const struct queue *q = search->q;
    if (search->step_left == 0)
        return SCAN_STOP;
    search->step_left--;
    search->examined++;
    /* A queue with a dead-letter exchange is a work queue, to which expired messages come when due. */
    search->has_match = m->queue != q
                            ? origin_matches(m, slice_from_text(q->name))
                            : origin_of(m).name.size > 0 &&
                                  (origin_of(m).reason != DEAD_EXPIRED || !queue_forwards(q));
    return search->has_match ? SCAN_STOP : SCAN_CONTINUE;
}

/* Continues the search in `in`, newest message first. Returns ST_OK when search->has_match is
 * decided, ST_AGAIN if a read is pending or the step is used up, or an error of scan_range(). */
static enum status
search_queue(struct broker *b, struct search *search, const struct queue *in)
{
    /* If the command's queue is a dead-letter-queue and has no match, the command fails anyway. */
    bool is_likely = in != search->q || (!queue_is_dead_target(in->state, in) &&
                                         senders_have_dead_letters_for(in->state, in));
    uint64_t max = is_likely ? UINT64_MAX : UNLIKELY_MESSAGES_MAX;
    struct scan_range range = scan_range_of(in->state, in, false);
    range.is_backward = true;
    while (search->examined < max) {
        struct scan_progress progress;
        range.after = search->has_seen ? &search->seen : NULL;
        search->step_left = (uint32_t)min_u64(search->step_left, max - search->examined);
        enum status st = search->step_left == 0
                             ? ST_AGAIN
                             : scan_range(b, &range, examine_cb, search, &progress);
        if (st != ST_OK || search->has_match || progress.is_end)
            return st;
        search->seen = progress.seen;
        search->has_seen = true;
    }
    return ST_OK;
}

/* Sends the reply for an error of search_queue(), and frees the command. */
static void
fail_search(struct command *command, const struct queue *q, enum status st)
{
    unsigned code = scan_failure(st);
    command_refuse(command, code,
                   "cannot find the dead letters of %s. %s To skip the search, name the queue "
                   "that holds them: 'dlq redrive QUEUE --all --filter origin=%s', or origin=* "
                   "for those of all queues",
                   q->name, failure_text(code), q->name);
}

/* Returns true if the search is complete. Otherwise takes ownership of the command. */
static bool
search_step(struct command *command, struct search *search, const struct queue *q)
{
    struct broker *b = command_broker(command);
    search->q = q;
    search->step_left = STEP_MESSAGES;
    for (; search->next < search->count; search->next++) {
        const struct queue *in = state_queue(q->state, search->queues[search->next]);
        if (in == NULL || (in == q && (search->found > 0 || search->is_partial)))
            continue;
        enum status st = search_queue(b, search, in);
        if (st != ST_OK) {
            if (st != ST_AGAIN || node_now_ms() + SEARCH_MARGIN_MS >= command->deadline_ms) {
                fail_search(command, q, st);
                return false;
            }
            if (search->step_left > 0)
                return command_has_scanned(command, st, command_run);
            if (!command_begin_op(command))
                return false;
            command->then_cb = command_run;
            command_wait_batch(command, broker_barrier(b));
            return false;
        }
        if (search->has_match)
            search->queues[search->found++] = in->number;
        search->examined = 0;
        search->has_seen = search->has_match = false;
    }
    return true;
}

/* Chooses the only holder on which the caller has one of the permissions. Several holders can have
 * copies of the same message, so only the operator can choose among them. On failure, sends an error
 * reply, frees the command and returns NULL. */
static const struct queue *
choose_holder(struct command *command, const struct search *search, uint8_t permissions)
{
    const struct queue *q = search->q, *chosen = NULL;
    struct bytes names = {0};
    unsigned count = 0;
    for (uint32_t i = 0; i < search->found; i++) {
        const struct queue *holder = state_queue(q->state, search->queues[i]);
        if (holder == NULL || !caller_has(command, permissions, holder->name))
            continue;
        chosen = holder;
        if (count++ < FORWARDED_HOLDERS_MAX)
            bytes_printf(&names, "%s%s", count > 1 ? ", " : " with one of ", holder->name);
    }
    bool is_ambiguous = count > 1 || search->is_partial;
    if (is_ambiguous)
        command_fail(
            command, EXIT_REFUSED,
            "the dead-letter exchange of %s leads to several queues, which can hold copies "
            "of the same message: use 'dlq groups QUEUE' or 'dlq redrive QUEUE --filter "
            "origin=%s'%.*s",
            q->name, q->name, (int)names.size, count > 0 ? (const char *)names.data : "");
    else if (count == 0)
        command_refuse(command, FAILURE_DENIED,
                       "the dead letters of %s are in a destination of its dead-letter exchange: "
                       "the command needs the same permission on that queue",
                       q->name);
    bytes_fini(&names);
    return is_ambiguous ? NULL : chosen;
}

bool
command_find_forwarded(struct command *command,
                       const struct queue *q,
                       uint8_t permissions,
                       struct forwarded_scope *ret)
{
    const struct state *s = command_state(command);
    command->then_cb = NULL; /* An earlier step of the search may have set it. */
    *ret = (struct forwarded_scope){command_filters_origin(command) ? q : NULL, ""};
    if (ret->holder != NULL || (queue_dead_letters(s, q) > 0 && !forward_is_flowing(q)))
        return true;
    if (command->context == NULL)
        command->context = search_new(s, q);
    struct search *search = command->context;
    if (!search_step(command, search, q))
        return false;
    if (search->found == 0 && !search->is_partial)
        return true;
    const struct queue *holder = choose_holder(command, search, permissions);
    if (holder == NULL)
        return false;
    *ret = (struct forwarded_scope){holder, holder != q ? q->name : ""};
    return caller_require(command, permissions, holder->name);
}

static enum status
find_in(struct broker *b,
        struct forwarded_scope scope,
        const struct uuid *id,
        unsigned flags,
        struct message **ret_message)
{
    struct message *m = NULL;
    enum status st = scan_find(b, scope.holder, id, FIND_LIVE | flags, &m);
    if (st != ST_OK)
        return st;
    if (!origin_matches(m, slice_from_text(scope.origin))) {
        scan_release(b, m);
        return ST_NOTFOUND;
    }
    *ret_message = m;
    return ST_OK;
}

static enum status
find_message(const struct command *command,
             const struct queue *q,
             const struct uuid *id,
             unsigned flags,
             struct message **ret_message)
{
    struct broker *b = command_broker(command);
    struct forwarded_destinations to;
    forwarded_find_destinations(q->state, q, &to);
    enum status st = find_in(b, (struct forwarded_scope){q, ""}, id, flags, ret_message);
    for (uint32_t i = 0; i < to.count && st == ST_NOTFOUND; i++)
        if (caller_has(command, ACCESS_MANAGE, to.all[i]->name))
            st = find_in(b, (struct forwarded_scope){to.all[i], q->name}, id, flags, ret_message);
    return st;
}

/* Checks that m can return to its origin. On failure, releases m, sends an error reply, frees the
 * command and returns false. */
static bool
admit_return(struct command *command, struct message *m)
{
    struct broker *b = command_broker(command);
    const struct queue *origin = origin_queue(m);
    const char *obstacle = origin == NULL                ? "its origin no longer exists"
                           : m->is_damaged               ? "its body is corrupt"
                           : m->state != MESSAGE_WAITING ? "it is in flight"
                                                         : NULL;
    unsigned code = obstacle != NULL ? 0
                    : !forwarded_may_return(b, command->grant.credential, 1u << DEAD_EXPIRED, m)
                        ? FAILURE_DENIED
                        : trim_check_keeps(origin->settings, origin);
    if (obstacle == NULL && code == 0)
        return true;
    scan_release(b, m);
    if (obstacle != NULL)
        command_fail(command, EXIT_REFUSED, "cannot redrive the message: %s", obstacle);
    else if (code == FAILURE_DENIED)
        command_refuse(command, code,
                       "this command requires the publish or manage permission on '%s'",
                       origin->name);
    else
        command_fail_code(command, code);
    return false;
}

static void
reply_dry(struct command *command, const struct queue *holder, const struct queue *origin)
{
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", holder->name);
    json_put_string(&w, "id", command->args[0]);
    json_put_u64(&w, "redriven", 1);
    json_put_bool(&w, "forwarded", true);
    json_put_bool(&w, "dry_run", true);
    json_object_end(&w);
    bytes_printf(&command->text, "would be redriven: %s in queue %s, to %s", command->args[0],
                 holder->name, origin->name);
    command_reply_query(command);
}

void
command_redrive_forwarded(struct command *command, const struct queue *q, const struct uuid *id)
{
    struct broker *b = command_broker(command);
    bool is_dry = command->options.is_dry_run;
    struct message *m = NULL;
    enum status st = find_message(command, q, id, is_dry ? 0 : FIND_PAGE_IN, &m);
    if (!command_has_scanned(command, st, command_run))
        return;
    if (st == ST_NOTFOUND && dead_letters_are_foreign(q->state, q))
        command_fail_code(command, FAILURE_IS_DLQ);
    else if (st != ST_OK)
        command_fail_status(command, st, "there is no such message in the DLQ");
    if (st != ST_OK || !admit_return(command, m))
        return;
    const struct queue *holder = m->queue;
    const struct queue *origin = origin_queue(m);
    if (is_dry) {
        scan_release(b, m);
        reply_dry(command, holder, origin);
        return;
    }
    const struct task_spec spec = {.kind = TASK_REDRIVE,
                                   .credential = command->grant.credential,
                                   .target = slice_from_text(origin->name),
                                   .reasons = (uint8_t)(1u << origin_of(m).reason),
                                   .max = 1,
                                   .only = m};
    admin_op_end(b, &command->charge); /* The task counts against max-admin-operations instead. */
    command_reply_start(command, holder, &spec, broker_start_task(b, holder, &spec));
}

void
command_put_holders(const struct command *command,
                    struct json_writer *w,
                    struct bytes *text,
                    const struct queue *q)
{
    const struct forwarded_holders all = forwarded_find_holders(q->state, q);
    struct forwarded_holders holders = {.count = 0};
    for (unsigned i = 0; i < all.count; i++)
        if (caller_has(command, ACCESS_TO_SEE, all.all[i].queue->name))
            holders.all[holders.count++] = all.all[i];
    if (holders.count == 0)
        return;
    json_array_begin(w, "dead_letters_in");
    for (const struct forwarded_holder *h = holders.all; h < holders.all + holders.count; h++) {
        json_object_begin(w, NULL);
        json_put_string(w, "queue", h->queue->name);
        json_put_u64(w, "count", h->count);
        json_put_bool(w, "exact", h->is_exact);
        if (forwarded_is_retry_queue(h->queue))
            json_put_bool(w, "delay_queue", true);
        json_object_end(w);
        if (text != NULL)
            bytes_printf(text, "\ndead letters in the queue %s: %s%llu; see 'dlq groups %s'",
                         h->queue->name, h->is_exact ? "" : "at least ",
                         (unsigned long long)h->count,
                         holders.count == 1 ? q->name : h->queue->name);
    }
    json_array_end(w);
}
