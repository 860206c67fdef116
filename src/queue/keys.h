/* Keys: which message goes next in a queue whose setting key-mode is not none.
 *
 *   ordered  the first one of its key, when it waits: an earlier one that somebody has
 *            holds the later ones back
 *   limit    of keys of which fewer than key-limit are held, what waits longest
 *   fair     of the key of which the fewest are held, what waits longest
 *
 * A message without a key is a key of its own. The index follows from the messages and
 * settings: it is kept where messages are placed, so nothing writes it down, and a
 * rollback or an image brings it back by itself. Each step is O(log n). A queue without
 * keys has none. The mode changes only while a queue is empty. For src/queue alone;
 * others ask queue/waiting.h. */
#ifndef HF_QUEUE_KEYS_H
#define HF_QUEUE_KEYS_H

#include "queue/state.h"

static inline bool
keys_are_used(const struct queue *q)
{
    return q->settings[SETTING_KEY_MODE] != KEY_MODE_NONE;
}

/* A message that comes back stands where it stood. */
static inline bool
keys_keep_order(const struct queue *q)
{
    return q->settings[SETTING_KEY_MODE] == KEY_MODE_ORDERED;
}

/* The queue uses keys. m is about to leave its place for that one (MESSAGE_NONE: it leaves
 * the queue), or has come to its place. Between the two the index is not to be asked. */
void keys_leave(struct queue *q, struct message *m, enum message_state to);
void keys_enter(struct queue *q, struct message *m);
/* The setting key-limit has changed. O(held messages). */
void keys_limit_changed(struct queue *q);
void keys_free(struct keys *keys); /* the messages may be anywhere; NULL is fine */

struct message *keys_ready(const struct queue *q, uint64_t now_ms);
/* The one that may be given together with m, which has just been given, and only so. */
struct message *
keys_ready_beside(const struct queue *q, const struct message *m, uint64_t now_ms);

/* Of limit: fewer than key-limit are held of the key of m. */
bool keys_have_capacity(const struct message *m);

/* Walks everything; NULL, or what is wrong. */
const char *keys_check(const struct queue *q);

#endif
