/* Handles publishes, and adds the messages that broker/publish/admission.h admits to their queue. */
#ifndef HF_BROKER_PUBLISH_H
#define HF_BROKER_PUBLISH_H

#include "rpc/rpc.h"

struct broker;
struct client;
struct leader_queue;
struct queue;
struct tenant;

/* Applies the settings of q to a publish. Fills in the durability and the delay if the publish
 * leaves them open. If that gives durability 0, removes the sequence number. With content-dedup,
 * derives a missing deduplication id, which replaces publish->body. */
void
publish_apply_defaults(struct broker *b, const struct queue *q, struct publish_fields *publish);

/* Returns 0 if the client may publish the message now, or else an error code. Charges the
 * message to the tenant's rate quotas and then calls admission_check(). Copy mode checks only
 * max-message-bytes and the memory instead. A duplicate
 * is always accepted and is not charged.
 *
 * The charge remains if a later check fails, so that the rate quotas also limit a client that
 * floods a full queue. */
enum failure
publish_check(const struct broker *b, const struct client *c, const struct publish_fields *publish);
/* Publishes a message that has passed publish_check() to a queue or topic, and returns
 * its id. Takes ownership of publish->body. Stores the batch that the reply must
 * wait for in ret_required_batch. The message is charged to `tenant`. The caller must call
 * publish_dispatch(). */
struct uuid publish_message(struct broker *b,
                            struct leader_queue *lq,
                            const struct tenant *tenant,
                            struct publish_fields *publish,
                            uint64_t *ret_required_batch);
/* Works like publish_message() for a message of another broker, which is charged to the tenant of its
 * queue. dead_source is the number of the queue of which it is a dead letter, or 0. */
void publish_moved(struct broker *b,
                   struct leader_queue *lq,
                   struct publish_fields *publish,
                   uint64_t dead_source);
/* Dispatches the messages that were published to a queue or topic. */
void publish_dispatch(struct broker *b, struct leader_queue *lq);
/* Publishes a message that has passed publish_check(), replies and dispatches. A
 * duplicate gets the id of the original message. Takes ownership of r. */
void publish_accept(struct broker *b,
                    struct client *c,
                    struct request *r,
                    struct publish_fields *publish);

struct publish_result {
    enum failure code; /* 0 or an error code. */
    bool is_stored;    /* True if the message is new, so that it needs publish_dispatch(). */
    /* An enum publish_outcome. A producer's retry of a stored publish gets the first outcome. */
    uint8_t outcome;
    struct uuid id;          /* The message id, or that of the original message for a duplicate. */
    uint64_t required_batch; /* The batch that the reply must wait for. */
};

/* Completes and checks the publish of a client in distribute mode, and stores the message unless
 * it is a duplicate or is rejected. Takes ownership of publish->body only if the message is stored.
 * Counts a rejection, but does not reply. */
struct publish_result
publish_one(struct broker *b, struct client *c, struct publish_fields *publish);

/* Checks a publish request, and then accepts or rejects it. Takes ownership of r. */
void publish_handle(struct broker *b, struct client *c, struct request *r);

#endif
