/* The world and the clients of the paging tests. Each message's body starts with its serial
 * number. */
#ifndef HF_TESTS_BROKER_PAGING_HELPERS_H
#define HF_TESTS_BROKER_PAGING_HELPERS_H

#include "tests/unit/broker/support/api_helpers.h"

#define TINY_BUDGET  2048
#define TINY_SEGMENT 1024
#define BUDGET       (256u << 10)
#define SEGMENT      (64u << 10)
#define BODY_BYTES   200

struct publication {
    uint32_t serial;
    const char *queue; /* NULL for "demo". */
    const char *key;   /* NULL for none. */
    uint32_t delay_secs;
    uint8_t priority;
    uint32_t size_bytes; /* 0 for BODY_BYTES. */
};

struct received {
    unsigned count;
    uint32_t serials[API_ENTRIES];
    struct api_receipt_handle handles[API_ENTRIES];
    uint64_t waited_ms;
};

extern struct world w;

uint32_t random_below(uint32_t limit);

void begin_with(const struct broker_options *options, enum key_mode mode);

void begin(uint64_t budget_bytes, uint32_t segment_bytes, enum key_mode mode);

void teardown(void);

void tick(uint64_t ms);

void run_for(uint64_t ms, uint64_t step_ms);

/* Passes a request to the broker and advances the time until its reply arrives. */
struct api_request *await_reply(struct world *in, struct api_request *request);

/* Returns the error code of the publish, or 0. */
unsigned try_publish(struct world *in, struct publication p);

void publish(struct world *in, struct publication p);

/* Publishes messages with consecutive serial numbers, 50 per millisecond. */
void publish_many(struct publication first, uint32_t count);

struct received request_messages(struct world *in, enum api_operation operation, uint8_t max);

/* Deletes a received message, or requeues it if the operation is API_EXTEND. */
void settle(struct world *in, enum api_operation operation, struct api_receipt_handle handle);

struct received consume(uint8_t max);

/* Consumes `count` messages, and checks that their serial numbers count up from `first`. */
void consume_in_order(uint32_t first, uint32_t count);

struct queue *demo(void);

struct world_file *first_file(void);

/* Changes the leader while its last paging records are uncommitted. */
void fail_over(void);

#endif
