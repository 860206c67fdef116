/* Test helpers that act as access keys. They do not check the invariants after each request, which
 * would be too slow for a flood. */
#ifndef HF_TESTS_BROKER_TENANT_HELPERS_H
#define HF_TESTS_BROKER_TENANT_HELPERS_H

#include "queue/tenant/tenant.h"
#include "tests/unit/broker/support/api_helpers.h"

/* Creates or changes an access key that may publish and consume everywhere, and commits it. */
void tenant_set_key(struct world *w, const char *id, uint64_t max_stored_bytes);

/* Returns the leader's tenant with this id, or NULL. */
struct tenant *tenant_named(struct world *w, const char *id);

/* Makes the key the owner of the queues that are created next. NULL stands for the operator. */
void tenant_act_as(struct world *w, const char *id);

/* Submits the request and returns it with its reply, or returns NULL if it is still pending. */
struct api_request *tenant_submit(struct world *w, struct api_request *request);

/* Sends one message with a key and returns the result code. `dedup` may be NULL. */
unsigned tenant_send(
    struct world *w, const char *id, const char *queue, size_t body_bytes, const char *dedup);

#endif
