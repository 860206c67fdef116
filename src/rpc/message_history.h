/* Story: what a message went through, as administrators and operators are told. */
#ifndef HF_RPC_MESSAGE_HISTORY_H
#define HF_RPC_MESSAGE_HISTORY_H

#include "base/limits.h"
#include "base/uuid.h"

#define HISTORY_REPORT_MAX 18 /* a whole trail, when it came, and who has it */

struct history_report_event {
    uint64_t at_ms;   /* 0: not known */
    uint64_t session; /* number, or 0 */
    const char *name; /* received, held, returned, dead, redriven */
    const char *reason;
};

/* How a message of a topic came to be a dead letter. */
struct dead_letter_info {
    const char *reason; /* static: attempts, nack or moved. NULL: it is none */
    uint64_t at_ms;
    uint32_t deliveries; /* until then */
};

struct history_report {
    struct uuid id;
    const char *state;       /* waiting, delayed, held, dead */
    uint64_t lease_until_ms; /* 0: it is under no lease */
    uint32_t deliveries;
    uint32_t dropped; /* events between the first ones and the last ones */
    uint32_t text_size;
    uint8_t text[LIMIT_REASON_BYTES]; /* the last reason that a holder gave */
    uint32_t count;
    struct history_report_event events[HISTORY_REPORT_MAX]; /* oldest first */
};

#endif
