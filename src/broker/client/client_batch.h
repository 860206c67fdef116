/* Handles a client's batch of publishes or acks (rpc/client_batch.h).
 *
 * The entries are checked and applied one after another, with the same functions as single
 * requests. All log records that the request causes go into one log entry, together
 * with its reply (broker/core/reply_log.h). The broker dispatches messages to consumers once
 * for the whole batch, after the reply. Only a queue that rejects publishes at its length limit is
 * also dispatched between the entries. */
#ifndef HF_BROKER_CLIENT_BATCH_H
#define HF_BROKER_CLIENT_BATCH_H

#include "rpc/client_batch.h"

struct broker;
struct client;

/* Handles the RPC_BATCH request r of the client c, and takes ownership of r. For publishes, c must
 * be a publisher in distribute mode. For acks, it must be a consumer. */
void client_batch_handle(struct broker *b, struct client *c, struct request *r);

#endif
