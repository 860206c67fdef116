/* Replies: from parcels to the JSON that clients read: compact, fields in the order of
 * the manual's examples. Pure; appends to out. */
#ifndef HF_PROTOCOL_WEBSOCKET_REPLY_H
#define HF_PROTOCOL_WEBSOCKET_REPLY_H

#include "rpc/rpc.h"

/* Names in usage rows. */
struct reply_names {
    const char *instance_type; /* "self-hosted" */
    const char *region;        /* "local" */
};

void reply_format(const struct request *request,
                  const struct reply_names *names,
                  struct bytes *out);
void delivery_format(const struct delivery *delivery, struct bytes *out);
/* A part of a delivery's body that somebody else sends from the body itself. */
struct body_gap {
    size_t from;
    size_t size;
};
/* The same without that part. Returns how many of the appended bytes come after it. */
size_t delivery_format_around(const struct delivery *delivery,
                              struct body_gap gap,
                              struct bytes *out);
void revocation_format(const struct revocation *notice, struct bytes *out);
void push_format(const struct push *push, struct bytes *out);
/* Bytes of the frame that a subscriber gets: "length in bytes" of getmsg and getmsgs
 * (89 for the manual's example: type 1, body of five bytes, no key). What came by
 * another door counts as it is kept. */
uint32_t message_frame_size(const struct message_view *view);

#endif
