/* Implements the read-only admin commands for messages, message lists, settings and
 * stats history.
 *
 * Each admin_read function fills in the request's reply and returns 0, or returns an
 * error code. FAILURE_NO_MEMORY means that the reply could not be allocated. */
#ifndef HF_BROKER_ADMIN_READ_H
#define HF_BROKER_ADMIN_READ_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct broker;
struct leader_queue;

/* Returns the message that a command names. Dead-letter commands find only dead
 * letters, and other commands find only waiting or in-flight messages. Returns NULL if
 * there is no such message or the command has no id. */
struct message *admin_find_message(const struct broker *b,
                                   const struct leader_queue *lq,
                                   const struct admin_fields *fields);

/* Fills the reply to the admin request r with the id and fields of the message m, and
 * with a reference to its body. */
unsigned admin_read_message(struct message *m, struct request *r);
/* Fills the reply with the history of a message in any state. Returns
 * FAILURE_NO_MESSAGE if the message does not exist. */
unsigned admin_read_message_history(const struct broker *b,
                                    const struct leader_queue *lq,
                                    struct request *r);

/* Fills the reply with one page of the queue's messages or dead letters, in id
 * order. */
unsigned admin_read_list(const struct broker *b,
                         const struct leader_queue *lq,
                         struct request *r);

/* Fills the reply to the admin request r with the queue's memory use and with those of
 * its settings that the base protocol (holdfast-protocol(7)) defines. */
unsigned admin_read_config(const struct leader_queue *lq, struct request *r);
/* Returns FAILURE_NO_DATA if the requested day is before the queue was created, and 0
 * otherwise. */
unsigned admin_check_day(const struct leader_queue *lq, struct request *r);

/* Fills the reply with the statistics or usage rows of one day, or with their
 * summary. */
unsigned admin_read_stats_history(const struct broker *b,
                                  const struct leader_queue *lq,
                                  struct request *r);

#endif
