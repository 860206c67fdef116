/* Declares the state operations for queues, credentials, settings, stats history and
 * leader epochs. They are internal to src/queue. To perform one, the leader builds its
 * record and calls state_apply_record(). */
#ifndef HF_QUEUE_ADMIN_H
#define HF_QUEUE_ADMIN_H

#include "queue/state.h"
#include "queue/stats_history.h"

/* Creates a queue and returns it. The name must be unused, and number must be at least
 * s->next_queue. */
struct queue *queue_create(struct state *s,
                           uint64_t number,
                           const struct record_queue_create *create,
                           uint64_t now_ms);
/* Deletes a queue, and moves its durable messages to the trash if that accepts them for this cause.
 * Its durability-0 messages are freed immediately, so a rollback restores the queue without them. */
void queue_delete(struct state *s, struct queue *q, enum trash_cause cause);

/* Replaces the queue's credentials for the role set->role. The old credentials remain
 * valid until set->keep_until_ms, or are revoked immediately if that is 0. */
void queue_set_login(struct state *s, struct queue *q, const struct record_login_set *set);

/* Changes the listed settings and records now_ms as the time of the change. */
void queue_set_settings(struct state *s,
                        struct queue *q,
                        const struct record_settings_set *set,
                        uint64_t now_ms);

/* Pauses or resumes the delivery of the queue's messages. */
void queue_set_paused(struct state *s, struct queue *q, bool is_paused);

/* Returns the row that queue_add_stats() would store. */
struct stats_history_row queue_stats_row(const struct queue *q, const struct record_stats_row *row);

/* Appends a row to the queue's statistics. */
void queue_add_stats(struct state *s, struct queue *q, const struct record_stats_row *row);

/* Appends a row to the queue's usage history. */
void queue_add_usage(struct state *s, struct queue *q, const struct record_usage_row *row);

/* Appends the statistics and usage rows to the segment with this id, and removes all but the last
 * row of each kind from memory. If segment is 0, discards the older half of the rows instead. */
void queue_seal_stats(struct state *s, struct queue *q, uint64_t segment, uint64_t now_ms);

/* Marks the usage or statistics rows before before_day (days since 1970) as expired. */
void queue_trim(struct state *s, struct queue *q, bool is_usage, uint64_t before_day);
/* Raises the format version. Does nothing if version is not above the current one. */
void state_raise_format_version(struct state *s, uint32_t version);
/* Sets s->time_offset. */
void state_set_time_offset(struct state *s, struct time_offset offset);
/* Sets s->backup. */
void state_set_backup_status(struct state *s, struct backup_status status);
/* Applies a new leader's EPOCH record. Marks every session as saved, which means
 * disconnected but resumable. s->timestamp_ms must still be the timestamp of the
 * previous log entry. */
void state_epoch(struct state *s, uint64_t leader, uint64_t now_ms);

#endif
