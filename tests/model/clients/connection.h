/* Replaces src/net. A connection runs the server's protocol code without a socket, between a client
 * in this process and the gateway. */
#ifndef HF_TESTS_MODEL_CONNECTION_H
#define HF_TESTS_MODEL_CONNECTION_H

#include "protocol/protocol.h"
#include "tests/model/script.h"

enum endpoint { ENDPOINT_WEBSOCKET, ENDPOINT_HTTP, ENDPOINT_AMQP091, ENDPOINT_AMQP10, ENDPOINTS };

struct connection;

/* The callbacks may append to `input`, but must not open or drop a connection. */
struct connection_handler {
    enum endpoint endpoint;
    /* Reads one frame of the server's output. Returns its size, or 0 if it is incomplete. */
    size_t (*read_cb)(struct connection *c, struct slice output);
    /* Runs after the server has closed the connection. May be NULL. */
    void (*closed_cb)(struct connection *c);
};

/* A zeroed struct is a closed connection. */
struct connection {
    /* --- For the client --- */
    bool is_open;
    struct bytes input; /* The client appends its bytes, and the next iteration parses them. */
    unsigned awaited;   /* The replies for which the current line waits. The client counts them. */
    unsigned unapplied; /* Decreases to 0 with each reply from the gateway. */

    const struct connection_handler *handler;
    struct stream stream;
    struct list_node in_open;
    struct list logins;
    struct bytes output;
    struct bytes delivery_ids; /* See connection_take_delivery_id(). */
    size_t max_unsent_bytes;
    _Atomic uint32_t max_message_bytes;
};

/* Creates the protocols' thread contexts. Needs no world. */
void endpoints_init(void);

/* Returns true if the access key exists and has not expired. */
bool endpoints_have_key(const char *id);

/* Opens a connection that is closed. The struct must not move while it is open. */
void connection_open(struct connection *c, const struct connection_handler *handler);

/* Ends the connection as a failure of the network does. Does nothing if it is closed. */
void connection_drop(struct connection *c);

/* Returns observation.id for the AMQP 0-9-1 delivery that the client is reading, because that
 * protocol does not show message ids. */
uint64_t connection_take_delivery_id(struct connection *c);

#endif
