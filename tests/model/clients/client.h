/* Defines what the clients of all protocols share, and the table through which clients.c runs
 * them. */
#ifndef HF_TESTS_MODEL_CLIENT_H
#define HF_TESTS_MODEL_CLIENT_H

#include "tests/model/clients/connection.h"
#include "tests/model/world/world.h"

#define RECEIPT_BYTES 40

/* A delivery that a client has not settled. */
struct held {
    uint64_t id;
    unsigned serial;
    char queue[NAME_BYTES];
    char route[NAME_BYTES]; /* The routing key of AMQP 0-9-1. */
    uint64_t tag;           /* The delivery tag of AMQP 0-9-1, or the delivery id of AMQP 1.0. */
    uint64_t lease_ms;      /* What an SQS receive has asked for, or NEVER. */
    char receipt[RECEIPT_BYTES]; /* The message id of WebSocket, or the receipt handle of SQS. */
};

/* What a settlement line, or the option auto-ack, asks for. */
struct settling {
    enum settlement settlement;
    uint64_t delay_secs; /* NEVER if the line has none. */
    bool is_batch, is_for_others, is_multiple, holds_queue;
    bool is_automatic; /* If true, no line waits for the settlement. */
    const struct held *deliveries;
    size_t count;
};

/* The first member of each protocol's own struct. */
struct client {
    const struct client_type *type;
    unsigned number;
    char key[NAME_BYTES];
    struct result *result; /* That of the current line, or NULL between the client's lines. */
    uint64_t deadline_ms;  /* The time at which the current line gives up. */
    bool is_prepared;
    bool is_closing;
    struct {
        bool is_active, acks_at_once, is_presettled;
        char queue[NAME_BYTES];
        unsigned prefetch;
        unsigned rejections_left, failures_left; /* The deliveries that it will return at once. */
    } consumer;
    struct held *held; /* In the order of delivery. */
    size_t held_count;
};

struct operation {
    const char *verb;
    /* The options that the protocol can express, each between spaces, or NULL for any. */
    const char *options;
    /* NULL for a settlement, `close` and `drop`. The status is RESULT_DONE unless this changes
     * it. */
    void (*run)(struct client *c, const struct line *l);
};

struct client_type {
    size_t size;                        /* Of the protocol's struct. */
    const struct operation *operations; /* The last has no verb. */
    /* If true, a delivery replaces an earlier one of the same message. */
    bool settles_by_id;
    /* Implements clients_prepare(). Returns false, with another status, if the line cannot run. */
    bool (*prepare)(struct client *c, const struct line *l);
    /* Sends settlements. Unless they are automatic, also waits until the server has applied
     * them. */
    void (*settle)(struct client *c, const struct settling *s);
    /* Ends the client's connections, after calling client_end() if one can have a consumer. Returns
     * false if there was no such connection. */
    bool (*disconnect)(struct client *c, bool is_orderly);
};

extern const struct client_type library_client, base_client, sqs_client, amqp091_client,
    amqp10_client;

/* Runs the world until the connection has no awaited replies. Disconnects the client at its
 * deadline. Returns true if the status is still RESULT_DONE. */
bool client_await(struct client *c, struct connection *connection);

/* Works like client_await(), and also waits until the broker has replied to the requests that the
 * input causes. This is for frames that have no reply. */
bool client_await_broker(struct client *c, struct connection *connection);

/* Records the first reason for which the line has not fully succeeded, and sets the status unless
 * it has already changed. Returns false. Does nothing else between the client's lines. */
bool client_report(struct client *c, enum result_status status, struct slice reason);

/* Calls client_report() with RESULT_SKIPPED. */
bool client_skip(struct client *c, const char *reason);

/* Reports a delivery, for which this fills in the serial number, and holds or acknowledges it.
 * is_pushed is true if it is for the client's consumer. */
void client_receive(
    struct client *c, struct held *delivery, struct slice body, struct slice color, bool is_pushed);

/* Holds a delivery, for example again after its settlement has failed. */
void client_hold(struct client *c, const struct held *delivery);

/* Stops holding the newest delivery with the line's `ack` serial number, and reports its ack.
 * Returns false if the line has no such option. */
bool client_take_ack(struct client *c, const struct line *l, struct held *ret_delivery);

/* Reports that the server has applied the ack of this delivery, which need not be synced yet. */
void client_report_ack(const struct client *c, const struct held *delivery);

/* Reports that the server has confirmed the ack of this delivery. */
void client_confirm_ack(const struct client *c, const struct held *delivery);

enum client_loss {
    LOST_CONSUMER, /* The client still holds its deliveries. */
    LOST_CHANNEL,  /* Also a link of AMQP 1.0. */
    LOST_CONNECTION,
};

/* Reports SAW_CONSUMER_END, unless the client has already done so for a close that is in
 * progress. */
void client_end(struct client *c, enum client_loss loss, bool is_by_server);

/* The serial numbers from `first` to end - 1. */
struct serials {
    unsigned first, end;
};

/* Returns the serial numbers of a publish line. */
struct serials serials_of(const struct line *l);

/* Sets the result of each of these messages that has no reply yet. */
void serials_set_result(struct serials serials, enum publish_result result);

/* Returns the body of a message, which is valid until the next call. */
struct slice body_of(const struct script_message *m);

/* Splits the word NAME=VALUE. A word without "=" has the value "true". */
const char *option_split(const char *word, char ret_name[LINE_BYTES]);

/* Returns the contents of a buffer. */
static inline struct slice
slice_of_bytes(const struct bytes *b)
{
    return slice_of(b->data, b->size);
}

#endif
