/* Handles API requests (rpc/api_request.h), which name their queue and need no login
 * session. The SQS, SNS and SMQ APIs use them.
 *
 *   api_send.c     SEND
 *   api_receive.c  RECEIVE and PEEK
 *   api_settle.c   DELETE and EXTEND
 *   api_move.c     START, LIST and CANCEL of moves
 *   api_queue.c    CREATE, SET, GET, DELETE, LIST and SOURCES of queues
 *   api_topic.c    CREATE, SET, GET, DELETE and LIST of topics
 *   api_subscription.c  CREATE, SET, GET, DELETE and LIST of subscriptions
 *
 * broker/lifecycle handles PURGE (purge.h), declarations (declare.h) and bindings (exchanges.h). */
#ifndef HF_BROKER_API_H
#define HF_BROKER_API_H

#include "rpc/api_request.h"

struct broker;
struct leader_queue;
struct queue;

/* Checks permissions and passes the request to the handler of its operation. Takes
 * ownership of request. */
void api_handle(struct broker *b, struct api_request *request);
/* Requeues leased messages whose RECEIVE reply never reached the client. `request` has
 * the flag API_UNDELIVERED and lists their receipt handles. The messages return to
 * their old positions, and the deliveries are not counted. Leases that have already
 * ended are ignored. Takes ownership of `request` and sends no reply. */
void api_release_leases(struct broker *b, struct api_request *request);

/* --- Handlers. Each takes ownership of the request and replies now or later. --- */

/* Publishes the request's messages and replies with a result for each. */
void api_send(struct broker *b, struct leader_queue *lq, struct api_request *request);

/* Leases or peeks at messages. If none is ready, the request may become a long poll. */
void api_receive(struct broker *b, struct leader_queue *lq, struct api_request *request);

/* Deletes messages or changes their leases by receipt handle. */
void api_settle(struct broker *b, struct leader_queue *lq, struct api_request *request);

/* Starts, lists or cancels the move tasks of a dead-letter queue. */
void api_move(struct broker *b, struct leader_queue *lq, struct api_request *request);

/* Creates, changes, describes, deletes or lists queues. q is the queue that the request names, or
 * NULL if none exists. */
void api_queue(struct broker *b, const struct queue *q, struct api_request *request);
/* Creates, changes, describes, deletes or lists topics. `topic` is the topic that the request
 * names, or NULL. */
void api_topic(struct broker *b, const struct queue *topic, struct api_request *request);
/* Creates, changes, describes, deletes or lists subscriptions. `topic` is the topic that the
 * request names, or NULL. */
void api_subscription(struct broker *b, const struct queue *topic, struct api_request *request);
/* Creates the queue or topic that the request describes, with its metadata in the same log entry.
 * Returns 0 or an error code. */
enum failure api_create(struct broker *b, struct api_request *request) MUST_USE;
/* Returns a setting of q as it applies to API requests, whose messages have at most
 * LIMIT_TEXT_MESSAGE_BYTES. */
uint64_t api_setting_value(const struct queue *q, enum setting_id id);
/* Stores api_setting_value() of every setting in info->settings. */
void api_describe_settings(const struct queue *q, struct api_queue *info);
/* Compares the settings and the metadata changes of a request to create a queue or topic with the
 * existing one, q. Returns 0 if they match. Otherwise describes the difference in the request's
 * reply fields and returns FAILURE_QUEUE_DIFFERS. */
enum failure api_queue_compare(const struct queue *q, struct api_request *request) MUST_USE;
/* Applies the request's settings and metadata changes to the queue or topic q, in one log entry.
 * Returns 0 and stores the batch that the reply must wait for in *ret_batch, or returns an error
 * code and changes nothing. */
enum failure api_queue_change(struct broker *b,
                              const struct queue *q,
                              const struct api_request *request,
                              uint64_t *ret_batch) MUST_USE;

/* --- Long polls: receive requests that wait for a message --- */

/* Replies to each receive request that waits for a page-in and can now get a full
 * reply. If no further page-in is expected, requests without a wait time are completed,
 * and the others continue as ordinary long polls. */
void polls_after_page_in(struct broker *b, struct leader_queue *lq);

#endif
