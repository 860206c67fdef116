/* Defines the replicated fields of a withdrawn job (queue/jobs/withdrawn.h). */
#ifndef HF_QUEUE_WITHDRAWN_FIELDS_H
#define HF_QUEUE_WITHDRAWN_FIELDS_H

#include "base/bytes.h"
#include "base/text/job_id.h"
#include "queue/message/message_fields.h"

/* A WITHDRAWN_END record has only the first two fields. */
struct withdrawn_fields {
    uint64_t session; /* The number of the consumer's session, or 0 for a lease. */
    struct uuid id;   /* The id that the message had. */
    uint8_t hash[JOB_HASH_BYTES];
    uint32_t lease;        /* The number of the lease, or 0. */
    uint64_t delivered_ms; /* For a session, the start of the ack timeout. */
    /* The end of the lease, or of the wait for a consumer that need not settle. Otherwise 0. */
    uint64_t until_ms;
    struct slice key; /* The message key, which may be empty. */
};

#endif
