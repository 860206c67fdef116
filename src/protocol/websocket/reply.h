/* Formats RPC messages as JSON for WebSocket clients. The JSON is compact, with the
 * fields in the order of the base protocol's examples. */
#ifndef HF_PROTOCOL_WEBSOCKET_REPLY_H
#define HF_PROTOCOL_WEBSOCKET_REPLY_H

#include "rpc/rpc.h"

/* The names that appear in the rows of getusage, and the mode that selects the texts of errors. */
struct reply_names {
    const char *instance_type; /* For example "self-hosted". */
    const char *region;        /* For example "local". */
    bool is_extended;
};

/* Appends the reply to a completed request. */
void
reply_format(const struct request *request, const struct reply_names *names, struct bytes *out);

/* Appends a delivery, converting the message if another protocol published it. */
void delivery_format(const struct delivery *delivery, struct bytes *out);
/* A range of a delivery's body that is left out of the formatted JSON, because the
 * caller sends it directly from the stored message without copying. */
struct body_gap {
    size_t from;
    size_t size;
};
/* Appends a delivery like delivery_format(), but leaves out the range of the body in
 * `gap`. Returns the number of appended bytes that follow the omitted range. */
size_t
delivery_format_around(const struct delivery *delivery, struct body_gap gap, struct bytes *out);

/* Appends the push that reports that an in-flight message was deleted or
 * dead-lettered. */
void revocation_format(const struct revocation *revocation, struct bytes *out);

/* Appends a push of live statistics or of a notification. */
void push_format(const struct push *push, struct bytes *out);
/* Returns the size in bytes of the delivery that a subscriber would receive, which
 * getmsg and getmsgs report as the length. For example, a text message with a five-byte
 * body and no key has length 89. A message from another protocol is measured with its
 * stored body size. */
uint32_t message_frame_size(const struct message_view *view);

#endif
