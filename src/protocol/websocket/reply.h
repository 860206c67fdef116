/* Formats RPC messages as JSON for WebSocket clients. The JSON is compact, with the
 * fields in the order of the base protocol's examples. */
#ifndef HF_PROTOCOL_WEBSOCKET_REPLY_H
#define HF_PROTOCOL_WEBSOCKET_REPLY_H

#include "protocol/output_body.h"
#include "rpc/rpc.h"

/* The names that appear in the rows of getusage, and the mode that selects the texts of errors. */
struct reply_names {
    const char *instance_type; /* For example "self-hosted". */
    const char *region;        /* For example "local". */
    bool is_extended;
};

/* The part of a message's body that is left out of the formatted JSON, because the caller sends it
 * from the stored message. */
struct body_gap {
    /* A range to leave out of a body that is stored as escaped text. Usually empty. */
    size_t from;
    size_t size;
    /* If true, a large body is not examined and gets no encoding. Its type in the JSON then says only
     * whether it may be text. */
    bool wants_raw;
    /* The results. `body` is that range or a whole large body (content.is_large), and the caller owns
     * it. body.blob is NULL if nothing was left out. `at` is its offset in the output buffer. */
    struct output_body body;
    size_t at;
};

/* Appends the reply to a completed request. If gap is NULL, nothing is left out. */
void reply_format_around(const struct request *request,
                         const struct reply_names *names,
                         struct body_gap *gap,
                         struct bytes *out);

/* Appends the complete reply to a completed request. */
static inline void
reply_format(const struct request *request, const struct reply_names *names, struct bytes *out)
{
    reply_format_around(request, names, NULL, out);
}

/* Appends the reply to a command on a control connection. `output` is the command's JSON result if
 * request->reply.code is 0, and otherwise its error text. */
void reply_format_result(const struct request *request, struct slice output, struct bytes *out);

/* Appends a delivery, converting the message if another protocol published it. If gap is NULL,
 * nothing is left out. */
void
delivery_format_around(const struct delivery *delivery, struct body_gap *gap, struct bytes *out);

/* Appends a complete delivery. */
static inline void
delivery_format(const struct delivery *delivery, struct bytes *out)
{
    delivery_format_around(delivery, NULL, out);
}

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
