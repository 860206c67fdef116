/* Story: telling what a message went through (parcel/story.h). */
#ifndef HF_BROKER_STORY_H
#define HF_BROKER_STORY_H

#include "parcel/story.h"
#include "queue/state.h"

/* Of a message that is in its queue, at cluster time now_ms. */
void message_story(const struct message *m,
                   uint64_t now_ms,
                   struct message_story *ret_story);
/* Why a dead letter is one: nack, moved or damaged. */
const char *story_dead_reason(const struct message *m);
/* All zero unless it is a message of a topic that waits or is held as a dead letter. */
struct death story_death(const struct message *m);

#endif
