/* Declares the operations that operators (holdfastctl) and admin clients use to redrive
 * or purge messages in bulk, and to manage queues, sessions and connections. */
#ifndef HF_BROKER_OPERATE_H
#define HF_BROKER_OPERATE_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct as_of;
struct broker;
struct leader_queue;
struct queue_spec;

/* What a bulk operation does with its messages. */
enum bulk_operation {
    BULK_PURGE,
    BULK_EXPIRY,  /* Automatic expiry, which is not audited and selects only resident messages. */
    BULK_REDRIVE, /* Requires BULK_STATE_DEAD. */
    /* A task does the remaining operations, so broker_bulk() only counts for them in a dry run. */
    BULK_PROMOTION,
    BULK_MOVE,
    BULK_REDRIVE_FORWARDED, /* Returns forwarded dead letters (queue/message/origin.h). */
};

/* Describes a bulk operation and selects its messages. They must match the filters and
 * have ids above `after` and at most `last`. If only `states` is set, the operation purges all
 * messages in those states. */
struct bulk {
    enum bulk_operation operation;
    uint8_t states; /* A mask of BULK_STATE values (queue/message/bulk.h). */
    uint8_t reasons;
    enum promote_scope scope; /* The delayed messages that BULK_PROMOTION selects. */
    bool spares_dlq;          /* If set, only the dead letters in the queue itself are selected. */
    /* BULK_REDRIVE_FORWARDED selects only the dead letters of `origin` unless that is empty, and only
     * those that a redrive with `credential` would return. */
    struct slice origin;
    struct credential credential;
    /* If set, a redrive stops before a message for which trim_may_expire() is true. */
    bool forbids_expiry;
    uint64_t target; /* The number of the queue to which BULK_MOVE moves. */
    bool has_after;
    bool has_last;
    struct uuid after;
    struct uuid last;
    /* If not NULL, the id of the only message to select, which must be resident. */
    const struct uuid *only;
    uint64_t before_ms; /* Selects messages dead-lettered before this time. */
    struct slice key;
    /* If not NULL, selects the messages for which a consumer last reported this text as
     * the failure reason. The text may also match the reason's masked form
     * (base/text/mask.h). An empty text selects the messages without a reason. */
    const struct slice *text;
    struct message_match match;
    uint32_t max;              /* The maximum number of messages, or 0 for no limit. */
    const struct as_of *as_of; /* If not NULL, selects only the messages that it includes. */
};

struct bulk_result {
    uint64_t count; /* The messages affected, or matched in a dry run. */
    /* The dead letters that stay because pending jobs have their job ids or, if they were
     * forwarded, because they cannot return to their origin. */
    uint64_t taken;
    bool may_expire; /* True if trim_may_expire() is true for a match of a redrive. */
    /* For a purge of waiting messages, the parts of the queue's lag (queue/topic/subscription.h)
     * that the step has skipped and that remain. */
    uint64_t skipped;
    uint64_t lag;
    /* True if the step stopped before the end of the id range. To continue, run another
     * step with bulk.after set to this result's `seen`. */
    bool has_more;
    struct uuid seen; /* The last id that was examined. */
    struct uuid last_match;
    /* The end of the id range: bulk.last if it was set, or else the greatest current
     * id. */
    struct uuid last;
    uint64_t batch; /* The batch that the reply must wait for. */
};

/* Runs one atomic step of a bulk redrive or purge, which examines at most
 * LIMIT_BULK_MESSAGES messages, or fewer with bulk->match, and stores the outcome in *ret_result. If is_dry is
 * true, the matching messages are only counted. A purge without a filter or a maximum
 * also drops entire segments of paged-out messages, without reading them.
 *
 * The function also counts or purges the queue's dead letters in its dead-letter queue
 * (broker/core/dead_letters.h). Redriving those requires a task (broker/operator/task.h).
 *
 * Returns ST_NOTLEADER, ST_NOTFOUND if the queue does not exist, or ST_FULL for a
 * redrive when the disks are full. Returns ST_NOMEM for a redrive if dead letters are paged out
 * and the node is short of memory. A redrive stops at a length limit, and returns ST_RANGE if
 * not even its first message fits, ST_DENIED for FAILURE_TARGET_EXPIRES, or ST_CONFLICT for
 * FAILURE_MAY_EXPIRE. Also has the errors of scan_range(),
 * so the caller must repeat the call after ST_AGAIN. Nothing has changed after an
 * error. */
enum status broker_bulk(struct broker *b,
                        struct slice name,
                        const struct bulk *bulk,
                        bool is_dry,
                        struct bulk_result *ret_result) MUST_USE;
/* Works like broker_bulk() for a queue that the caller has already found. */
enum status bulk_execute(struct broker *b,
                         struct leader_queue *lq,
                         const struct bulk *bulk,
                         bool is_dry,
                         struct bulk_result *ret_result) MUST_USE;

/* Returns 0 if the current actor's max-queues and its memory allow `count` more queues. Otherwise
 * returns FAILURE_QUOTA_QUEUES or an error of memory_admit_objects(). Private to src/broker. */
enum failure operate_admit_queues(const struct broker *b, uint32_t count) MUST_USE;
/* Returns true if count more queue ids can be assigned. An id is never reused. */
bool operate_has_queue_ids(const struct broker *b, uint32_t count);
/* Checks whether a queue can be created, with the errors of broker_create_queue().
 * Private to src/broker. */
enum status operate_check_queue(const struct broker *b, const struct queue_spec *spec) MUST_USE;

/* Creates a queue that has passed operate_check_queue(), without an audit event.
 * Private to src/broker. */
struct queue *operate_create_queue(struct broker *b, const struct queue_spec *spec);

/* Creates a queue or a topic, depending on its stored name. Returns 0 or an error code. */
enum failure operate_create(struct broker *b, const struct queue_spec *spec) MUST_USE;

/* Works like broker_delete_queue() with this cause, which is TRASH_DELETED or TRASH_ENDED. */
enum status operate_delete_queue(struct broker *b,
                                 struct queue *q,
                                 enum trash_cause cause,
                                 uint64_t *ret_batch) MUST_USE;

/* Returns the cause with which the messages of q enter the trash if q is deleted for this cause. The
 * result is TRASH_FINAL if they do not enter it. */
enum trash_cause operate_deletion_cause(const struct queue *q, enum trash_cause cause);

/* Returns true if the operation is a purge whose messages do not enter the trash, because it selects
 * them by their contents or their id. */
bool bulk_is_final(const struct bulk *bulk);

/* Returns true if a queue name is a valid host name label. */
bool broker_is_host_label(struct slice name);

/* Ends a connected or saved session, closes its connection and requeues its unacked
 * messages. Returns ST_NOTLEADER, or ST_NOTFOUND if the queue or session does not
 * exist. */
enum status broker_end_session(struct broker *b,
                               struct slice name,
                               uint64_t number,
                               uint64_t *ret_batch) MUST_USE;
/* Returns true if the queue may delete messages at once when the session's messages return, because
 * of a length limit or a message-ttl-ms of 0. Leader only. */
bool broker_session_overflows(const struct broker *b, const struct session *x);
/* Returns true if this node leads and the session has a connection. */
bool broker_session_is_live(const struct session *x);
/* Returns true if the session's client is connected but misses its heartbeats. */
bool broker_session_is_unresponsive(const struct session *x);
/* Returns the number of clients that are logged in to q with the given role, in either
 * distribute or copy mode. Returns 0 on a follower. */
uint64_t broker_logged_in(const struct queue *q, enum login_role role);

/* Returns true if a queue, but not a topic, may have this name. */
bool operate_is_queue_name(struct slice name);

/* Works like broker_set_settings(). If keeps_dlq is true, the dlq-retention-secs of a dedicated
 * queue is not copied to its NAME.dlq. */
enum status operate_set_settings(struct broker *b,
                                 struct slice name,
                                 const struct record_settings_set *set,
                                 bool keeps_dlq,
                                 uint64_t *ret_batch) MUST_USE;

/* Returns true if the key-mode of q can change to `mode` now. */
bool operate_may_set_key_mode(const struct queue *q, uint64_t mode);
/* Returns true if an operator may give the setting of an existing queue this value. */
bool operate_may_set_value(enum setting_id id, uint64_t value);

/* Adds to a change of these settings the key-mode that key_mode_for_rate() requires. If the
 * format version lacks KEY_LIMIT_ONE, a key-limit that equals the mode's default becomes that default. */
void broker_complete_key_mode(const struct state *s,
                              struct record_settings_set *set,
                              const uint64_t *settings);

#endif
