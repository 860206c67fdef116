/* Checks and applies transactions. The checks run from the cheapest to the most expensive, and
 * queues are created only after every check that does not need them has passed.
 *
 * The sends get no credit for the space that the transaction's own acks will free. A transaction
 * is thus admitted only if its sends would also be admitted one after another.
 *
 * The sends of a plain publish with has_send_results are independent. Each is checked and stored
 * before the next. The request ends with its turn, which breaks the connection's chain. The other
 * clients thus do not wait behind thousands of pipelined messages that each have many copies. The
 * settlements of such a request take effect between its sends, for as long as the chain is intact. */
#include "broker/client/transaction.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "base/text/virtual_host.h"
#include "broker/backlog/wakeups.h"
#include "broker/client/link.h"
#include "broker/consumer/client.h"
#include "broker/core/connection.h"
#include "broker/core/internal.h"
#include "broker/core/outbox.h"
#include "broker/delivery/forward.h"
#include "broker/delivery/settle.h"
#include "broker/delivery/withdrawn_jobs.h"
#include "broker/publish/admission.h"
#include "broker/publish/duplicates.h"
#include "broker/publish/publish.h"
#include "broker/publish/space_check.h"
#include "broker/publish/unroutable.h"
#include "broker/tenant/authz.h"
#include "broker/tenant/publish_rate.h"
#include "broker/topic/fanout.h"
#include "broker/topic/route.h"
#include "filter/view.h"
#include "queue/topic/subscription.h"
#include "queue/topic/topic.h"
#include "rpc/transaction.h"

#include <stdlib.h>
#include <string.h>

/* An upper bound on the records that create a queue or topic, including the audit event. */
#define CREATION_BYTES   4096
/* An upper bound on the records of one settlement without a reason. */
#define SETTLEMENT_BYTES (2 * BATCH_RECORD_FIXED_BYTES)
/* A request takes no further lookup once its reply has this many bytes of routes. */
#define LOOKUP_BYTES     (64u << 10)

_Static_assert(LIMIT_TRANSACTION_BYTES <= BATCH_GROUP_MAX_BYTES,
               "a transaction must fit in one log entry");

/* The state of handling one transaction. */
struct commit {
    struct broker *b;
    struct request *r;
    struct transaction *t;
    struct credential credential;
    struct actor actor;
    struct tenant *tenant;
    /* The queue or topic of each target, or NULL if it does not exist. */
    struct leader_queue **queues;
    struct route *routes; /* The route of each send. NULL unless one goes to an exchange or host. */
    struct queue *failed; /* The queue that has rejected a routed send, or NULL. */
    uint64_t size_bytes;  /* Upper bounds on the records and the copies of topic messages. */
    uint64_t copies;
    uint64_t route_steps;
    bool is_sync;
    bool breaks_chain;
    bool has_failure; /* True if the sender will report a failure to its client. */
    uint32_t settled; /* The number of independent settlements that have a result. */
};

static struct leader_queue *
queue_of(const struct commit *x, uint32_t send)
{
    return x->queues[x->t->sends[send].target];
}

static struct slice
name_of(const struct commit *x, uint32_t target)
{
    return slice_of(x->t->targets[target].name, x->t->targets[target].name_size);
}

/* Returns true if the target stands for the queues that the routing keys of a message name. */
static bool
is_host(const struct commit *x, uint32_t target)
{
    return x->queues[target] == NULL && x->t->has_send_results &&
           slice_begins_with(name_of(x, target), TRANSACTION_HOST_PREFIX) &&
           name_of(x, target).size <= strlen(TRANSACTION_HOST_PREFIX) + VIRTUAL_HOST_BYTES;
}

/* Returns the queue or topic that has just rejected a send, or NULL. */
static struct queue *
rejecter_of(const struct commit *x, uint32_t send)
{
    return x->failed == NULL && queue_of(x, send) != NULL ? queue_of(x, send)->queue : x->failed;
}

static void
count_rejection(const struct commit *x, uint32_t send, enum failure code)
{
    struct queue *q = rejecter_of(x, send);
    if (q != NULL)
        rejections_add_publish(x->b, q, x->tenant, &x->t->sends[send].publish, code);
}

/* Records in the reply which send has caused the error `code`, and returns the code. */
static enum failure
fail_send(const struct commit *x, uint32_t send, enum failure code)
{
    x->r->reply.number = send + 1;
    count_rejection(x, send, code);
    return code;
}

static enum failure
fail_target(const struct commit *x, uint32_t target, enum failure code)
{
    for (uint32_t i = 0; i < x->t->send_count; i++)
        if (x->t->sends[i].target == target)
            return fail_send(x, i, code);
    return code;
}

/* --- Settlements --- */

/* Returns the logged-in consumer that settlement i names, or NULL. */
static struct client *
consumer_client(const struct commit *x, uint32_t i)
{
    const struct rpc_msg *rpc = &x->r->rpc;
    struct client *c = client_find(
        x->b, rpc->origin, rpc_client_id(rpc_connection(rpc->conn), x->t->settlements[i].client));
    return c != NULL && c->phase == CLIENT_OPEN && c->consumer != NULL ? c : NULL;
}

static int
compare_addresses(const void *a, const void *b)
{
    uintptr_t x = *(const uintptr_t *)a;
    uintptr_t y = *(const uintptr_t *)b;
    return (x > y) - (x < y);
}

/* Sorts the array, and returns true if it contains an address twice. */
static bool
has_repetition(uintptr_t *addresses, uint32_t count)
{
    qsort(addresses, count, sizeof *addresses, compare_addresses);
    for (uint32_t i = 1; i < count; i++)
        if (addresses[i] == addresses[i - 1])
            return true;
    return false;
}

/* Returns true if a message that is no longer in flight to c was certainly deleted while c had it. c
 * may be NULL. If c has ended or has lost any delivery in another way, a second consumer may have
 * processed the message. */
static bool
was_deleted(const struct client *c, const struct uuid *id)
{
    return c != NULL && !c->has_lost_delivery && queue_message(c->lq->queue, id) == NULL;
}

/* Checks that each settlement refers to a different delivery that is still in flight. Returns 0 or
 * an error code. */
static enum failure
check_settlements(struct commit *x)
{
    uint32_t count = x->t->settlement_count;
    if (count == 0)
        return FAILURE_NONE;
    uintptr_t *messages = mem_calloc(count, sizeof *messages);
    uint32_t found = 0;
    enum failure code = FAILURE_NONE;
    for (uint32_t i = 0; i < count && code == FAILURE_NONE; i++) {
        const struct settle_fields *settle = &x->t->settlements[i].settle;
        const struct client *c = consumer_client(x, i);
        const struct message *m = c == NULL ? NULL : settle_find_delivery(c, settle);
        if (m == NULL && settle->may_be_deleted && was_deleted(c, &settle->id))
            continue;
        code = m == NULL ? FAILURE_DELIVERY_ENDED : settle_check_outcome(c, m, settle);
        x->is_sync = x->is_sync || (m != NULL && m->fields.durability == 2);
        messages[found++] = (uintptr_t)m;
    }
    if (code == FAILURE_NONE && has_repetition(messages, found))
        code = FAILURE_DELIVERY_ENDED;
    mem_free(messages);
    return code;
}

/* Marks the deliveries of a transaction that has failed with `code` if one of its targets is full
 * or unavailable. The retries that follow then use up no attempts (broker/delivery/retry.c). */
static void
mark_awaiting_target(const struct commit *x, enum failure code)
{
    enum failure_kind kind = failure_kind(code);
    if (x->r->reply.number == 0 || (kind != FAILURE_KIND_FULL && kind != FAILURE_KIND_SERVER))
        return;
    for (uint32_t i = 0; i < x->t->settlement_count; i++) {
        const struct client *c = consumer_client(x, i);
        struct message *m =
            c == NULL ? NULL : settle_find_delivery(c, &x->t->settlements[i].settle);
        if (m != NULL)
            m->awaits_target = true;
    }
}

static void
apply_settlement(const struct commit *x, struct client *c, const struct settle_fields *settle)
{
    struct message *m = settle_find_delivery(c, settle);
    if (m != NULL)
        (void)settle_apply(x->b, c, m, settle);
    else
        (void)withdrawn_jobs_settle(x->b, c, &settle->id);
    /* The consumer's gateway must see the reply before a redelivery of the message. */
    c->last_required_batch = batch_open_number(x->b);
}

/* --- Targets --- */

/* Returns the parameters with which a link would attach to target i. */
static struct link_fields
link_of(const struct commit *x, uint32_t i)
{
    const struct transaction_target *target = &x->t->targets[i];
    struct link_fields link = {
        .name_size = target->name_size,
        .actor = x->actor,
        .key = x->credential.key,
        .generation = x->credential.generation,
        .may_create = target->may_create,
        .may_share_topic_name = target->may_share_topic_name,
        .options = target->options,
        .verdict = target->verdict,
    };
    memcpy(link.name, target->name, target->name_size);
    return link;
}

static struct leader_queue *
find_target(const struct commit *x, uint32_t i)
{
    const struct queue *q = state_queue_by_name(x->b->state, name_of(x, i));
    return q == NULL ? NULL : leader_queue_use(q);
}

static bool
is_optional(const struct commit *x, uint32_t target)
{
    return x->t->has_send_results && x->t->targets[target].is_optional;
}

/* Checks the permission for target i and looks it up. Returns 0 or an error code. */
static enum failure
check_target(struct commit *x, uint32_t i)
{
    if (is_host(x, i) && x->tenant != NULL)
        return FAILURE_NONE; /* check_names() checks each queue. */
    struct link_fields link = link_of(x, i);
    struct leader_queue *lq = find_target(x, i);
    /* x->tenant is NULL if the sender is a consumer that logged in with a queue
     * password. Such a password does not allow publishing. */
    enum failure code = x->tenant == NULL ? FAILURE_DENIED
                                          : link_check_target(x->b, &link, ROLE_PUBLISHER,
                                                              lq == NULL ? NULL : lq->queue);
    if (code == FAILURE_NONE)
        x->queues[i] = lq;
    bool is_missing =
        code == FAILURE_NO_QUEUE || code == FAILURE_NO_TOPIC || code == FAILURE_TOPIC_ADDRESS;
    return is_missing && is_optional(x, i) ? FAILURE_NONE : code;
}

static enum failure
check_targets(struct commit *x)
{
    for (uint32_t i = 0; i < x->t->target_count; i++) {
        enum failure code = check_target(x, i);
        if (code != FAILURE_NONE)
            return fail_target(x, i, code);
    }
    return FAILURE_NONE;
}

static enum failure
create_targets(struct commit *x)
{
    for (uint32_t i = 0; i < x->t->target_count; i++) {
        if (x->queues[i] != NULL || is_optional(x, i))
            continue;
        struct link_fields link = link_of(x, i);
        enum failure code = find_target(x, i) != NULL ? 0 : link_create_target(x->b, &link);
        if (code != FAILURE_NONE)
            return fail_target(x, i, code);
        x->queues[i] = find_target(x, i);
    }
    return FAILURE_NONE;
}

/* Routes with more work would use up a full filter pace by themselves, so no retry could succeed. */
static bool
is_within_limits(const struct commit *x)
{
    return x->size_bytes <= BATCH_GROUP_MAX_BYTES && x->copies <= LIMIT_TRANSACTION_COPIES &&
           x->route_steps < FILTER_STEPS_MAX;
}

/* Returns true if the transaction's records fit in one log entry, and its topics have few enough
 * subscriptions. A target that does not exist yet counts as a topic without subscriptions. So
 * does an exchange, until keep_route() adds its copies. */
static bool
is_small_enough(struct commit *x)
{
    const struct transaction *t = x->t;
    uint64_t size_bytes = 0;
    uint64_t copies = 0;
    for (uint32_t i = 0; i < t->target_count; i++) {
        if (x->queues[i] == NULL)
            size_bytes += CREATION_BYTES;
        else if (x->queues[i]->queue->topic != NULL)
            size_bytes += fanout_max_bytes(x->queues[i]->queue, 0);
    }
    for (uint32_t i = 0; i < t->send_count; i++) {
        const struct leader_queue *lq = queue_of(x, i);
        size_bytes += transaction_send_bytes(&t->sends[i].publish);
        if (lq != NULL && lq->queue->topic == NULL)
            continue;
        /* A topic message also has an envelope, and may cause a TOPIC_TRIM record. */
        size_bytes += ENVELOPE_HEADER_BYTES + ENVELOPE_ORIGIN_BYTES + BATCH_RECORD_FIXED_BYTES;
        if (lq == NULL || topic_is_exchange(lq->queue))
            continue;
        size_bytes += fanout_max_bytes(lq->queue, 1) - fanout_max_bytes(lq->queue, 0);
        if (unroutable_concerns_topic(lq->queue))
            size_bytes +=
                unroutable_max_bytes(x->b, slice_from_text(lq->queue->name), &t->sends[i].publish);
        copies += lq->queue->topic->subscription_count;
    }
    for (uint32_t i = 0; i < t->settlement_count; i++)
        size_bytes += transaction_settlement_bytes(&t->settlements[i].settle);
    x->size_bytes = size_bytes;
    x->copies = copies;
    return is_within_limits(x);
}

/* --- Sends --- */

static void
apply_defaults(const struct commit *x, const struct queue *q, struct publish_fields *publish)
{
    struct message_fields *f = &publish->fields;
    publish->producer.seq = 0;
    if (!x->t->is_plain_publish) {
        if (publish->uses_default_durability)
            f->durability = (uint8_t)q->settings[SETTING_DEFAULT_DURABILITY];
        publish->uses_default_durability = false;
        if (f->durability == 0)
            f->durability = 1;
    }
    publish_apply_defaults(x->b, q, publish);
}

/* Applies the settings of the targets to the sends. Returns 0, or an error code if the ids that
 * content-dedup has added make the transaction too large. */
static enum failure
complete_sends(struct commit *x)
{
    bool has_grown = false;
    for (uint32_t i = 0; i < x->t->send_count; i++) {
        struct publish_fields *publish = &x->t->sends[i].publish;
        uint8_t dedup_size = publish->dedup_size;
        if (queue_of(x, i) != NULL)
            apply_defaults(x, queue_of(x, i)->queue, publish);
        has_grown = has_grown || publish->dedup_size > dedup_size;
    }
    return has_grown && !is_small_enough(x) ? FAILURE_TRANSACTION_SIZE : FAILURE_NONE;
}

/* A real transaction never overdraws a rate quota, because its client learns that the commit
 * failed. */
static bool
may_overdraw(const struct transaction *t)
{
    return t->is_plain_publish && t->send_count > 0 && t->sends[0].publish.may_overdraw;
}

/* If send i repeats a message that its queue or topic has already stored, sets the send's id to
 * that of the original message and returns true. Otherwise zeroes the id. */
static bool
resolve_duplicate(const struct commit *x, uint32_t i)
{
    struct transaction_send *send = &x->t->sends[i];
    const struct dedup *original =
        queue_of(x, i) == NULL
            ? NULL
            : duplicates_find_original(x->b, queue_of(x, i)->queue, &send->publish);
    send->id = original != NULL ? original->id : (struct uuid){{0}};
    return original != NULL;
}

/* Resolves the duplicates, and charges the other sends to the
 * tenant's rate quotas. Returns 0 or an error code. */
static enum failure
admit_rate(struct commit *x)
{
    uint32_t last = 0;
    unsigned messages = 0;
    uint64_t size_bytes = 0;
    for (uint32_t i = 0; i < x->t->send_count; i++) {
        struct publish_fields *publish = &x->t->sends[i].publish;
        if (queue_of(x, i) != NULL)
            queue_of(x, i)->used_ms = x->b->clock.time_ms;
        x->is_sync = x->is_sync || publish->fields.durability == 2;
        if (resolve_duplicate(x, i))
            continue;
        last = i;
        messages++;
        size_bytes += publish->body->size;
    }
    enum failure code = messages == 0 ? 0
                                      : publish_rate_admit(x->b, x->tenant, messages, size_bytes,
                                                           may_overdraw(x->t));
    return code == FAILURE_NONE ? FAILURE_NONE : fail_send(x, last, code);
}

static void
admit_message(struct leader_queue *lq, const struct publish_fields *publish, uint64_t cost_bytes)
{
    lq->admitted.messages++;
    lq->admitted.body_bytes += (uint32_t)admission_length_bytes(publish);
    lq->admitted.memory_bytes += cost_bytes;
    lq->admitted.disk_bytes += cost_bytes;
}

/* Counts a send that has just passed admission_check() as stored. For a topic, that check
 * has left the results of the filters in lq->fanout.matches or in the latest route. */
static void
admit_send(struct broker *b, struct leader_queue *lq, const struct publish_fields *publish)
{
    const struct topic *t = lq->queue->topic;
    uint64_t cost_bytes = (uint64_t)publish->body->size + MESSAGE_COST_BYTES;
    struct memory_charge charge = admission_charge(publish);
    if (t != NULL)
        charge = fanout_charge(b, lq, publish, charge);
    b->memory.pending.resident_bytes += charge.resident_bytes;
    b->memory.pending.stored_bytes += charge.stored_bytes;
    b->memory.pending.dedup_bytes += charge.dedup_bytes;
    lq->admitted.memory_bytes += charge.dedup_bytes;
    if (t == NULL) {
        admit_message(lq, publish, cost_bytes);
        return;
    }
    lq->admitted.disk_bytes += cost_bytes;
    if (topic_is_exchange(lq->queue)) {
        for (uint32_t i = 0; i < route_latest(b)->count; i++)
            if (route_queue(b, i) != NULL)
                admit_message(leader_queue_use(route_queue(b, i)), publish, cost_bytes);
        return;
    }
    for (uint32_t i = 0; i < t->reader_count; i++) {
        const struct queue *q = t->readers[i]->queue;
        if (q != NULL && subscription_is_selected(t, i, lq->fanout.matches))
            admit_message(leader_queue_use(q), publish, cost_bytes);
    }
}

static void
admit_names(struct broker *b, const struct publish_fields *publish)
{
    for (uint32_t i = 0; i < route_latest(b)->count; i++)
        if (route_queue(b, i) != NULL)
            admit_send(b, leader_queue_use(route_queue(b, i)), publish);
}

/* Reverses all calls of admit_send(). */
static void
clear_admitted(const struct commit *x)
{
    x->b->memory.pending = (struct memory_charge){0};
    for (uint32_t i = 0; x->routes != NULL && i < x->t->send_count; i++) {
        route_restore(x->b, &x->routes[i]);
        for (uint32_t k = 0; k < x->routes[i].count; k++)
            if (route_queue(x->b, k) != NULL)
                leader_queue_use(route_queue(x->b, k))->admitted = (struct admitted){0};
    }
    for (uint32_t i = 0; i < x->t->target_count; i++) {
        if (x->queues[i] == NULL)
            continue;
        const struct topic *t = x->queues[i]->queue->topic;
        x->queues[i]->admitted = (struct admitted){0};
        if (topic_is_exchange(x->queues[i]->queue))
            continue;
        for (uint32_t k = 0; t != NULL && k < t->reader_count; k++)
            if (t->readers[k]->queue != NULL)
                leader_queue_use(t->readers[k]->queue)->admitted = (struct admitted){0};
    }
}

/* Finds the route of a send to a host, and checks the permission for each of its queues. */
static struct admission_result
check_names(struct commit *x, const struct transaction_send *send, const struct admission *how)
{
    struct slice host = slice_after(name_of(x, send->target), strlen(TRANSACTION_HOST_PREFIX));
    struct admission_result admission = route_check_names(x->b, host, true, &send->publish, how);
    struct link_fields link = link_of(x, send->target);
    for (uint32_t i = 0; i < route_latest(x->b)->count; i++) {
        const struct queue *q = route_destination(x->b, i)->queue;
        link.name_size = (uint16_t)strlen(q->name);
        memcpy(link.name, q->name, link.name_size);
        work_charge(x->b, WORK_DECISION_STEPS);
        enum failure code = link_check_target(x->b, &link, ROLE_PUBLISHER, q);
        if (code != FAILURE_NONE) {
            route_clear_failed(x->b);
            return (struct admission_result){SEND_FAILED, code};
        }
    }
    return admission;
}

/* A send to a host has no target that could count a rejection of all its copies together. The first
 * queue of the latest route then counts it. */
static void
blame_first_copy(struct commit *x)
{
    if (x->failed == NULL && route_latest(x->b)->count > 0)
        x->failed = route_destination(x->b, 0)->queue;
}

/* Checks that the target of send i can accept it, and sets the send's result. Returns 0, or the
 * error code of SEND_FAILED. */
static enum failure
check_send(struct commit *x, uint32_t i)
{
    struct transaction_send *send = &x->t->sends[i];
    const struct leader_queue *lq = queue_of(x, i);
    const struct admission how = {
        .tenant = x->tenant,
        .allows_partial = x->t->has_send_results,
        .route = send->route != NULL ? blob_slice(send->route) : slice_of(NULL, 0),
    };
    struct admission_result admission = {.result = SEND_UNROUTABLE};
    send->publish.if_unroutable = send->is_kept       ? UNROUTABLE_KEEP
                                  : send->is_returned ? UNROUTABLE_RETURN
                                                      : UNROUTABLE_DROP;
    route_clear_failed(x->b);
    if (lq != NULL)
        admission = admission_check(x->b, lq, &send->publish, &how);
    else if (is_host(x, send->target))
        admission = check_names(x, send, &how);
    x->failed = route_latest(x->b)->failed;
    if (admission.result == SEND_FAILED && admission.code != FAILURE_DENIED && lq == NULL)
        blame_first_copy(x);
    send->result = (uint8_t)admission.result;
    send->code = (uint16_t)admission.code;
    return admission.result == SEND_FAILED ? admission.code : FAILURE_NONE;
}

/* Keeps the route of send i, which has just passed check_send(), for apply(). Returns 0 or
 * FAILURE_TRANSACTION_SIZE. */
static enum failure
keep_route(struct commit *x, uint32_t i)
{
    if (x->routes == NULL)
        x->routes = mem_calloc(x->t->send_count, sizeof *x->routes);
    x->routes[i] = route_keep(x->b);
    x->copies += x->routes[i].count;
    x->route_steps += x->routes[i].steps;
    if (x->routes[i].count == 0)
        x->size_bytes +=
            unroutable_max_bytes(x->b, name_of(x, x->t->sends[i].target), &x->t->sends[i].publish);
    if (queue_of(x, i) != NULL)
        x->size_bytes += BATCH_RECORD_FIXED_BYTES + ROUTE_ENTRY_BYTES * x->routes[i].copies;
    else
        x->size_bytes += transaction_send_bytes(&x->t->sends[i].publish) * x->routes[i].copies;
    if (is_within_limits(x))
        return FAILURE_NONE;
    if (queue_of(x, i) == NULL)
        blame_first_copy(x);
    return FAILURE_TRANSACTION_SIZE;
}

/* Stores a send to a host. Each copy logs the body, so the further ones overdraw the byte rate. */
static void
store_by_names(const struct commit *x, struct publish_fields *publish)
{
    uint64_t further = excess_u64(route_latest(x->b)->copies, 1);
    (void)publish_rate_admit(x->b, x->tenant, 0, further * publish->body->size, true);
    route_publish_names(x->b, x->tenant, publish);
}

/* Stores a send that has passed check_send(), or counts the reason why no queue gets it. */
static void
store_send(const struct commit *x, uint32_t i)
{
    struct transaction_send *send = &x->t->sends[i];
    struct leader_queue *lq = queue_of(x, i);
    uint64_t required_batch;
    /* The retry of a rejected or returned message must not be confirmed as a duplicate. */
    if (send->result != SEND_STORED && x->t->has_send_results)
        send->publish.dedup_size = 0;
    if (send->result == SEND_UNROUTABLE && lq == NULL)
        unroutable_keep(x->b, name_of(x, send->target), x->tenant, &send->publish);
    if (is_host(x, send->target))
        store_by_names(x, &send->publish);
    else if (lq == NULL)
        route_count_missing(x->b, name_of(x, send->target));
    else if (send->result == SEND_STORED || topic_is_exchange(lq->queue))
        send->id = publish_message(x->b, lq, x->tenant, &send->publish, &required_batch);
    else
        rejections_add(x->b, lq->queue, x->tenant, send->code, 1);
}

/* Checks that the queues and topics can accept all sends together. A send that repeats an earlier
 * send of the same transaction is counted like a new message. Returns 0 or an error code. */
static enum failure
check_capacity(struct commit *x)
{
    enum failure code = FAILURE_NONE;
    for (uint32_t i = 0; i < x->t->send_count && code == FAILURE_NONE; i++) {
        const struct publish_fields *publish = &x->t->sends[i].publish;
        struct leader_queue *lq = queue_of(x, i);
        if (!uuid_is_zero(&x->t->sends[i].id))
            continue; /* A duplicate needs no capacity. */
        bool is_exchange = lq != NULL && topic_is_exchange(lq->queue);
        bool is_by_names = is_host(x, x->t->sends[i].target);
        code = check_send(x, i);
        if (lq != NULL)
            admission_explain(x->b, lq, publish, code, &x->r->reply.late);
        if (code == FAILURE_NONE && (is_exchange || is_by_names))
            code = keep_route(x, i);
        if (code != FAILURE_NONE)
            (void)fail_send(x, i, code);
        else if (is_by_names)
            admit_names(x->b, publish);
        else if (is_exchange || x->t->sends[i].result == SEND_STORED)
            admit_send(x->b, lq, publish);
    }
    clear_admitted(x);
    return code;
}

/* --- Independent sends --- */

static bool
has_independent_sends(const struct transaction *t)
{
    return t->is_plain_publish && t->has_send_results;
}

/* Checks and stores send i. used_bytes is the size of the request's earlier records. Returns 0 or
 * an error code. */
static enum failure
publish_send(struct commit *x, uint32_t i, size_t used_bytes)
{
    struct transaction_send *send = &x->t->sends[i];
    struct publish_fields *publish = &send->publish;
    enum failure code = queue_of(x, i) != NULL ? 0 : check_target(x, send->target);
    struct leader_queue *lq = queue_of(x, i);
    if (code != FAILURE_NONE || (lq == NULL && !is_optional(x, send->target)))
        return code != FAILURE_NONE ? code : FAILURE_NO_QUEUE;
    if (lq != NULL) {
        lq->used_ms = x->b->clock.time_ms;
        apply_defaults(x, lq->queue, publish);
        if ((i > 0 && !work_may_continue(x->b)) ||
            !admission_fits_entry(lq->queue, 1, used_bytes + publish->body->size))
            return FAILURE_TRANSACTION_SIZE;
    } else if (i > 0 && (!work_may_continue(x->b) || used_bytes > ROUTE_NAMES_SPARE_BYTES)) {
        return FAILURE_TRANSACTION_SIZE;
    }
    if (resolve_duplicate(x, i))
        return FAILURE_NONE;
    code = publish_rate_admit(x->b, x->tenant, 1, publish->body->size, may_overdraw(x->t));
    if (code == FAILURE_NONE)
        code = check_send(x, i);
    /* A length limit must not count the earlier sends for which a consumer is ready. */
    if (code == FAILURE_NONE && send->result == SEND_OVERFLOWED && !list_is_empty(&x->b->dirty)) {
        dispatch_dirty(x->b);
        code = check_send(x, i);
    }
    if (code != FAILURE_NONE)
        return code;
    store_send(x, i);
    if (lq != NULL && lq->queue->topic == NULL && send->result == SEND_STORED)
        dispatch_soon(x->b, lq);
    return FAILURE_NONE;
}

/* Sets the route of the lookup i. Returns an error code only if the lookup must be repeated, because
 * the commit reports the other errors. The limits of the queues also matter only at the commit. */
static enum failure
look_up_route(struct commit *x, uint32_t i)
{
    struct transaction_send *send = &x->t->sends[i];
    const struct admission how = {x->tenant, ADMIT_PROGRESS, .allows_partial = true};
    blob_put(send->route);
    send->route = NULL;
    if (i > 0 && (!work_may_continue(x->b) || x->size_bytes > LOOKUP_BYTES))
        return FAILURE_TRANSACTION_SIZE;
    if (queue_of(x, i) == NULL)
        (void)check_target(x, send->target);
    if (queue_of(x, i) == NULL || !topic_is_exchange(queue_of(x, i)->queue))
        return FAILURE_NONE;
    enum failure code = route_check(x->b, queue_of(x, i), &send->publish, &how);
    if (code != FAILURE_NONE || route_latest(x->b)->count == 0)
        return failure_is_rate(code) ? code : FAILURE_NONE;
    struct bytes route = {0};
    for (uint32_t k = 0; k < route_latest(x->b)->count; k++) {
        const struct route_destination *d = route_destination(x->b, k);
        route_entry_put(&route, (struct route_entry){d->queue->number, .delay_ms = d->delay_ms});
    }
    /* The route is logged with the reply. */
    code = x->b->is_full ? FAILURE_NO_DISK_SPACE
                         : publish_rate_admit(x->b, x->tenant, 0, route.size, false);
    if (code == FAILURE_NONE) {
        send->route = blob_copy(slice_of(route.data, route.size));
        x->size_bytes += route.size;
    }
    bytes_fini(&route);
    return code;
}

/* Returns the error code of a shortage that the space check i has met, or 0. Any other error is left to
 * the message itself. */
static enum failure
check_space(struct commit *x, uint32_t i)
{
    struct transaction_send *send = &x->t->sends[i];
    if (queue_of(x, i) == NULL && check_target(x, send->target) != FAILURE_NONE)
        return FAILURE_NONE;
    send->publish.lacks_body = true;
    enum failure code = check_send(x, i);
    if (code == FAILURE_NONE)
        code = space_check_tenant(x->b, x->tenant, &send->publish);
    send->result = SEND_STORED;
    send->code = FAILURE_NONE;
    return failure_is_shortage(code) ? code : FAILURE_NONE;
}

/* Handles the independent settlements that precede send number `position`. */
static void
settle_before(struct commit *x, uint32_t position)
{
    struct transaction *t = x->t;
    for (; x->settled < t->settlement_count; x->settled++) {
        struct transaction_settlement *s = &t->settlements[x->settled];
        if (s->position > position)
            return;
        struct client *c = consumer_client(x, x->settled);
        s->code = x->breaks_chain ? FAILURE_CHAIN_BROKEN : c == NULL ? FAILURE_NO_QUEUE : 0;
        x->has_failure |= s->code != FAILURE_NONE;
        if (s->code == FAILURE_NONE)
            apply_settlement(x, c, &s->settle);
    }
}

static void
note_result(struct commit *x, const struct transaction_send *send)
{
    if (send->result == SEND_UNROUTABLE)
        x->has_failure |= x->t->reports_unroutable;
    if (send->result != SEND_OVERFLOWED)
        return;
    x->has_failure = true;
    x->breaks_chain |= x->t->is_overflow_fatal && send->code != FAILURE_LENGTH_LIMIT;
}

static void
publish_each(struct commit *x)
{
    size_t start_bytes = x->b->batches.bytes.size;
    size_t reserved_bytes = (size_t)x->t->settlement_count * SETTLEMENT_BYTES;
    enum failure code = FAILURE_NONE;
    for (uint32_t i = 0; i < x->t->send_count; i++) {
        struct transaction_send *send = &x->t->sends[i];
        settle_before(x, i);
        send->result = code == FAILURE_NONE ? SEND_STORED : SEND_SKIPPED;
        send->code = (uint16_t)code;
        if (code != FAILURE_NONE)
            continue;
        size_t used_bytes = x->b->batches.bytes.size - start_bytes + reserved_bytes + x->size_bytes;
        code = !send->is_lookup                   ? publish_send(x, i, used_bytes)
               : send->publish.counted_bytes == 0 ? look_up_route(x, i)
                                                  : check_space(x, i);
        if (code == FAILURE_NONE) {
            note_result(x, send);
            continue;
        }
        x->breaks_chain = x->has_failure = true;
        send->result = SEND_FAILED;
        send->code = (uint16_t)code;
        if (i > 0 && code == FAILURE_TRANSACTION_SIZE)
            continue; /* No rejection: the protocol repeats the rest in another request. */
        x->b->refusals[code - FAILURE_FIRST]++;
        count_rejection(x, i, code);
        if (failure_is_shortage(code) && rejecter_of(x, i) != NULL)
            space_check_note_rejection(x->b, x->tenant, rejecter_of(x, i), &send->publish);
    }
    settle_before(x, UINT32_MAX);
}

/* --- The request --- */

/* Returns 0 if the whole transaction can be applied now, or else an error code. */
static enum failure
check(struct commit *x)
{
    enum failure code = x->r->code;
    if (code == FAILURE_NONE && has_independent_sends(x->t)) {
        for (uint32_t i = 0; i < x->t->send_count; i++)
            x->is_sync = x->is_sync || x->t->sends[i].publish.fields.durability == 2;
        return x->t->send_count > LIMIT_PLAIN_SENDS || x->t->settlement_count > LIMIT_PLAIN_SENDS
                   ? FAILURE_TRANSACTION_SIZE
                   : FAILURE_NONE;
    }
    if (code == FAILURE_NONE)
        code = check_targets(x);
    if (code == FAILURE_NONE)
        code = check_settlements(x);
    if (code == FAILURE_NONE && !is_small_enough(x))
        code = FAILURE_TRANSACTION_SIZE;
    if (code == FAILURE_NONE)
        code = create_targets(x);
    if (code == FAILURE_NONE)
        code = complete_sends(x);
    if (code == FAILURE_NONE)
        code = admit_rate(x);
    return code == FAILURE_NONE ? check_capacity(x) : code;
}

static void
apply(const struct commit *x)
{
    struct transaction *t = x->t;
    for (uint32_t i = 0; i < t->send_count; i++) {
        if (x->routes != NULL)
            route_restore(x->b, &x->routes[i]);
        if (uuid_is_zero(&t->sends[i].id) && !resolve_duplicate(x, i))
            store_send(x, i);
    }
    for (uint32_t i = 0; i < t->settlement_count; i++) {
        struct client *c = consumer_client(x, i);
        if (c != NULL)
            apply_settlement(x, c, &t->settlements[i].settle);
    }
}

/* Updates the transaction's consumers and dispatches its queues. The caller replies
 * first, so that the records that dispatching adds need not fit in the transaction's
 * log entry. The request is still valid here, because its reply waits in the outbox for
 * a commit. */
static void
dispatch_all(const struct commit *x, bool is_committed)
{
    const struct transaction *t = x->t;
    for (uint32_t i = 0; i < t->settlement_count; i++) {
        struct client *c = consumer_client(x, i);
        if (c != NULL && t->settlements[i].settle.outcome != OUTCOME_ACK)
            forward_now(x->b, c->lq);
        if (c == NULL || (i > 0 && t->settlements[i].client == t->settlements[i - 1].client))
            continue;
        settle_record_response(x->b, c);
        broker_record_consumer(x->b, c->lq->queue, c->tenant->account);
        consumer_update(x->b, c->consumer);
        dispatch_soon(x->b, c->lq);
    }
    for (uint32_t i = 0; is_committed && i < t->target_count; i++) {
        if (x->queues[i] == NULL)
            continue;
        contention_record(&x->b->contention, x->queues[i]->queue->number, x->b->work.turn.account,
                          true, x->b->clock.mono_ms);
        if (x->queues[i]->queue->topic == NULL)
            dispatch_soon(x->b, x->queues[i]);
    }
    dispatch_dirty(x->b);
}

void
transaction_handle(struct broker *b, struct client *c, struct request *r)
{
    struct transaction *t = r->transaction;
    bool is_empty = t->send_count + t->settlement_count == 0;
    bool is_skipped = connection_skips(b, &r->rpc);
    if (is_empty && r->rpc.is_chained && !is_skipped) {
        reply_ok(b, c, r, REPLY_STATUS, connection_failure_batch(b, &r->rpc));
        return;
    }
    struct commit x = {
        .b = b,
        .r = r,
        .t = t,
        .credential = c != NULL ? client_credential(c) : t->credential,
        .actor = t->actor,
        .queues = mem_calloc(t->target_count + 1, sizeof *x.queues),
    };
    if (c != NULL && c->key != KEY_NONE)
        authz_actor(b, c, &x.actor);
    x.actor.address = t->actor.address;
    x.tenant = tenant_of_key(b->state, x.credential.key, NULL);
    work_set_tenant(b, x.tenant);
    work_charge(b, WORK_DECISION_STEPS * (t->target_count + t->send_count + t->settlement_count));
    enum failure code = is_skipped ? FAILURE_CHAIN_BROKEN : check(&x);
    batch_tie(b, code == FAILURE_NONE && x.is_sync);
    if (code == FAILURE_NONE && has_independent_sends(t))
        publish_each(&x);
    else if (code == FAILURE_NONE)
        apply(&x);
    else
        mark_awaiting_target(&x, code);
    route_release(b);
    if (!is_empty)
        connection_set_chain(b, &r->rpc, code == FAILURE_NONE && !x.breaks_chain);
    if (code == FAILURE_NONE && may_overdraw(t) && x.tenant != NULL)
        r->reply.number = publish_rate_wait_ms(b, x.tenant);
    uint64_t batch =
        is_empty && code == FAILURE_NONE ? batch_confirm_settlements(b) : batch_barrier(b);
    if (x.has_failure)
        connection_report_failure(b, &r->rpc, batch);
    if (code == FAILURE_NONE)
        reply_ok(b, c, r, REPLY_STATUS, batch);
    else
        reply_refuse(b, c, r, code, batch);
    batch_untie(b);
    b->transactions.committed += code == FAILURE_NONE && !t->is_plain_publish;
    b->transactions.rejected += code != FAILURE_NONE && !t->is_plain_publish;
    dispatch_all(&x, code == FAILURE_NONE);
    mem_free(x.queues);
    mem_free(x.routes);
}

struct transaction_totals
broker_transaction_totals(const struct broker *b)
{
    return b->transactions;
}
