/* The interface between the load generator and its wire protocols. Every error ends the
 * program. */
#ifndef HF_TESTS_BENCH_PEERS_GENERATOR_H
#define HF_TESTS_BENCH_PEERS_GENERATOR_H

#include "tests/bench/load.h"

#define PEER_PREFETCH 256

enum peer_role {
    PEER_PUBLISHER,
    PEER_CONSUMER,
    PEER_IDLE,
};

struct peer_client {
    struct generator *generator;
    char **options; /* The program's arguments, for load_option(). */
    const char *queue;
    size_t body_bytes;
    size_t number;
    enum peer_role role;
    struct ssl_st *ssl;
    struct bytes in;
    struct bytes out;
    bool is_ready; /* The protocol sets this at the end of its handshake. */
    uint64_t published;
    uint64_t confirmed;

    bool is_upgraded;      /* Holdfast: the HTTP response has arrived. */
    uint64_t durability;   /* Holdfast: the durability of each publish. */
    uint64_t pending_acks; /* Holdfast: the acks without a reply. */
    struct bytes batch;    /* Holdfast: the publishes that are not yet in the output. */
    uint64_t requested;    /* NATS: the messages that were pulled and have not arrived. */
    uint64_t delivery_tag; /* AMQP: the tag of the delivery whose body comes next. */
};

/* The functions append their output to client->out. */
struct peer_protocol {
    const char *name;
    bool has_greeting; /* True if the server sends one line before the TLS handshake. */
    void (*open)(struct peer_client *client);
    /* Handles the first frame of the input. Returns its size, or 0 if it is incomplete. */
    size_t (*parse)(struct peer_client *client, struct slice input);
    void (*publish)(struct peer_client *client);
    /* Appends the publishes that the client has held back. It may be NULL. */
    void (*flush)(struct peer_client *client);
};

extern const struct peer_protocol PEER_AMQP, PEER_HOLDFAST, PEER_HOLDFAST_BATCHES, PEER_NATS;

/* Appends the next message's body_bytes, which need no escaping in JSON, to `out`. */
void generator_put_body(struct peer_client *client, struct bytes *out);
/* Records that the server has confirmed `count` more publishes of the client. */
void generator_confirm(struct peer_client *client, uint64_t count);
/* Records a delivery. Fails if the body was altered or has been delivered before. */
void generator_deliver(struct peer_client *client, struct slice body);

#endif
