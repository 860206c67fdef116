/* Implements the read-only admin commands for messages, message lists, settings and
 * stats history.
 *
 * Each admin_read function fills in the request's reply and returns 0, or returns an
 * error code. FAILURE_NO_MEMORY means that the reply could not be allocated.
 * ADMIN_WAITS means that the request must be parked (broker/backlog/parked.h). */
#ifndef HF_BROKER_ADMIN_READ_H
#define HF_BROKER_ADMIN_READ_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct broker;
struct leader_queue;

/* Used in place of an error code while a scan is still reading from the disk. */
#define ADMIN_WAITS 1

/* Returns 0, ADMIN_WAITS or the error code for the result of a scan. */
enum failure admin_code_of_scan(enum status status);

/* Stores the message that the request names in *ret_message, as scan_find() does.
 * Dead-letter commands find only dead letters, the history command finds any message,
 * and other commands find only waiting or in-flight messages. The message is resident if
 * the command changes it. Returns FAILURE_NO_MEMORY if there is no memory to dead-letter a
 * paged-out message. */
enum failure admin_find_message(struct broker *b,
                                const struct leader_queue *lq,
                                const struct request *r,
                                struct message **ret_message);

/* Fills the reply to the admin request r with the id and fields of the message m, and
 * with a reference to its body. */
enum failure admin_read_message(struct message *m, struct request *r);
/* Fills the reply with the history of the message m. */
enum failure admin_read_message_history(const struct broker *b,
                                        const struct leader_queue *lq,
                                        const struct message *m,
                                        struct request *r);

/* Fills the reply with one page of the queue's messages or dead letters, in id order.
 * After ADMIN_WAITS, the reply holds the partial page, and the next call continues
 * it. */
enum failure admin_read_list(struct broker *b, const struct leader_queue *lq, struct request *r);

/* Fills the reply to the admin request r with the queue's memory use and with those of
 * its settings that the base protocol (holdfast-protocol(7)) defines. */
enum failure
admin_read_config(const struct broker *b, const struct leader_queue *lq, struct request *r);
/* Returns FAILURE_NO_DATA if the requested day is before the queue was created, and 0
 * otherwise. */
enum failure admin_check_day(const struct leader_queue *lq, struct request *r);

/* Fills the reply with the statistics or usage rows of one day, or with their
 * summary. */
enum failure
admin_read_stats_history(struct broker *b, const struct leader_queue *lq, struct request *r);

#endif
