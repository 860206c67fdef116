/* Handles a client's batch of publishes or acks (rpc/client_batch.h).
 *
 * The entries are checked and applied one after another, with the same functions as single
 * requests. The first record ties the request to the open batch of log records
 * (broker/reply_log.h), so all records of the request and its reply are in one log entry. Messages
 * are dispatched once, after the reply. */
#ifndef HF_BROKER_CLIENT_BATCH_H
#define HF_BROKER_CLIENT_BATCH_H

#include "rpc/client_batch.h"

struct broker;
struct client;

/* Handles the RPC_BATCH request r of the client c, and takes ownership of r. For publishes, c must
 * be a publisher in distribute mode. For acks, it must be a consumer. */
void client_batch_handle(struct broker *b, struct client *c, struct request *r);

#endif
