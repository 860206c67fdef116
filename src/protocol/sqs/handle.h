/* Encodes and decodes the receipt handles and task handles that SQS clients use in
 * place of internal ids.
 *
 * A receipt handle contains a message id, a lease number, and a checksum over both and
 * the queue name. The checksum distinguishes a truncated handle or another queue's
 * handle from a handle that has merely expired. It is not a secret, because a request
 * also needs the consume permission. */
#ifndef HF_PROTOCOL_SQS_HANDLE_H
#define HF_PROTOCOL_SQS_HANDLE_H

#include "rpc/api_request.h"

#define HANDLE_TEXT_BYTES 32

/* Writes the receipt handle for a message of the named queue to out, without a
 * terminating NUL. */
void handle_format(const struct api_receipt_handle *handle,
                   struct slice queue,
                   uint8_t out[HANDLE_TEXT_BYTES]);
/* Parses a receipt handle. Returns ST_INVALID if it is malformed or was not issued for
 * this queue. */
enum status
handle_parse(struct slice text, struct slice queue, struct api_receipt_handle *ret) MUST_USE;

/* The contents of a move task's handle. */
struct task_handle {
    struct uuid id;
    uint8_t queue_size;
    char queue[API_NAME_BYTES]; /* The name of the source queue. */
};

/* Appends the handle of a move task. It has Amazon's format, which is a JSON object with the
 * members taskId and sourceArn in base64. */
void task_format(const struct uuid *id, struct slice source_arn, struct bytes *out);

/* Parses a task handle. Returns ST_INVALID if it is malformed. */
enum status task_parse(struct slice text, struct task_handle *ret) MUST_USE;

#endif
