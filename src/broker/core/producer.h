/* Connects publishers to their producers (queue/message/producer.h), and deletes the producers
 * that are no longer used. Leader only.
 *
 * A login opens a producer or resumes one. If the requested producer does not exist, the
 * client gets a new id, from which it learns that it must not retry its unconfirmed
 * publishes. Deleting a producer therefore never causes a duplicate.
 *
 * A producer has at most one client. A resume closes the previous connection, so that
 * requests that are still in transit on it have no effect. The resume also raises the
 * producer's generation, which stops that connection from being reattached after a
 * failover. A producer without a client is called idle. */
#ifndef HF_BROKER_PRODUCER_H
#define HF_BROKER_PRODUCER_H

#include "rpc/rpc.h"

/* A queue retains at most this many producers in addition to its max-tasks. */
#define PRODUCERS_EXTRA_MAX 10000
#define PRODUCERS_MAX       200000 /* The limit for all queues together. */
/* Each producer can always remember this many publishes in its in-flight window
 * (queue/message/producer.h), even if all producers together have reached their memory
 * limit. */
#define PRODUCER_WINDOW_MIN 8

struct broker;
struct client;
struct leader_queue;

/* Marks all producers of the queue as idle, when this node becomes the leader. */
void producers_begin(struct broker *b, struct leader_queue *lq);
/* Deletes the producers that have been idle for dedup-window-secs, and empties the
 * in-flight windows of connected producers that have stored nothing for that time.
 * Performs a bounded amount of work and schedules the next call. */
void producers_expire(struct broker *b, struct leader_queue *lq);

/* Returns 0 if the login may open or resume its producer. Returns FAILURE_NO_MEMORY if
 * it needs a new producer, its tenant has used its share of PRODUCERS_MAX
 * (broker/tenant/storage_quota.h), and no idle producer can be evicted. */
enum failure producer_check_login(const struct broker *b,
                                  const struct client *c,
                                  const struct login_fields *login);
/* Opens or resumes the producer of a login that has passed producer_check_login(), and
 * replies. May delete idle producers to stay within the limits. Takes ownership of r. */
void producer_log_in(struct broker *b, struct client *c, struct request *r);
/* Connects a client of the previous leader to the producer that its login token names.
 * Returns false if that producer was deleted or resumed on another connection. */
bool producer_reattach(struct client *c, const struct login_token *token);
/* Makes the client's producer idle. c->producer must not be NULL. */
void producer_detach(struct broker *b, struct client *c);

/* Creates the producer `id` for a publisher without a login, or restarts its idle time. Returns
 * FAILURE_NO_MEMORY if the queue's tenant may have no further producer. */
enum failure producer_use_without_client(struct broker *b,
                                         struct leader_queue *lq,
                                         const struct uuid *id) MUST_USE;

/* Stores the number of the client's producer in the `sequence` of a new publish.
 *
 * If the client's tenant has used its share of the memory for in-flight windows
 * (queue/message/producer.h), the producer's window must not grow. The function then raises
 * sequence->forgotten, so that the new publish replaces the oldest one in the window. A
 * window with fewer than PRODUCER_WINDOW_MIN publishes may always grow. */
void producer_complete_sequence(const struct broker *b,
                                const struct client *c,
                                struct producer_sequence *sequence);

#endif
