/* Calls, for tests: a world whose queue "demo" is asked by calls. */
#ifndef HF_TESTS_BROKER_CALLS_H
#define HF_TESTS_BROKER_CALLS_H

#include "rpc/api_request.h"
#include "tests/unit/broker/world.h"

/* Starts a leader that has the queue "demo". */
void calls_begin(struct world *w);
void calls_end(struct world *w);
void create_queue(struct world *w, const char *name);
void set_setting(struct world *w, enum setting_id id, uint64_t value);
/* A subscriber, which holds ten messages at most. */
void subscribe(struct world *w, uint64_t conn);

struct api_request *call_about(enum api_operation verb, uint64_t conn, uint8_t entries);
void fill_send(struct api_send *send, const char *text);
/* The next call that was answered, or NULL; the caller frees it. */
struct api_request *replied(struct world *w);
/* Takes the call and gives it back with its answer; NULL: it waits. */
struct api_request *ask(struct world *w, struct api_request *api_request);

/* The same for one message each. */
struct uuid send_text(struct world *w, const char *text, uint32_t delay_secs);
/* A multiple of API_ENTRIES, committed. */
void send_many(struct world *w, int count);
/* With a lease of 10 s. lease 0: there was none. */
struct api_receipt_handle receive(struct world *w);
/* By handle; gives the code. */
unsigned settle_by(struct world *w,
                   enum api_operation verb,
                   const struct api_receipt_handle *handle,
                   uint32_t secs,
                   uint8_t flags);
unsigned delete_message(struct world *w, const struct api_receipt_handle *handle);

#endif
