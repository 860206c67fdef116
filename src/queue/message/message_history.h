/* Records the history of a message whose delivery did not simply end in an ack.
 *
 * A message has no history until it is first requeued, dead-lettered, redriven or leased by a
 * receive request with an attempt id, so the normal path has no overhead. From then on, each event
 * is recorded with the timestamp of its log entry. The history holds at most MSG_HISTORY_MAX
 * events. When it is full, the first few events and the newest events are kept.
 *
 * For a topic message in a dead-letter queue, each delivery or requeue replaces the previous one,
 * because they would otherwise evict the event that says why it was dead-lettered. For the same
 * reason, its promotions are not recorded.
 *
 * The history is replicated and included in snapshots. Durability-0 messages have no
 * history. A history counts towards the same memory limits as its message. */
#ifndef HF_QUEUE_MESSAGE_HISTORY_H
#define HF_QUEUE_MESSAGE_HISTORY_H

#include "queue/state.h"

#define MSG_HISTORY_MAX   16
#define MSG_HISTORY_FIRST 4 /* The number of initial events that are never evicted. */

enum msg_history_kind {
    MSG_HISTORY_DELIVERED = 1, /* Delivered to a session, or leased. */
    MSG_HISTORY_ENDED = 2,     /* Requeued because its session ended. */
    /* Requeued because its session was disconnected and was not resumed in time. */
    MSG_HISTORY_EXPIRED = 3,
    MSG_HISTORY_CLOSED = 4, /* Requeued because an operator ended its session. */
    /* Requeued on its own, for example after a nack with a retry, and not because its
     * session or lease ended. */
    MSG_HISTORY_RELEASED = 5,
    MSG_HISTORY_NACKED = 6,  /* Dead-lettered because it was rejected. */
    MSG_HISTORY_MOVED = 7,   /* Dead-lettered by an administrator. */
    MSG_HISTORY_DAMAGED = 8, /* Dead-lettered because its body is corrupt. */
    /* Returned to the queue that had dead-lettered it. */
    MSG_HISTORY_REDRIVEN = 9,
    MSG_HISTORY_OVERDUE = 10, /* Requeued because its lease expired. */
    /* Dead-lettered because it reached the queue's max-deliveries. */
    MSG_HISTORY_EXHAUSTED = 11,
    MSG_HISTORY_DETACHED = 12,  /* Requeued because its AMQP link ended. */
    MSG_HISTORY_TIMED_OUT = 13, /* Requeued because of the queue's ack-timeout-secs. */
    /* Requeued without counting the delivery, because an earlier message with the same ordered
     * key had failed or was not yet deleted. */
    MSG_HISTORY_BLOCKED = 14,
    MSG_HISTORY_REVOKED = 15, /* Requeued because its consumer's credential was revoked. */
    /* Leased by a receive request that can be repeated (broker/consumer/receive_attempts.h). */
    MSG_HISTORY_ATTEMPT = 16,
    /* Requeued because the node of its AMQP consumer shut down or failed. */
    MSG_HISTORY_NODE_LOST = 17,
    /* Moved by a task to a queue that had not dead-lettered it. */
    MSG_HISTORY_TRANSFERRED = 18,
    MSG_HISTORY_SNOOZED = 19,   /* Postponed by its consumer, without counting the delivery. */
    MSG_HISTORY_PROMOTED = 20,  /* Made ready before the end of its delay. */
    MSG_HISTORY_TTL_ENDED = 21, /* Dead-lettered because its time to live ended. */
    MSG_HISTORY_DROPPED = 22,   /* Dead-lettered because its queue exceeded a length limit. */
    MSG_HISTORY_KIND_COUNT
};

struct msg_history_event {
    uint64_t at_ms;
    /* The number of the consumer session that received or had the message, or 0. An event of the
     * kind MSG_HISTORY_ATTEMPT has no session, and instead stores record_lease.attempt, which
     * identifies the receive request. */
    uint64_t session;
    uint8_t kind;
};

struct msg_history {
    struct blob *text; /* The last failure reason from a consumer, or NULL. */
    /* The number of events that were evicted because the history was full. They came
     * directly after the first MSG_HISTORY_FIRST events. */
    uint32_t dropped;
    uint8_t count;
    uint8_t capacity;
    struct msg_history_event events[];
};

/* Returns the static name of an event kind: "held", "returned", "dead" or
 * "redriven". */
const char *msg_history_name(uint8_t kind);

/* Returns the static reason of an event kind, such as "lease-over", or "" if it has
 * none. */
const char *msg_history_reason(uint8_t kind);
/* Returns true if `kind` is an event kind whose name is "delivered". */
bool msg_history_is_delivery(uint8_t kind);
/* Returns true if `kind` is an event kind whose name is "returned". */
bool msg_history_is_return(uint8_t kind);
/* Returns the event kind that records a dead letter with this reason. */
uint8_t msg_history_kind_of_reason(enum dead_reason reason);
/* Returns the enum dead_reason of a dead letter and stores the time of dead-lettering
 * in ret_ms. Also works for a message that waits in a dead-letter queue or was forwarded. If the history
 * has no such event, returns 0 and stores the time after its evicted events, or else the ready time. */
uint8_t msg_history_dead_reason(const struct message *m, uint64_t *ret_ms);
/* Returns the time at which an in-flight message was delivered, or 0 if it is unknown. */
uint64_t msg_history_delivered_ms(const struct message *m);
/* Returns the time at which a waiting message entered its current queue. The result is too
 * early if the history has evicted that event. */
uint64_t msg_history_arrival_ms(const struct message *m);
/* Returns when the message last entered a queue, died, returned from a consumer or had another
 * event. If it is delayed, its delay began then. The return of a durability-0 message is unknown. */
uint64_t msg_history_changed_ms(const struct message *m);
/* Returns true if the message's history contains an event of this kind. */
bool msg_history_has(const struct message *m, enum msg_history_kind kind);
/* Returns false if the message has certainly never been redriven or moved by a task. */
bool msg_history_may_be_redriven(const struct message *m);
/* Returns the static name that replies and filters use for an enum dead_reason, or
 * "unknown" for 0. */
const char *msg_history_dead_reason_name(uint8_t reason);
/* Returns a new reference to the last failure reason from a consumer, or NULL if there
 * is none. */
struct blob *msg_history_get_text(const struct message *m);
/* Returns the last failure reason, borrowed from the message, or an empty slice. */
struct slice msg_history_text(const struct message *m);
/* Returns true if the message's last failure reason or its masked form (base/text/mask.h) equals
 * *text, or if `text` is NULL. */
bool msg_history_has_text(const struct message *m, const struct slice *text);
/* Returns true if text is a valid failure reason, which is 1 to LIMIT_REASON_BYTES of
 * UTF-8. */
bool msg_history_is_text(struct slice text);
/* Replaces the failure reason with a copy of text. The message must have a history.
 * This is a state operation (queue/ops.h). */
void msg_history_set_text(struct state *s, struct message *m, struct slice text);

/* --- Internal to src/queue --- */

/* Returns true if the message's text is the reason for a snooze and not for a failure. The next
 * event other than a promotion removes such a text. */
bool msg_history_has_snooze_text(const struct message *m);
/* Appends an event, unless the message has durability 0 or the file comment excludes the event.
 * If a snapshot is in progress, the caller must call snapshot_touch() first. */
void msg_history_add(struct state *s, struct message *m, const struct msg_history_event *event);
/* Removes the message's newest history event, for a rollback. `lost` is the event that it
 * has replaced or evicted, which is restored. Its kind is 0 if there was none. */
void msg_history_undo(struct message *m, const struct msg_history_event *lost, bool is_replaced);
/* Restores the message's previous failure reason, for a rollback. Takes ownership of
 * the reference `old`. */
void msg_history_undo_text(struct state *s, struct message *m, struct blob *old);

/* Returns the memory that is accounted to a history, given its valid encoding or an empty
 * slice. */
uint32_t msg_history_encoded_cost(struct slice encoded);
/* Updates m->history_bytes and the counters of its queue after its history has changed. */
void msg_history_recount(struct message *m);

/* Appends the contents of a SNAPSHOT_MSG_HISTORY frame. */
void msg_history_encode(struct bytes *out, const struct msg_history *msg_history);
/* Returns true if `encoded` is a valid output of msg_history_encode(). */
bool msg_history_is_valid(struct slice encoded);
/* Decodes a history and attaches it to m, which must have none. Returns ST_CORRUPT for
 * invalid input, and ST_NOMEM if the allocation fails. */
enum status msg_history_decode(struct reader *r, struct message *m) MUST_USE;

#endif
