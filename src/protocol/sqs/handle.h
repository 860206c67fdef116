/* Handles: what clients get in place of numbers of ours, and give back.
 *
 * A receipt handle is a message's id, its lease's number, and a check over both and the
 * queue's name: so one of another queue, or one that was cut off, is told from one that
 * is merely over. The check is not a secret: a request needs the permission to consume. */
#ifndef HF_PROTOCOL_SQS_HANDLE_H
#define HF_PROTOCOL_SQS_HANDLE_H

#include "rpc/api_request.h"

#define HANDLE_TEXT_BYTES 32

void handle_format(const struct api_receipt_handle *handle,
                   struct slice queue,
                   uint8_t out[HANDLE_TEXT_BYTES]);
/* ST_INVALID: it was never given for a message of this queue. */
enum status handle_parse(struct slice text,
                         struct slice queue,
                         struct api_receipt_handle *ret) MUST_USE;

/* A move task's: its id and, after a colon, the queue that it empties. */
void task_format(const struct uuid *id, const char *queue, struct bytes *out);
enum status
task_parse(struct slice text, struct uuid *ret_id, struct slice *ret_queue) MUST_USE;

#endif
