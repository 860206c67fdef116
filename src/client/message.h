/* Converts between the structures of holdfast.h and the JSON of
 * holdfast-protocol(7). */
#ifndef HF_CLIENT_MESSAGE_H
#define HF_CLIENT_MESSAGE_H

#include "base/json.h"
#include "base/limits.h"
#include "client/holdfast.h"

/* A message for a handler, and the storage that it points to. */
struct client_delivery {
    struct holdfast_message message;
    struct bytes texts;
    struct bytes attributes; /* An array of struct holdfast_attribute. */
    /* Set by holdfast_retry() and holdfast_reject(). */
    char reason[LIMIT_REASON_BYTES + 1];
};

/* Writes the members of a publish request. */
void message_put(struct json_writer *w, const struct holdfast_publication *m);
/* Encodes a complete publish request into out. Rejects only messages that cannot be
 * sent at all, and leaves further validation to the server. Returns 0,
 * HOLDFAST_INVALID or HOLDFAST_TOO_LARGE. */
int message_make_request(const struct holdfast_publication *m,
                         struct bytes *out,
                         struct holdfast_error *error);
/* Adds two JSON members to an encoded publish request. "producerseq" is the sequence
 * number seq. "producerack" is replied_seq, the sequence number up to which the client
 * has received all replies. */
void message_add_sequence(struct bytes *request, uint64_t seq, uint64_t replied_seq);

/* Fills error for an oversized message and returns HOLDFAST_TOO_LARGE. */
int message_fail_too_large(struct holdfast_error *error);

/* Decodes a delivery frame, and returns false if it is not a valid message. json is
 * borrowed until delivery_fini(), which must be called even after a failure. */
bool delivery_init(struct client_delivery *d, const char *json) MUST_USE;

/* Frees the storage of a delivery. */
void delivery_fini(struct client_delivery *d);

#endif
