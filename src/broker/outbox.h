/* Effects: parcels on their way out, and when they may leave.
 *
 * An effect's tag is the number of the last batch it rests on (BATCH_NONE: nothing). It
 * waits in that batch's chain, and on one connection no effect has a lower tag than the
 * one before: chains leave in the order of their numbers, so effects of a connection
 * leave in the order they were made. All O(1). */
#ifndef HF_BROKER_OUTBOX_H
#define HF_BROKER_OUTBOX_H

#include "rpc/rpc.h"

struct broker;
struct client;

/* Takes the parcel. c NULL: a connection that has no order to keep. */
void outbox_post(struct broker *b,
                 struct client *c,
                 struct rpc_msg *rpc,
                 uint64_t required_batch);
/* Asks the client for a sign of life; without one its connection ends. */
void outbox_probe(struct broker *b, struct client *c);
/* Closes without a word, in the connection's order. */
void outbox_close(struct broker *b, struct client *c, uint64_t required_batch);
/* The same for the sender of a parcel, who is no client. */
void outbox_close_unknown(struct broker *b,
                          const struct rpc_msg *from,
                          uint64_t required_batch);
/* The request goes back as its reply. */
void reply_ok(struct broker *b,
              struct client *c,
              struct request *r,
              enum reply_shape shape,
              uint64_t required_batch);
void reply_id(struct broker *b,
              struct client *c,
              struct request *r,
              const struct uuid *id,
              uint64_t required_batch);
/* A code and, when the request says so, the end of the connection. */
void reply_refuse(struct broker *b,
                  struct client *c,
                  struct request *r,
                  unsigned code,
                  uint64_t required_batch);

#endif
