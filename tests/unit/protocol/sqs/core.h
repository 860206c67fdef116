/* A small fake core for testing the SQS handler. It stores queues in arrays, has no
 * log, and uses the test's clock. It shares only the contract in rpc/api_request.h with
 * the real core. */
#ifndef HF_TESTS_UNIT_PROTOCOL_SQS_CORE_H
#define HF_TESTS_UNIT_PROTOCOL_SQS_CORE_H

#include "rpc/api_request.h"

#define CORE_QUEUES 64

struct core_message {
    struct api_send send; /* Owns a reference to the body. */
    struct api_receipt_handle handle;
    uint64_t sequence;
    uint64_t received_ms;
    uint64_t first_ms;
    uint64_t ready_ms; /* The time at which the delay or lease ends. */
    uint32_t deliveries;
    bool is_in_flight;
    char origin[API_NAME_BYTES + 1];
};

struct core_dedup {
    char id[DEDUP_BYTES + 1];
    struct uuid message;
    uint64_t sequence;
    uint64_t until_ms;
};

struct core_queue {
    char name[API_NAME_BYTES + 1]; /* "" if this slot is unused. */
    struct api_queue info;
    /* Every metadata entry that a request has set, oldest first. Entries are never removed. */
    struct bytes metadata;
    uint64_t purged_ms;
    size_t count;
    struct core_message *messages;
    size_t dedup_count;
    struct core_dedup *dedups;
    /* The latest move task. Its id is zero if there has been none. */
    struct queue_task task;
};

struct core {
    uint64_t now_ms;
    uint64_t sequence;
    uint16_t refuses; /* If nonzero, the next request fails with this code. */
    struct core_queue queues[CORE_QUEUES];
};

/* Frees all queues and messages. */
void core_fini(struct core *core);

/* Appends a message as if another protocol had published it, and takes ownership of its
 * body reference. */
struct core_message *core_add_message(struct core_queue *q, const struct core_message *m);

/* Fills in the reply, or returns false if the request is a long poll that must wait for
 * messages. */
bool core_reply(struct core *core, struct api_request *api_request);

#endif
