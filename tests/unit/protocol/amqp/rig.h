/* A fixture for unit tests and the fuzz target. It connects one AMQP connection,
 * without a socket, to a real broker that has the queue "demo". */
#ifndef HF_TESTS_UNIT_PROTOCOL_AMQP_RIG_H
#define HF_TESTS_UNIT_PROTOCOL_AMQP_RIG_H

#include "protocol/amqp/amqp.h"
#include "tests/unit/broker/support/world.h"
#include "tests/unit/protocol/sockets.h"

#define RIG_IDLE_MS 60000

struct rig {
    struct sockets sockets;
    struct stream_ops calls;
    struct list logins;
    struct world world;
    struct access_keys *keys;
    /* The bytes that the client has received. The test clears this buffer. */
    struct bytes received;
    bool is_stalled; /* If set, the client does not read. */
    /* Set this if the test injects allocation failures. The fixture then does not
     * check that each request survives encoding and decoding, because that check
     * allocates. */
    bool injects_failures;
};

/* Initializes the fixture with the access key "id", which has the secret "secret" and
 * may use all queues. */
void rig_init(struct rig *r, bool needs_login);

/* Breaks the connection and notifies the broker. */
void rig_disconnect(struct rig *r);

/* Disconnects and frees the fixture. Asserts that every request has a reply, and that no
 * consumer session remains 1 ms after the disconnect. */
void rig_fini(struct rig *r);

/* Replaces the access key's secret and rules. old is the previous secret, which stays
 * valid for a minute, or "". */
void rig_set_key(struct rig *r, const char *secret, const char *old, const char *rules);

/* Sends a frame with this body from the client. */
void rig_frame(struct rig *r, uint8_t type, uint16_t channel, struct slice body);

/* Runs one iteration of the broker and the connection without committing, and returns
 * false if both were idle. */
bool rig_step(struct rig *r);

/* Runs iterations and commits until the broker and the connection are idle. */
void rig_run(struct rig *r);

/* Advances the simulated clock by ms. */
void rig_wait(struct rig *r, uint64_t ms);

/* Publishes a message to "demo" as another protocol would. */
void rig_publish(struct rig *r, struct message_fields fields, const struct publish_parts *parts);

#endif
