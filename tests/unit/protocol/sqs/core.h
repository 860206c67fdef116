/* Core: a made-up engine behind the door, small enough to be read: queues as arrays, no
 * log, no limits, and its time is the test's. What it shares with the real one is the
 * contract in rpc/api_request.h. */
#ifndef HF_TESTS_UNIT_PROTOCOL_SQS_CORE_H
#define HF_TESTS_UNIT_PROTOCOL_SQS_CORE_H

#include "rpc/api_request.h"

#define CORE_QUEUES 64

struct core_message {
    struct api_send send; /* with a reference to the body */
    struct api_receipt_handle handle;
    uint64_t sequence;
    uint64_t received_ms;
    uint64_t first_ms;
    uint64_t ready_ms; /* delayed, or held until then */
    uint32_t deliveries;
    bool is_held;
    char origin[API_NAME_BYTES + 1];
};

struct core_dedup {
    char id[API_DEDUP_BYTES + 1];
    struct uuid message;
    uint64_t sequence;
    uint64_t until_ms;
};

struct core_queue {
    char name[API_NAME_BYTES + 1]; /* "": there is none */
    struct api_queue info;
    uint64_t purged_ms;
    size_t count;
    struct core_message *messages;
    size_t dedup_count;
    struct core_dedup *dedups;
    struct queue_task run; /* the last one; zero id: there was none */
};

struct core {
    uint64_t now_ms;
    uint64_t sequence;
    uint16_t refuses; /* the code of the next answer; 0: as it is */
    struct core_queue queues[CORE_QUEUES];
};

void core_fini(struct core *core);
/* As if it had come in at another door; takes the reference to its body. */
struct core_message *core_add_message(struct core_queue *q,
                                      const struct core_message *m);
/* Fills in the reply. False: nothing is there to receive, and the call would wait. */
bool core_reply(struct core *core, struct api_request *api_request);

#endif
