/* Authenticates SMQ requests and verifies their integrity. */
#ifndef HF_PROTOCOL_SMQ_SIGNATURE_H
#define HF_PROTOCOL_SMQ_SIGNATURE_H

#include "protocol/http/exchange.h"
#include "protocol/http/hash.h"
#include "protocol/smq/fault.h"

/* Verifies the Authorization and Date headers, the signature and Content-MD5, in
 * that order. Returns the first error, or SMQ_NONE on success. text is scratch space
 * and is overwritten. On success, *ret_key is the signer's access key, borrowed from
 * x->keys, and x->credential is set. */
enum smq_code smq_signature_check(struct http_exchange *x,
                                  struct hasher *hasher,
                                  struct bytes *text,
                                  const struct access_key **ret_key) MUST_USE;

#endif
