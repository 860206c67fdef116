/* Test helpers that send API requests to the queue "demo" of a struct world. */
#ifndef HF_TESTS_BROKER_API_HELPERS_H
#define HF_TESTS_BROKER_API_HELPERS_H

#include "rpc/api_request.h"
#include "tests/unit/broker/support/world.h"

/* Starts a leader that has the queue "demo". */
void fixture_begin(struct world *w);

/* Commits all batches, checks the invariants and frees the world. */
void fixture_end(struct world *w);

/* Creates and commits a queue with the default settings. */
void create_queue(struct world *w, const char *name);

/* Changes one setting of "demo" without committing it. */
void set_setting(struct world *w, enum setting_id id, uint64_t value);

/* Logs in a consumer with a capacity of ten messages. */
void subscribe(struct world *w, uint64_t conn);

/* Allocates an API request for "demo". */
struct api_request *demo_request(enum api_operation verb, uint64_t conn, uint8_t entries);

/* Sets the body of a send entry to text. */
void fill_send(struct api_send *send, const char *text);
/* Adds a deduplication id to a send that has a body and no labels. */
void set_send_dedup(struct api_send *send, const char *dedup);

/* Commits all batches and returns the next completed API request, or NULL. The caller
 * frees it. */
struct api_request *next_reply(struct world *w);

/* Submits the request and returns it with its reply, or returns NULL if it is still
 * pending. */
struct api_request *execute(struct world *w, struct api_request *api_request);

/* Sends and commits one message and returns its id. */
struct uuid send_text(struct world *w, const char *text, uint32_t delay_secs);

/* Sends and commits count messages. count must be a multiple of API_ENTRIES. */
void send_many(struct world *w, int count);

/* Receives one message with a 10-second lease. The handle's lease is 0 if no message
 * was available. */
struct api_receipt_handle receive(struct world *w);

/* Applies the operation to the message that the handle identifies, and returns the
 * result code. */
unsigned settle_by_handle(struct world *w,
                          enum api_operation verb,
                          const struct api_receipt_handle *handle,
                          uint32_t secs,
                          uint8_t flags);

/* Deletes the message that the handle identifies, and returns the result code. */
unsigned delete_message(struct world *w, const struct api_receipt_handle *handle);

#endif
