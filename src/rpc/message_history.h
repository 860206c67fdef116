/* Defines the message history that is reported to administrators and operators. */
#ifndef HF_RPC_MESSAGE_HISTORY_H
#define HF_RPC_MESSAGE_HISTORY_H

#include "base/limits.h"
#include "base/uuid.h"

/* The maximum number of events in a report: a full stored history, plus the message's
 * acceptance, its first delivery and its current delivery. */
#define HISTORY_REPORT_MAX 19

struct history_report_event {
    uint64_t at_ms;   /* 0 if the time is unknown. */
    uint64_t session; /* The session number, or 0. */
    const char *name; /* "received", "delivered", "returned", "dead" or "redriven". */
    const char *reason;
};

/* Describes how a topic message became a dead letter. */
struct dead_letter_info {
    /* The static string "attempts", "nack" or "moved". NULL if the message is not a
     * dead letter. */
    const char *reason;
    uint64_t at_ms;
    uint32_t deliveries; /* The message's delivery count when it was dead-lettered. */
};

struct history_report {
    struct uuid id;
    const char *state;       /* "waiting", "delayed", "retrying", "in_flight" or "dead". */
    uint64_t lease_until_ms; /* 0 if the message is not leased. */
    uint32_t deliveries;
    uint32_t dropped; /* The number of events evicted from the middle of the history. */
    uint32_t text_size;
    uint8_t text[LIMIT_REASON_BYTES]; /* The last failure reason from a consumer. */
    uint32_t count;
    struct history_report_event events[HISTORY_REPORT_MAX]; /* Oldest first. */
};

#endif
