/* Declares what all transfers to other people's servers share. outgoing.c defines the functions,
 * which any thread may call. */
#ifndef HF_CTL_TRANSPORT_OUTGOING_CURL_H
#define HF_CTL_TRANSPORT_OUTGOING_CURL_H

#include "ctl/transport/outgoing.h"

#include <assert.h>
#include <curl/curl.h>

#define OUTGOING_SECRET_BYTES 10 /* A part of a URL with this length may be a secret. */

/* Sets an option of t->curl. That fails only if memory runs out, which is fatal as in mem_alloc(). */
#define SET(t, option, value)                                                                      \
    do {                                                                                           \
        CURLcode set_result = curl_easy_setopt((t)->curl, option, value);                          \
        assert(set_result == CURLE_OK);                                                            \
    } while (0)

/* Writes an asterisk to `shown`, which is a copy of `reply`, wherever the reply repeats `width`
 * consecutive bytes of `secret`. */
void outgoing_mask(uint8_t *shown, struct slice reply, struct slice secret, size_t width);
/* Works like outgoing_mask() for the path and the query of a valid URL. */
void outgoing_mask_path(uint8_t *shown, struct slice reply, const char *url);

#endif
