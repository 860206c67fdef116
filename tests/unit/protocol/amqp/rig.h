/* Rig: one AMQP connection without a socket, and a real broker with the queue "demo"
 * behind it. For unit tests and the fuzz target. */
#ifndef HF_TESTS_UNIT_PROTOCOL_AMQP_RIG_H
#define HF_TESTS_UNIT_PROTOCOL_AMQP_RIG_H

#include "protocol/amqp/amqp.h"
#include "tests/unit/broker/world.h"
#include "tests/unit/protocol/sockets.h"

#define RIG_IDLE_MS 60000

struct rig {
    struct sockets sockets;
    struct stream_ops calls;
    struct list logins;
    struct world world;
    struct access_keys *keys;
    struct bytes heard; /* what the client was sent; the test clears it */
    bool is_deaf;       /* the client reads nothing */
    bool is_swept;      /* allocations fail, and those of travels_up() must not count */
};

/* There is one access key: "id", with the secret "secret", for all queues. */
void rig_init(struct rig *r, bool needs_login);
/* The connection breaks, and the broker hears of it. */
void rig_disconnect(struct rig *r);
void rig_fini(struct rig *r);
/* The key is another now. old: the secret before, which is good for a minute, or "". */
void rig_set_key(struct rig *r, const char *secret, const char *old, const char *rules);

/* The client sends a frame with this body. */
void rig_frame(struct rig *r, uint8_t type, uint16_t channel, struct slice body);
/* One turn of the broker and of the connection. Nothing is committed. False: nothing
 * happened. */
bool rig_turn(struct rig *r);
/* Turns and commits until nothing happens. */
void rig_run(struct rig *r);
void rig_wait(struct rig *r, uint64_t ms);
/* Into "demo", as by another door. */
void rig_publish(struct rig *r,
                 struct message_fields fields,
                 const struct publish_parts *parts);

#endif
