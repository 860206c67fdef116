/* Converts between SQS queue attributes and queue settings. */
#ifndef HF_PROTOCOL_SQS_QUEUE_ATTRIBUTES_H
#define HF_PROTOCOL_SQS_QUEUE_ATTRIBUTES_H

#include "protocol/sqs/internal.h"

/* Validates the request's attributes and adds them to api_request as settings. is_new
 * is true for CreateQueue. Returns an error for an unknown, read-only, repeated or
 * invalid attribute, or for a dead-letter queue that the access key may not use. */
struct sqs_error queue_attributes_read(struct request_state *a,
                                       bool is_new,
                                       struct api_request *api_request);
/* Converts the requested attribute names to a bit mask. Returns FAULT_ATTRIBUTE_NAME if
 * a name is unknown. */
struct sqs_error queue_attributes_want(const struct sqs_names *names,
                                       uint32_t *ret_bits);

/* Writes the Attributes map with the attributes that b->saved.wanted selects. */
void queue_attributes_put(struct response_state *b, const struct api_queue *info);

#endif
