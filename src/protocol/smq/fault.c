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

struct smq_fault
smq_fault_of(uint16_t failure)
{
    struct smq_fault fault = {.code = SMQ_NONE};
    switch (failure) {
    case 0:
        break;
    case FAILURE_NO_QUEUE:
        fault.code = SMQ_NO_QUEUE;
        break;
    case FAILURE_QUEUE_DIFFERS:
        fault.code = SMQ_OTHER_QUEUE;
        break;
    case FAILURE_NO_LEASE:
    case FAILURE_GONE:
        fault.code = SMQ_NO_MESSAGE;
        break;
    case FAILURE_BODY_SIZE:
        fault.code = SMQ_ARGUMENT;
        snprintf(fault.text, sizeof(fault.text),
                 "The MessageBody and the properties together are longer than the queue's "
                 "MaximumMessageSize.");
        break;
    case FAILURE_DENIED:
    case FAILURE_DLQ_PERMISSION:
        fault.code = SMQ_DENIED;
        break;
    case FAILURE_REQUEST_SIZE:
    case FAILURE_LABELS:
    case FAILURE_FILTER_WORK:
    case FAILURE_IS_TOPIC:
    case FAILURE_IN_USE:
    case FAILURE_FORMAT_VERSION:
        fault.code = SMQ_ARGUMENT;
        snprintf(fault.text, sizeof(fault.text), "%s", failure_text(failure));
        break;
    case FAILURE_QUEUES:
    case FAILURE_QUOTA_QUEUES:
        fault.code = SMQ_QUEUES;
        snprintf(fault.text, sizeof(fault.text), "%s", failure_text(failure));
        break;
    default:
        fault.code = failure_is_quota(failure) || failure == FAILURE_FILTER_RATE ||
                             failure == FAILURE_CHANGE_RATE || failure == FAILURE_MEMORY_SHARE
                         ? SMQ_THROTTLED
                         : code_of_other(failure);
        snprintf(fault.text, sizeof(fault.text), "%s", failure_text(failure));
        break;
    }
    return fault;
}
