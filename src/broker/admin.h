/* Administrators: commands that change something, and live statistics that are pushed.
 * Commands that only read are in admin_read.h. */
#ifndef HF_BROKER_ADMIN_H
#define HF_BROKER_ADMIN_H

#include "queue/state.h"
#include "rpc/rpc.h"

struct broker;
struct client;
struct leader_queue;

void admin_handle(struct broker *b, struct client *c, struct request *r);
/* The connection's subscription is due. */
void admin_push(struct broker *b, struct client *c);
/* Settings have changed: what depends on them is scheduled anew. */
void admin_settings_changed(struct broker *b, struct leader_queue *lq);

/* Deletes the message or moves it to the DLQ, as the command says, and tells its holder.
 * Gives what that rests on. The caller dispatches. */
uint64_t admin_revoke(struct broker *b,
                      struct leader_queue *lq,
                      struct message *m,
                      enum admin_command command);
/* The connection that was handed the message, now or before a resume; or NULL. */
struct client *admin_find_receiver(const struct message *m);
/* Tells it that the message was taken away. */
void admin_notify(struct broker *b,
                  struct client *c,
                  const struct uuid *id,
                  bool is_moved,
                  uint64_t required_batch);
/* A new leader, before anything else: messages whose bodies are damaged go to the DLQ.
 */
void admin_dead_letter_damaged(struct broker *b, struct leader_queue *lq);
/* Live statistics are pushed to it so often; 0: no more. */
void admin_subscribe(struct broker *b, struct client *c, uint32_t secs);

/* Administrators: redrive and purge. */

struct request;

void admin_bulk(struct broker *b, struct client *c, struct request *r);

#endif
