/* Converts the attributes of an SNS topic for a definitions file, with the code of CreateTopic. Any
 * thread may call the function. */
#ifndef HF_PROTOCOL_SNS_CONVERSION_H
#define HF_PROTOCOL_SNS_CONVERSION_H

#include "protocol/sqs/conversion.h"

/* Works like sqs_convert_attributes() for a topic. The operation of the request is API_TOPIC_CREATE,
 * or API_TOPIC_SET if the topic exists. The names in the list must be distinct. */
bool sns_convert_attributes(const struct aws_attribute *list,
                            size_t count,
                            struct api_request *request,
                            struct bytes *error) MUST_USE;

#endif
