/* A delivery is a message that the application has, from the start of its handler until
 * the application has released it. It occupies one of the consumer's slots for that
 * entire time.
 *
 * The message's protocol state is a separate object (unacked.h), because either can end
 * first. A handler can continue after its message was revoked, and the confirmation of
 * an ack arrives after the handler has returned. */
#ifndef HF_CLIENT_DELIVERY_H
#define HF_CLIENT_DELIVERY_H

#include "client/client.h"
#include "client/unacked.h"

/* One call of a handler. */
struct handler_call {
    size_t count;      /* The number of messages. */
    bool is_cancelled; /* True if any of the messages has been cancelled. */
};

struct client_delivery {
    struct holdfast_message message;
    struct holdfast *client;
    _Atomic enum holdfast_cancellation cancellation;

    /* The thread that is processing the message uses these fields without the lock. */
    char queue[LIMIT_QUEUE_NAME_BYTES + 1];
    char id[HOLDFAST_ID_SIZE];
    struct bytes encoded;    /* From unacked->encoded. */
    struct bytes frame;      /* The text of message.frame. */
    struct bytes texts;      /* The strings that `message` points to. */
    struct bytes attributes; /* An array of struct holdfast_attribute. */
    struct holdfast_span span;
    struct nack_details details; /* Set by holdfast_retry() and related functions. */

    /* The lock protects these fields. */
    struct list_node node;              /* In consumer->deliveries or in client->orphans. */
    struct holdfast_consumer *consumer; /* NULL after the consumer has ended. */
    /* NULL after the message was settled or cancelled. A withdrawn job is cancelled but keeps it,
     * because the server counts the job as running until its verdict. */
    struct unacked *unacked;
    struct handler_call *call; /* NULL after the handler has returned. */
    uint64_t deadline_ms;      /* The end of the handler timeout, or CLIENT_NEVER. */
    /* The application's verdict, or HOLDFAST_KEEP if it has not given one yet. */
    enum holdfast_verdict verdict;
    /* The JSON objects from holdfast_publish_on_ack(), separated by commas. */
    struct bytes outputs;
    bool is_verdict_late; /* True if the message was cancelled before its verdict. */
};

/* Returns the delivery that contains a list node. */
static inline struct client_delivery *
delivery_of_node(struct list_node *node)
{
    return CONTAINER_OF(node, struct client_delivery, node);
}

/* Returns the delivery that contains a message. */
static inline struct client_delivery *
delivery_of_message(const struct holdfast_message *message)
{
    return CONTAINER_OF(message, struct client_delivery, message);
}

/* Creates the delivery for the received message x, and takes ownership of x->encoded.
 * queue may be NULL. The caller must hold the client's lock. */
struct client_delivery *
client_delivery_new(struct holdfast *client, const char *queue, struct unacked *x);
/* Decodes d->encoded into d->message and begins the tracing span. Returns false if the
 * body is invalid. The caller must not hold the client's lock. */
bool client_delivery_begin(struct client_delivery *d) MUST_USE;
/* Logs the handler's failure, if any, ends the tracing span and frees the delivery. No
 * other thread may still be able to reach d. Call it without the lock. */
void client_delivery_finish(struct client_delivery *d);

#endif
