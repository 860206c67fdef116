/* Message: between the structures of holdfast.h and the JSON of holdfast-protocol(7). */
#ifndef HF_CLIENT_MESSAGE_H
#define HF_CLIENT_MESSAGE_H

#include "base/json.h"
#include "base/limits.h"
#include "client/holdfast.h"

/* What a handler is given, and what it points to. */
struct client_delivery {
    struct holdfast_message message;
    struct bytes texts;
    struct bytes attributes;             /* an array of struct holdfast_attribute */
    char reason[LIMIT_REASON_BYTES + 1]; /* of holdfast_retry(), holdfast_reject() */
};

/* Its members in a request. dedupid is written as it is given. */
void message_put(struct json_writer *w, const struct holdfast_publication *m);
/* Its own, or a random one where the queue takes any. */
bool message_gets_dedupid(const struct holdfast_publication *m, bool is_copy);
/* A publisher's whole request. It refuses only what is unfit to be sent at all; the
 * server checks the rest. */
int message_make_request(const struct holdfast_publication *m,
                         bool has_dedupid,
                         struct bytes *out,
                         struct holdfast_error *error);
int message_fail_too_large(struct holdfast_error *error);

/* json is borrowed until delivery_fini(), which is due in any case. False: it is no
 * message. */
bool delivery_init(struct client_delivery *d, const char *json) MUST_USE;
void delivery_fini(struct client_delivery *d);

#endif
