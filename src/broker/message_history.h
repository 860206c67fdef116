/* Story: telling what a message went through (rpc/message_history.h). */
#ifndef HF_BROKER_MESSAGE_HISTORY_H
#define HF_BROKER_MESSAGE_HISTORY_H

#include "base/json.h"
#include "queue/state.h"
#include "rpc/message_history.h"

/* A message of q, or one of its dead letters; NULL: there is none. */
const struct message *message_history_find(const struct state *s,
                                           const struct queue *q,
                                           const struct uuid *id);
/* Of such a message, at cluster time now_ms. */
void message_history_report(const struct queue *q,
                            const struct message *m,
                            uint64_t now_ms,
                            struct history_report *ret_history_report);
/* As an element of an array. */
void message_history_put_event(struct json_writer *w,
                               const struct history_report_event *e);
/* All zero unless it is a message of a topic that waits or is held as a dead letter. */
struct dead_letter_info message_dead_letter_info(const struct message *m);

#endif
