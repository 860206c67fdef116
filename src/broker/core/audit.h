/* Records the leader's decisions as audit events (queue/events.h), which
 * broker/core/events.h reads.
 *
 * Each event names an actor: the user, login or access key that caused the decision, or
 * else the cluster itself. The broker sets a current actor when a request arrives, so
 * that functions need not pass the actor to each other. */
#ifndef HF_BROKER_AUDIT_H
#define HF_BROKER_AUDIT_H

#include "queue/state.h"

struct broker;
struct eviction;
struct subscription;

/* Sets the current actor to a copy of actor, or to the cluster if actor is NULL.
 * Decisions are attributed to that actor until the next call of this function or of
 * broker_tick(). broker_handle() sets the actor itself. */
void broker_set_actor(struct broker *b, const struct actor *actor);

/* Describes an action of an admin command that does not change the replicated state. */
struct node_event {
    enum event_action action;
    /* The id of the node that sends the audited download, or whose membership
     * changes. */
    uint64_t node;
    /* The remaining fields are valid UTF-8, or NULL if they do not apply. */
    const char *queue;
    const char *address;
    const char *role;
    const char *target;
};

/* Adds an audit event for the current actor, and returns the batch that contains it. The
 * broker must be leading, and leadership must not be in transfer. */
uint64_t broker_audit_node(struct broker *b, const struct node_event *event);

/* Works like broker_audit_node(), for a step of cluster time that an operator requested. */
uint64_t broker_audit_step_time(struct broker *b, uint64_t step_ms);

/* Adds an audit event which records that the access key `id` was exported with its
 * secrets. The broker must be leading, and the reply to the export must wait for
 * broker_barrier(). */
void broker_audit_key_export(struct broker *b, struct slice id);

/* Records that the current actor reads message bodies of q, unless a recent event already says so.
 * The broker must be leading, and the reply should wait for broker_barrier(). */
void broker_audit_read(struct broker *b, const struct queue *q);

/* The audit functions below are private to src/broker. Each adds an event to the open
 * batch. The caller must have called batch_begin() with is_sync set, so that the batch
 * is fsynced, because an event that a client has read must never be lost. */

/* Adds the audit event for a log record that deletes or pauses a queue or changes settings,
 * credentials, an access key or a policy, and for one that closes a session, reschedules a message or
 * records a backup. Does nothing for other records. Call it before applying the record. */
void audit_record(struct broker *b, const struct record *record);

/* Adds the event for an object whose policies have just changed these settings. `warning` is the
 * result of deletion_warning(). */
void audit_policy_effect(struct broker *b,
                         const struct queue *q,
                         const struct record_settings_set *set,
                         const char *warning);

/* Adds the event for a raised format version, after the change is applied. */
void audit_format_version(struct broker *b);
/* Adds the event of broker/core/supported_version.h. */
void audit_supported_version(struct broker *b, uint32_t version);
/* Adds the event for a new maximum age of backups, after the change is applied. */
void audit_backup_expect(struct broker *b);
/* Adds the event for a new queue or topic. */
void audit_creation(struct broker *b, const struct queue *q);
/* Adds the event for a new subscription. If has_new_queue is true, the event also stands for the
 * creation of the subscription's queue, and includes its settings. */
void audit_subscribe(struct broker *b, const struct subscription *sub, bool has_new_queue);
/* Adds EVENT_FILTER, EVENT_PAUSE or EVENT_RESUME after the change is applied, or
 * EVENT_SUBSCRIPTION_DELETE before it is applied. */
void audit_subscription(struct broker *b, const struct subscription *sub, enum event_action action);
/* Adds the audit event for a purge or redrive of count messages. is_by_text is true if
 * they were selected by their contents or by a consumer's failure reason. The event omits that
 * text, because not every reader of the audit log may see it. */
void audit_bulk(struct broker *b,
                const struct queue *q,
                const struct record_bulk *bulk,
                bool is_by_text,
                uint64_t count);
/* Adds the event for an operator's change of one message. `action` is EVENT_PROMOTE, or
 * EVENT_DELETE before the message is removed. */
void audit_message(struct broker *b,
                   const struct queue *q,
                   enum event_action action,
                   const struct uuid *message_id);
/* Adds the event for `count` topic messages that the subscriptions of q skip because of a purge. */
void audit_skip(struct broker *b, const struct queue *q, uint64_t count);
/* Adds the event for the start or end of a task. If a task ends by itself, the event is
 * attributed to the actor that started it. */
void
audit_task(struct broker *b, const struct queue *q, const struct queue_task *task, bool is_by_text);
/* Adds EVENT_TRIMMED or EVENT_DROP for one topic, after the change is applied. */
void
audit_trim(struct broker *b, const struct queue *q, enum event_action action, uint64_t size_bytes);

/* Adds the event for a backlog segment that an operator dropped. `recovered` of its messages
 * were paged in, and `dropped` were deleted. */
void
audit_backlog_drop(struct broker *b, const struct queue *q, uint64_t recovered, uint64_t dropped);

/* Records a command that changes or runs a schedule of q. */
void audit_schedule(struct broker *b,
                    const struct queue *q,
                    enum event_action action,
                    const struct schedule_fields *f);

/* Records that an operator has erased `count` messages of a bin. */
void audit_trash_delete(struct broker *b, const struct queue *bin, uint64_t count);

/* Records that bounds have deleted `count` purged or deleted messages. `first` may be NULL. */
void audit_eviction(struct broker *b, uint64_t count, const struct eviction *first);

#endif
