/* Story: telling what a message went through (rpc/message_history.h). */
#ifndef HF_BROKER_MESSAGE_HISTORY_H
#define HF_BROKER_MESSAGE_HISTORY_H

#include "base/json.h"
#include "queue/state.h"
#include "rpc/message_history.h"

/* A message of q, or one of its dead letters; NULL: there is none. */
const struct message *
story_find(const struct state *s, const struct queue *q, const struct uuid *id);
/* Of such a message, at cluster time now_ms. */
void message_story(const struct queue *q,
                   const struct message *m,
                   uint64_t now_ms,
                   struct message_story *ret_story);
/* As an element of an array. */
void story_put_event(struct json_writer *w, const struct story_event *e);
/* All zero unless it is a message of a topic that waits or is held as a dead letter. */
struct death story_death(const struct message *m);

#endif
