/* Stores the messages that `holdfastctl migrate from` takes from another broker. Leader only.
 *
 * A message enters an open queue through the publish path, with durability 2. No routing, delay,
 * deduplication or rate quota applies, and it never displaces another message.
 *
 * Each invocation of the tool is a producer (queue/message/producer.h) of the queues that it writes,
 * and numbers its messages. A message counts as stored if the producer has stored that number or a
 * higher one, so a retry after a failover adds nothing. The caller must therefore end a request at
 * the first message that is not stored. */
#ifndef HF_BROKER_MIGRATE_H
#define HF_BROKER_MIGRATE_H

#include "rpc/rpc.h"

#define MIGRATE_FORMAT_VERSION 3
#define MIGRATE_CAPACITY_MAX   (UINT64_C(1) << 20)

struct broker;
struct queue;

struct migrate_write {
    struct uuid mover; /* The random id of the tool's invocation. */
    uint64_t seq;      /* From 1 to LIMIT_PRODUCER_SEQ. */
    /* The queue of which the message is a dead letter, or NULL. */
    const struct queue *dead_source;
    struct publish_fields publish;
};

/* Stores a message in the plain queue q, unless that has happened before. Returns 0 in both cases, or
 * else an error code. Takes ownership of write->publish.body only if it sets that to NULL. The caller
 * must call migrate_dispatch() afterwards, and reply only after the open batch has committed. */
enum failure
migrate_store(struct broker *b, const struct queue *q, struct migrate_write *write) MUST_USE;

/* Offers the stored messages to the consumers of q. */
void migrate_dispatch(struct broker *b, const struct queue *q);

/* Returns true if waiting cannot remove this error of migrate_store(). */
bool migrate_is_refusal(enum failure code);

/* Estimates how many further messages the limits of q allow, up to MIGRATE_CAPACITY_MAX. */
uint64_t migrate_capacity(const struct broker *b, const struct queue *q);

/* Returns true if a client consumes from q or has just polled it. */
bool migrate_has_consumer(const struct broker *b, const struct queue *q);

#endif
