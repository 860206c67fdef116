/* Describes the results of queue_dead_route(). */
#include "diagnostics/dead_route.h"

#include "base/limits.h"
#include "diagnostics/consumers.h"
#include "queue/forward_fields.h"
#include "queue/message/requeue.h"
#include "queue/state.h"
#include "queue/topic/routing_fields.h"

#include <inttypes.h>

#define LEASE_PROTOCOLS (1u << SETTING_IN_SQS | 1u << SETTING_IN_SMQ)

static void
put_exchange(struct bytes *out, const struct queue *q)
{
    struct forward_target t;
    (void)forward_target_get(q->name, metadata_slice(q->metadata), &t);
    if (t.exchange.size == 0 && !t.has_key) {
        bytes_put_text(out, "goes to the queue that its routing key names");
        return;
    }
    char name[STORED_NAME_BYTES + 1];
    (void)forward_target_name(&t, name);
    bytes_printf(out, "goes to the %s %s", t.exchange.size > 0 ? "exchange" : "queue",
                 name_plain_text(name));
}

/* Appends a sentence if q forwards to a queue or exchange that does not exist. A standard exchange
 * exists even before it is stored. */
static void
put_missing(struct bytes *out, const struct queue *q)
{
    struct forward_target t;
    char name[STORED_NAME_BYTES + 1];
    if (forward_target_get(q->name, metadata_slice(q->metadata), &t) &&
        !forward_target_is_by_key(&t) && routing_standard_type(t.exchange) == ROUTING_NONE &&
        state_queue_by_name(q->state, forward_target_name(&t, name)) == NULL)
        bytes_printf(out, " The %s %s does not exist.", t.exchange.size > 0 ? "exchange" : "queue",
                     name_plain_text(name));
}

static void
put_route(struct bytes *out, const struct queue *q, struct dead_route route)
{
    if (route.queue != NULL)
        bytes_printf(out, "goes to the queue %s", route.queue->name);
    else if (route.form == DEAD_TO_EXCHANGE)
        put_exchange(out, q);
    else
        bytes_put_text(out, route.form == DEAD_STAYS ? "stays in this queue as a dead letter"
                                                     : "is removed");
}

/* Appends the start of a sentence about the delivery limit. Returns false if there is no limit. */
static bool
put_limit(struct bytes *out, const struct queue *q, unsigned protocols)
{
    uint64_t deliveries = queue_delivery_limit(q);
    bool has_websocket = protocols >> SETTING_IN_WEBSOCKET & 1;
    bool has_amqp = protocols >> SETTING_IN_AMQP & 1;
    bool is_auto =
        q->settings[SETTING_MAX_DELIVERIES] == MAX_DELIVERIES_AUTO && (has_websocket || has_amqp);
    if (deliveries > 0)
        bytes_printf(out, "After %" PRIu64 " %s, ", deliveries,
                     deliveries == 1 ? "delivery" : "deliveries");
    else if (is_auto)
        bytes_printf(out, "After %d failures in %s%s%s consumers, ", LIMIT_AUTO_FAILURES,
                     has_websocket ? "WebSocket" : "", has_websocket && has_amqp ? " or " : "",
                     has_amqp ? "plain AMQP 1.0" : "");
    return deliveries > 0 || is_auto;
}

/* SQS and SMQ have no rejection. */
static void
put_lease_failures(struct bytes *out, const struct queue *q, unsigned protocols)
{
    if (put_limit(out, q, protocols)) {
        bytes_put_text(out, "a message ");
        put_route(out, q, queue_dead_route(q, DEAD_ATTEMPTS));
    } else {
        bytes_put_text(out, "There is no delivery limit");
    }
    bytes_put_u8(out, '.');
}

static void
put_failures(struct bytes *out, const struct queue *q, unsigned protocols)
{
    const struct dead_route exhausted = queue_dead_route(q, DEAD_ATTEMPTS);
    const struct dead_route rejected = queue_dead_route(q, DEAD_NACK);
    bool has_plain_exception = (protocols >> SETTING_IN_AMQP & 1) &&
                               rejected.form == DEAD_IS_DELETED &&
                               q->settings[SETTING_ON_REJECT] == POLICY_AUTO &&
                               metadata_has(metadata_slice(q->metadata), METADATA_DROPS_REJECTED);
    if (!put_limit(out, q, protocols)) {
        bytes_put_text(out, "There is no delivery limit. After a rejection, a message ");
    } else if (exhausted.form == rejected.form && !has_plain_exception) {
        bytes_put_text(out, "or a rejection, a message ");
    } else {
        bytes_put_text(out, "a message ");
        put_route(out, q, exhausted);
        bytes_put_text(out, ". After a rejection, it ");
    }
    put_route(out, q, rejected);
    bytes_put_text(out, has_plain_exception ? ", unless the consumer uses a plain AMQP 1.0 address."
                                            : ".");
}

static void
describe(struct bytes *out, const struct queue *q)
{
    unsigned protocols = consumer_protocols_of(q);
    if ((protocols & ~LEASE_PROTOCOLS) == 0)
        put_lease_failures(out, q, protocols);
    else
        put_failures(out, q, protocols);
    if (queue_dead_route(q, DEAD_EXPIRED).form == DEAD_TO_EXCHANGE) {
        bytes_put_text(out, " An expired or dropped message ");
        put_exchange(out, q);
        bytes_put_u8(out, '.');
    }
    put_missing(out, q);
}

void
dead_route_report(struct json_writer *w, struct bytes *text, const struct queue *q)
{
    struct bytes sentence = {0};
    describe(&sentence, q);
    json_put_text(w, "on_failure", slice_of(sentence.data, sentence.size));
    if (text != NULL)
        bytes_printf(text, "\n%.*s", (int)sentence.size, (const char *)sentence.data);
    bytes_fini(&sentence);
}
