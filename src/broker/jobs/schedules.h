/* Runs and changes schedules (queue/jobs/schedule.h). Leader only, core thread only.
 *
 * Each queue has one timer for its earliest schedule. When an occurrence is due, the leader checks
 * the message like a publish of the schedule's owner. It then logs the message and the next
 * occurrence in one synced entry. A new leader has both or neither, so each occurrence is published
 * exactly once. If a check fails, the occurrence stays due and is retried.
 *
 * Occurrences that a failover has delayed are published one by one. After a longer delay or a
 * restart of the cluster, one message stands for all that are due. */
#ifndef HF_BROKER_SCHEDULES_H
#define HF_BROKER_SCHEDULES_H

#include "queue/jobs/schedule.h"
#include "rpc/error.h"

struct broker;
struct leader_queue;

/* Sets the two values that tell an outage from a failover: the monotonic time at which this node
 * started, and its election timeout. Also works on a follower. */
void schedules_configure(struct broker *b, uint64_t started_ms, uint64_t election_ms);

/* Sets the offset of cluster time (replica/clock.h), and the part of it that a majority of the
 * clocks confirms. A confirmation holds until max_ms changes, so that the loss of a node does not
 * stop the schedules. Call it before broker_tick(), also on a follower. */
void schedules_set_offset(struct broker *b, uint64_t max_ms, uint64_t confirmed_ms);

/* Returns the current time for the progress of a schedule. That is cluster time for an interval. A
 * cron expression names times of day, so the confirmed offset is added for it. */
uint64_t schedules_now_ms(const struct broker *b, const struct schedule_fields *f);

/* Returns true if a schedule with this owner may publish to q. */
bool schedules_allow_owner(struct broker *b, const struct queue *q, struct slice owner);

/* Returns 0 if q may get a schedule with these fields, in place of any with the same name.
 * Otherwise returns FAILURE_NO_DISK_SPACE, FAILURE_FORMAT_VERSION or an error of
 * memory_admit_objects(). */
enum failure
schedules_admit(struct broker *b, const struct queue *q, const struct schedule_fields *f);

/* Logs the change of a command with its audit event. `action` is one of EVENT_SCHEDULE_CREATE, _SET,
 * _PAUSE, _RESUME and _DELETE. The fields must be valid. A new definition or owner must have passed
 * schedules_admit(). */
void schedules_change(struct broker *b,
                      const struct queue *q,
                      enum event_action action,
                      const struct schedule_fields *f);

/* Publishes an additional message now, and charges it to the access key `caller`, which is empty for
 * the operator. Returns 0 or the error code of a publish. */
enum failure schedules_run_now(struct broker *b, const struct schedule *x, struct slice caller);

/* Returns true if the schedule's target is a topic or exchange that now has no queue for its message. */
bool schedules_reach_no_queue(struct broker *b, const struct schedule *x);

/* Returns a static sentence that explains schedule_progress.failure. */
const char *schedules_failure_text(unsigned failure);

/* --- Private to src/broker --- */

/* Starts the queue's timer, which first checks the owner and the time zone of each schedule. A
 * problem therefore appears before an occurrence is missed. */
void schedules_recheck(struct broker *b, struct leader_queue *lq);

/* Handles TIMER_SCHEDULES. */
void schedules_step(struct broker *b, struct leader_queue *lq);

#endif
