/* Queue attributes: their names, ranges and the settings that they are. */
#ifndef HF_PROTOCOL_SQS_QUEUE_ATTRIBUTES_H
#define HF_PROTOCOL_SQS_QUEUE_ATTRIBUTES_H

#include "protocol/sqs/internal.h"

/* The attributes given, as settings of the call; is_new: the queue is to be made. */
struct sqs_error queue_attributes_read(struct request_state *a,
                                       bool is_new,
                                       struct api_request *api_request);
/* Bits of the names that are asked for. */
struct sqs_error queue_attributes_want(const struct sqs_names *names,
                                       uint32_t *ret_bits);
void queue_attributes_put(struct response_state *b, const struct api_queue *info);

#endif
