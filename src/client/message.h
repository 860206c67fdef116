/* Encodes messages as the publish requests of holdfast-protocol(7). */
#ifndef HF_CLIENT_MESSAGE_H
#define HF_CLIENT_MESSAGE_H

#include "base/json/json.h"
#include "client/holdfast.h"

/* The values of the JSON member "type", which tells whether a message body is text or
 * binary. In a JSON frame, a binary body is encoded in base64. */
#define MESSAGE_TYPE_TEXT   1
#define MESSAGE_TYPE_BINARY 2

/* The attributes that the library sets and interprets. */
#define MESSAGE_TRACEPARENT  "traceparent"
#define MESSAGE_TRACESTATE   "tracestate"
#define MESSAGE_CONTENT_TYPE "content-type"

#define MESSAGE_JSON "application/json" /* The content type of a JSON body. */

/* Returns the body of m, from whichever field is set. */
struct slice message_body(const struct holdfast_publication *m);
/* Writes the members "body" and, for a binary body, "type". */
void message_put_body(struct json_writer *w, struct slice body, bool is_binary);
/* Writes the members of a publish request. */
void message_put(struct json_writer *w, const struct holdfast_publication *m);
/* Encodes a complete JSON publish request into out. Rejects only messages that cannot be
 * sent at all, and leaves further validation to the server. Returns 0,
 * HOLDFAST_INVALID or HOLDFAST_TOO_LARGE. */
int message_make_request(const struct holdfast_publication *m,
                         struct bytes *out,
                         struct holdfast_error *error);
/* Adds the JSON member "to", which names the destination of a message in an "ack and publish"
 * request, to an encoded publish request. `to` must be valid UTF-8. */
void message_add_destination(struct bytes *request, const char *to);
/* Encodes m as an entry of a publish batch into out, which must be empty. Returns 0,
 * HOLDFAST_INVALID or HOLDFAST_TOO_LARGE. Unless m->durability is HOLDFAST_ZERO, the
 * caller must then call message_set_sequence(). */
int message_make_entry(const struct holdfast_publication *m,
                       struct bytes *out,
                       struct holdfast_error *error);
/* Stores the producer's sequence number in an entry from message_make_entry(). */
void message_set_sequence(struct bytes *entry, uint64_t seq);

#endif
