/* Decides how long a job that was replaced or cancelled in flight counts as running
 * (queue/jobs/withdrawn.h).
 *
 * Any settlement of the message ends that, as do the end of its lease, ack timeout or session, and
 * a promotion of its successor. The rest depends on the consumer:
 *
 *   consumer                        notice                        capacity      further end
 *   SQS or SMQ                      none
 *   AMQP link                       none                          stays in use
 *   with LINK_SETTLES_WITHDRAWN     at once, and after each       stays in use
 *                                   resume or failover
 *   other WebSocket consumer        once                          free          WITHDRAWN_WAIT_MS
 *                                                                               after the notice
 *
 * A new leader does not know the kind of a saved session. An entry therefore gets its deadline only
 * with the notice. Before the format version WITHDRAWN_SINCE, a job ends with its message.
 * Core thread of the leader only. */
#ifndef HF_BROKER_WITHDRAWN_JOBS_H
#define HF_BROKER_WITHDRAWN_JOBS_H

#include "queue/jobs/withdrawn.h"
#include "rpc/reattach.h"

#define WITHDRAWN_WAIT_MS 30000

struct broker;
struct client;
struct leader_queue;

/* Works like withdraw_message() for a job that is replaced or cancelled. If a consumer may have
 * started m, the job goes on counting as running. The batch must be pinned. */
void withdrawn_jobs_add(struct broker *b,
                        struct leader_queue *lq,
                        struct message *m,
                        enum removal_reason removal);

/* Ends the withdrawn job with this message id if the consumer c has it, and returns true in that
 * case. The caller must call consumer_update(). */
bool withdrawn_jobs_settle(struct broker *b, struct client *c, const struct uuid *id);

/* Ends a withdrawn job that its consumer has not settled. */
void withdrawn_jobs_end(struct broker *b, struct leader_queue *lq, const struct withdrawn_job *job);

/* Replaces the lease of a withdrawn job. */
void withdrawn_jobs_extend(struct broker *b,
                           struct leader_queue *lq,
                           const struct withdrawn_job *job,
                           uint32_t lease,
                           uint64_t until_ms);

/* Returns the number of notices that withdrawn_jobs_attach() sends to a consumer that settles. */
uint32_t withdrawn_jobs_count(const struct session *x);

/* Sends the notices that the client of a resumed or reattached session may have missed. The caller
 * must call consumer_update(). */
void withdrawn_jobs_attach(struct broker *b, struct client *c);

/* Ends the withdrawn jobs that a reattached link never received. `sent` is the gateway's list. */
void withdrawn_jobs_end_unsent(struct broker *b,
                               struct client *c,
                               const struct sent_message *sent,
                               uint32_t sent_count);

/* Returns the time at which a withdrawn job of q ends by itself, or UINT64_MAX. */
uint64_t withdrawn_jobs_deadline_ms(const struct queue *q, const struct withdrawn_job *job);

/* Schedules a check of all deadlines. Call it when the queue starts or its settings change. */
void withdrawn_jobs_recheck(struct broker *b, struct leader_queue *lq);

/* Ends the withdrawn jobs whose deadlines have passed, for one turn. */
void withdrawn_jobs_expire(struct broker *b, struct leader_queue *lq);

#endif
