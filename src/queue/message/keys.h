/* Selects the next message to deliver in a queue whose key-mode is not none.
 *
 *   ordered  the first message of a key, if it is waiting. An in-flight
 *            message blocks the later messages of its key.
 *   fair     the next message of the key with the fewest messages in flight, if those
 *            are below key-limit. Among equal keys, the one that has waited longest is
 *            next. A key's wait begins again with each delivery, so the keys take turns.
 *
 * Here, `fair` also stands for `limit` and `auto`. A message without a key counts as having a
 * unique key.
 *
 * The index is derived from the messages and settings, and index_move_message() updates
 * it. It is therefore never persisted, and a rollback or snapshot load rebuilds it
 * automatically. Only the turns depend on the past. Followers track them too, and a node that
 * loads a snapshot begins a new round. Each update is O(log n). A queue that does not use keys has no index.
 * The mode can change only while the queue is empty, or from `none` to `auto`.
 *
 * A withdrawn job (queue/jobs/withdrawn.h) counts as a message in flight. Its successor holds back
 * other messages only in an `ordered` queue.
 *
 * In any mode, the leader can block a key that has reached key-delivery-rate.
 *
 * A `fair` queue gets its index when the first message with a key arrives, so that the mode costs
 * nothing until then. keys_ready() adds the messages that were already waiting, in steps.
 *
 * Code that only needs the next message uses queue/message/waiting.h. */
#ifndef HF_QUEUE_KEYS_H
#define HF_QUEUE_KEYS_H

#include "queue/state.h"

struct message_position;

static inline bool
keys_are_used(const struct queue *q)
{
    return q->settings[SETTING_KEY_MODE] != KEY_MODE_NONE;
}

/* Returns true if message keys can currently affect the order of the resident messages. */
static inline bool
keys_are_active(const struct queue *q)
{
    return keys_are_used(q) &&
           (q->keys != NULL || !key_mode_is_fair(q->settings[SETTING_KEY_MODE]));
}

/* Returns true if a requeued message keeps its original place in the queue's delivery
 * order. */
static inline bool
keys_keep_order(const struct queue *q)
{
    return q->settings[SETTING_KEY_MODE] == KEY_MODE_ORDERED;
}

/* Returns true if a message in flight can hold back the others of its key. */
static inline bool
keys_are_limited(const struct queue *q)
{
    return keys_keep_order(q) ||
           (keys_are_used(q) && setting_effective(q->settings, SETTING_KEY_LIMIT) < LIMIT_MESSAGES);
}

/* Returns true if a selective consumer may take any message of a key, and not only the first. With
 * a limit or a rate for each key, it would have to examine the key's backlog again for each
 * settlement or token. */
static inline bool
keys_allow_overtaking(const struct queue *q)
{
    return keys_are_used(q) && !keys_are_limited(q) && q->settings[SETTING_KEY_DELIVERY_RATE] == 0;
}

/* Updates the queue's message key index before m moves to `to`. m must be in the index. The key
 * index must not be queried until keys_enter() has completed the move. */
void keys_leave(struct queue *q, struct message *m, const struct message_position *to);

/* Updates the queue's message key index after m has entered its new state. The queue
 * must use keys. */
void keys_enter(struct queue *q, struct message *m);
/* Updates the queue's message key index after key-limit has changed. O(in-flight
 * messages). */
void keys_limit_changed(struct queue *q);

/* Updates the index after key-mode has changed. A change from `none` to `auto` visits the messages
 * in flight, and its rollback all resident messages. */
void keys_mode_changed(struct queue *q, enum key_mode old);

/* Returns false while messages that have been waiting since before the index existed are missing
 * from it. Their message.key is NULL. */
bool keys_are_indexed(const struct queue *q);

/* Adds a bounded number of the missing messages to the index. Returns keys_are_indexed(). */
bool keys_index_earlier(const struct queue *q);

/* Blocks or releases a message key, which need not have messages. Leader only. The leader must
 * release all keys when it resigns. */
void keys_set_throttled(struct queue *q, struct slice key, bool is_throttled);

/* Updates the index after a withdrawn job with this key was added (sign 1) or removed
 * (UINT64_MAX). The key may be empty. */
void keys_count_withdrawn(struct queue *q, struct slice key, uint64_t sign);

/* Updates the queue's message key index after a key segment of this message key
 * (queue/backlog/backlog.h) was created, changed or removed. */
void keys_segment_changed(struct queue *q, struct slice key);

/* Releases the message keys that waited for the delay segment with this id. */
void keys_delay_segment_removed(struct queue *q, uint64_t segment);

/* Frees a message key index without accessing its messages. `keys` may be NULL. */
void keys_free(struct keys *keys);

/* Returns the next message to deliver at now_ms, or NULL if no message is deliverable. The call may
 * reorganize the index, but that never changes a later result. Also returns NULL if the turn
 * (broker/core/work.h) ends while the search skips keys that wait for delay segments, or if it must
 * complete the index to skip a blocked key. The next call
 * continues that search. */
struct message *keys_ready(const struct queue *q, uint64_t now_ms);

/* Returns true if the key of the waiting message m has been served since m became ready, or has a
 * message in flight. Any key that has not would then go before m. The queue must be `fair`. */
bool keys_had_turn(const struct message *m);

/* Returns true if the last keys_ready() returned NULL only because its turn had ended. */
bool keys_search_is_interrupted(const struct queue *q);

/* Supports receive replies with several messages. If key-mode is `ordered`, returns the
 * next message with the same key as m if it is ready, and otherwise NULL. m must have
 * just been added to such a reply, and the returned message may be delivered only in
 * that same reply. */
struct message *
keys_ready_in_batch(const struct queue *q, const struct message *m, uint64_t now_ms);

/* Returns true if the waiting message m is the next one of its message key, and that key may have
 * another message in flight. Returns false if, at now_ms, m must wait for paged-out messages with
 * the same key. See also keys_allow_overtaking(). */
bool keys_is_next(const struct message *m, uint64_t now_ms);

/* Returns the resident message that directly precedes m in its message key, or NULL. key-mode
 * must be `ordered`, and m must be waiting or in flight. */
struct message *keys_previous(const struct message *m);

/* Returns the next in-flight message after m that has the same message key, or NULL. key-mode
 * must be `ordered`, and m must be in flight. */
struct message *keys_next_in_flight(const struct message *m);

/* Returns false if the key of m already has key-limit messages in flight. */
bool keys_have_capacity(const struct message *m);

/* Returns an upper bound on the waiting messages that their keys would let consumers take at now_ms,
 * or UINT64_MAX if keys hold nothing back. With many keys, the result is extrapolated from a
 * sample. */
uint64_t keys_count_startable(const struct queue *q, uint64_t now_ms);

/* Returns true if keys_set_throttled() has blocked this message key. */
bool keys_is_throttled(const struct queue *q, struct slice key);

/* Returns true if the index has had messages with different keys, now or earlier. */
bool keys_have_differed(const struct queue *q);

/* Returns true if a resident message that is waiting or in flight has this message key. */
bool keys_is_resident(const struct queue *q, struct slice key);

/* Returns true if a message with this key and order number cannot be delivered until an in-flight
 * message is settled, the delay of an earlier message ends, or the key is no longer throttled. */
bool keys_is_blocked(const struct queue *q, struct slice key, uint64_t order, uint64_t now_ms);

/* Returns the resident messages with this message key and priority in delivery order, or
 * NULL if there are none. The tree contains waiting messages. If key-mode is `ordered`, it
 * also contains in-flight messages, and `priority` is ignored. Otherwise it lacks the successors of
 * withdrawn jobs. */
const struct tree *keys_members(const struct queue *q, struct slice key, uint8_t priority);

/* Returns the message at a node of a tree from keys_members(). */
struct message *keys_member_message(const struct tree_node *node);

/* Verifies the queue's entire message key index. Returns a static description of the
 * first fault, or NULL. */
const char *keys_check(const struct queue *q);

#endif
