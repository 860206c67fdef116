/* Tells the operator about the unroutable messages that enter the trash. The first message of a source
 * causes the notification msg.unroutable, and its bin then has a note for the problem "messages-dropped".
 * Both start again only after UNROUTABLE_SERIES_MS without such a message.
 *
 * Core thread only. */
#ifndef HF_BROKER_PUBLISH_TRASH_UNROUTABLE_REPORT_H
#define HF_BROKER_PUBLISH_TRASH_UNROUTABLE_REPORT_H

#include "queue/state.h"

struct broker;
struct filter_view;

/* Returns true if the message was most likely meant for a temporary queue that has ended. `exchange` is
 * the number of its direct exchange. If that is 0, `name` is the stored name that the message asks for. */
bool unroutable_is_late(const struct state *s,
                        uint64_t exchange,
                        struct slice name,
                        struct filter_view *view);

/* Reports a message with this routing key that was offered to the bin. Leader only. The caller must have
 * begun a synced batch. */
void unroutable_report(struct broker *b, const struct queue *bin, struct slice key);

/* Returns true if the bin is the subject of the problem "messages-dropped". */
bool unroutable_is_reported(const struct queue *bin, uint64_t now_ms);

#endif
