/* Encodes messages as the publish requests of holdfast-protocol(7). */
#ifndef HF_CLIENT_MESSAGE_H
#define HF_CLIENT_MESSAGE_H

#include "base/json.h"
#include "client/holdfast.h"

/* A frame has this value in its JSON member "type" if its body is base64. */
#define MESSAGE_TYPE_BINARY 2

/* The attributes that the library sets and interprets. */
#define MESSAGE_TRACEPARENT  "traceparent"
#define MESSAGE_TRACESTATE   "tracestate"
#define MESSAGE_CONTENT_TYPE "content-type"

#define MESSAGE_JSON "application/json" /* The content type of a JSON body. */

/* Returns the body of m, from whichever field is set. */
struct slice message_body(const struct holdfast_publication *m);
/* Writes the members of a publish request. */
void message_put(struct json_writer *w, const struct holdfast_publication *m);
/* Encodes a complete publish request into out. Rejects only messages that cannot be
 * sent at all, and leaves further validation to the server. Returns 0,
 * HOLDFAST_INVALID or HOLDFAST_TOO_LARGE. */
int message_make_request(const struct holdfast_publication *m,
                         struct bytes *out,
                         struct holdfast_error *error);
/* Adds the JSON member "to", which names the destination of a message in an "ack and publish"
 * request, to an encoded publish request. `to` must be valid UTF-8. */
void message_add_destination(struct bytes *request, const char *to);
/* Adds two JSON members to an encoded publish request. "producerseq" is the sequence
 * number seq. "producerack" is replied_seq, the sequence number up to which the client
 * has received all replies. */
void message_add_sequence(struct bytes *request, uint64_t seq, uint64_t replied_seq);

#endif
