/* Declares and configures queues in the world of paging_helpers.h. */
#ifndef HF_TESTS_BROKER_DECLARE_HELPERS_H
#define HF_TESTS_BROKER_DECLARE_HELPERS_H

#include "queue/state.h"

struct api_request;

/* Returns the queue or topic with this name, or NULL. */
struct queue *named(const char *name);
/* Executes and frees a declaration, and returns its error code. `key` may be NULL. */
unsigned declare_as(const char *key, struct api_request *r);
/* Works like declare_as() without a key, and asserts success. */
void declare(struct api_request *r);
/* Works like routed_queue(), and sets message-ttl-ms. */
struct api_request *
expiring(const char *name, const char *exchange, const char *key, uint64_t ttl_ms);
/* Changes one setting of a queue. */
void set_in(const char *name, enum setting_id id, uint64_t value);
/* Makes a queue keep the expired and dropped messages whose route leads nowhere. */
void keep_unroutable(const char *name);

#endif
