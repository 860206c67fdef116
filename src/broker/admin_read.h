/* What administrators read: messages, pages of them, settings, history. Each fills in
 * the reply and returns 0, or a failure's code, as for want of memory. */
#ifndef HF_BROKER_ADMIN_READ_H
#define HF_BROKER_ADMIN_READ_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct broker;
struct leader_queue;

/* The message of a command: a dead one for the DLQ's commands, else a waiting or held
 * one. NULL when there is none, or no id. */
struct message *admin_find_message(const struct broker *b,
                                   const struct leader_queue *lq,
                                   const struct admin_fields *fields);
unsigned admin_read_message(struct message *m, struct request *r);
/* Of one in any place. FAILURE_NO_MESSAGE: there is none. */
unsigned admin_read_message_history(const struct broker *b,
                                    const struct leader_queue *lq,
                                    struct request *r);
unsigned admin_read_list(const struct broker *b,
                         const struct leader_queue *lq,
                         struct request *r);
unsigned admin_read_config(const struct leader_queue *lq, struct request *r);
/* FAILURE_NO_DATA for a day before the queue's first. */
unsigned admin_check_day(const struct leader_queue *lq, struct request *r);
unsigned admin_read_stats_history(const struct broker *b,
                                  const struct leader_queue *lq,
                                  struct request *r);

#endif
