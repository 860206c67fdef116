/* Converts the attributes of an SQS queue for a definitions file, with the code of CreateQueue. Any
 * thread may call the function. */
#ifndef HF_PROTOCOL_SQS_CONVERSION_H
#define HF_PROTOCOL_SQS_CONVERSION_H

#include "rpc/api_request.h"

/* An attribute of a queue or topic, with the name and the value that AWS uses. */
struct aws_attribute {
    struct slice name;
    struct slice value;
};

/* Fills in the settings, the dead-letter queue and the changes of an API_QUEUE_CREATE request. The
 * changes also remove each stored attribute that the list omits. Checks no permission. If an
 * attribute is invalid, appends the reason to `error` and returns false. */
bool sqs_convert_attributes(const struct aws_attribute *list,
                            size_t count,
                            struct api_request *request,
                            struct bytes *error) MUST_USE;

#endif
