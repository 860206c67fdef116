/* Parses and validates the queue attributes whose values are JSON: RedrivePolicy,
 * RedriveAllowPolicy and Policy. */
#ifndef HF_PROTOCOL_SQS_POLICY_H
#define HF_PROTOCOL_SQS_POLICY_H

#include "protocol/sqs/fault.h"

#define REDRIVE_POLICY "RedrivePolicy"

struct redrive_policy {
    /* The name of the dead-letter queue, borrowed from the policy's text. */
    struct slice queue;
    uint32_t max_receives;
    bool is_count_quoted; /* True if maxReceiveCount is a JSON string instead of a number. */
};

/* Parses a RedrivePolicy such as {"deadLetterTargetArn":"...","maxReceiveCount":3}. Returns
 * FAULT_ATTRIBUTE_VALUE if the text is not a JSON object, and FAULT_PARAMETER if a member is
 * missing, unknown or invalid. */
struct sqs_error redrive_policy_parse(struct slice text, struct redrive_policy *ret_policy);

/* Returns FAULT_ATTRIBUTE_VALUE unless the text is a valid RedriveAllowPolicy. */
struct sqs_error redrive_allow_policy_check(struct slice text);

/* Returns FAULT_ATTRIBUTE_VALUE unless the text has the structure of an access policy. The
 * contents of its statements are not checked, because Holdfast never evaluates them. */
struct sqs_error access_policy_check(struct slice text);

#endif
