/* Holds the table of SMQ errors and maps the broker's failure codes to them. */
#include "protocol/smq/fault.h"

#include "rpc/error.h"

#include <stdio.h>

static const struct {
    const char *name;
    unsigned status;
    const char *text;
} codes[] = {
#define SMQ_FAULT_LINE(code, name, status, text) {name, status, text},
    SMQ_FAULTS(SMQ_FAULT_LINE)
#undef SMQ_FAULT_LINE
};

const char *
smq_code_name(enum smq_code code)
{
    return codes[code].name;
}

unsigned
smq_code_status(enum smq_code code)
{
    return codes[code].status;
}

const char *
smq_fault_text(const struct smq_fault *fault)
{
    return fault->text[0] != 0 ? fault->text : codes[fault->code].text;
}

struct smq_fault
smq_fault_range(const struct smq_range *range)
{
    struct smq_fault fault = {.code = SMQ_ARGUMENT};
    snprintf(fault.text, sizeof(fault.text), "The value of %s should between %u and %u%s.",
             range->name, (unsigned)range->min, (unsigned)range->max, range->unit);
    return fault;
}

/* Returns the error for a failure without a specific one. A failure of a later release may be
 * unknown here, so only its kind can select the error. */
static enum smq_code
code_of_other(uint16_t failure)
{
    static const enum smq_code by_kind[] = {
        [FAILURE_KIND_REQUEST] = SMQ_ARGUMENT, [FAILURE_KIND_LOGIN] = SMQ_DENIED,
        [FAILURE_KIND_ABSENT] = SMQ_ARGUMENT,  [FAILURE_KIND_CONFLICT] = SMQ_ARGUMENT,
        [FAILURE_KIND_FULL] = SMQ_THROTTLED,   [FAILURE_KIND_SERVER] = SMQ_INTERNAL,
        [FAILURE_KIND_DONE] = SMQ_INTERNAL,
    };
    return failure >= FAILURE_LATER_FIRST ? by_kind[failure_kind(failure)] : SMQ_INTERNAL;
}

/* Returns an error that has the failure's own text. */
static struct smq_fault
fault_with_text(enum smq_code code, uint16_t failure)
{
    struct smq_fault fault = {.code = code};
    snprintf(fault.text, sizeof(fault.text), "%s", failure_text(failure));
    return fault;
}

struct smq_fault
smq_fault_of(uint16_t failure)
{
    switch (failure) {
    case 0:
        return (struct smq_fault){.code = SMQ_NONE};
    case FAILURE_NO_QUEUE:
        return (struct smq_fault){.code = SMQ_NO_QUEUE};
    case FAILURE_QUEUE_DIFFERS:
        return (struct smq_fault){.code = SMQ_OTHER_QUEUE};
    case FAILURE_NO_LEASE:
    case FAILURE_GONE:
        return (struct smq_fault){.code = SMQ_NO_MESSAGE};
    case FAILURE_BODY_SIZE:
        return (struct smq_fault){SMQ_ARGUMENT, "The MessageBody and the properties together are "
                                                "longer than the queue's MaximumMessageSize."};
    case FAILURE_DENIED:
    case FAILURE_DLQ_PERMISSION:
        return (struct smq_fault){.code = SMQ_DENIED};
    case FAILURE_REQUEST_SIZE:
    case FAILURE_LABELS:
    case FAILURE_FILTER_WORK:
    case FAILURE_IS_TOPIC:
    case FAILURE_IN_USE:
    case FAILURE_FORMAT_VERSION:
        return fault_with_text(SMQ_ARGUMENT, failure);
    case FAILURE_QUEUES:
    case FAILURE_QUOTA_QUEUES:
        return fault_with_text(SMQ_QUEUES, failure);
    case FAILURE_FILTER_RATE:
    case FAILURE_CHANGE_RATE:
    case FAILURE_MEMORY_SHARE:
        return fault_with_text(SMQ_THROTTLED, failure);
    default:
        return fault_with_text(failure_is_quota(failure) ? SMQ_THROTTLED : code_of_other(failure),
                               failure);
    }
}
