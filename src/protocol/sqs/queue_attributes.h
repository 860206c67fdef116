/* Converts between SQS queue attributes and the settings and metadata of queues. */
#ifndef HF_PROTOCOL_SQS_QUEUE_ATTRIBUTES_H
#define HF_PROTOCOL_SQS_QUEUE_ATTRIBUTES_H

#include "protocol/sqs/internal.h"

/* Validates the request's attributes and adds them to api_request, whose operation is
 * API_QUEUE_CREATE or API_QUEUE_SET. Returns an error for an unknown, read-only, repeated or
 * invalid attribute, or for a dead-letter queue that the access key may not use. */
struct sqs_error queue_attributes_read(struct request_state *a, struct api_request *api_request);

/* Returns the error for a reply with FAILURE_QUEUE_DIFFERS. Its text names the attribute or the
 * tag that differs. */
struct sqs_error queue_attributes_conflict(const struct api_request *reply);

/* Converts the requested attribute names to a bit mask. Returns FAULT_ATTRIBUTE_NAME if
 * a name is unknown. */
struct sqs_error queue_attributes_want(const struct sqs_names *names, uint32_t *ret_bits);

/* Returns true if the bit mask selects an attribute that is stored in the queue's metadata. */
bool queue_attributes_need_metadata(uint32_t bits);

/* Writes the Attributes map from the reply to API_QUEUE_GET, with the attributes that
 * b->saved.wanted selects. */
void queue_attributes_put(struct response_state *b, const struct api_request *reply);

#endif
