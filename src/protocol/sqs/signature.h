/* Authenticates requests with AWS Signature Version 4, in either the Authorization
 * header or the query string.
 *
 * A client signs with a key that is derived from its secret, the date, a region of its choice and
 * the name of the AWS service. Deriving the key costs four times as much as verifying a signature,
 * so derived keys are cached. The cache is bounded and stores a key only after a valid signature.
 * Each entry includes the secret, because secrets can be rotated. */
#ifndef HF_PROTOCOL_SQS_SIGNATURE_H
#define HF_PROTOCOL_SQS_SIGNATURE_H

#include "protocol/http/exchange.h"
#include "protocol/http/hash.h"
#include "protocol/sqs/fault.h"

#define SIGNATURE_REGION_BYTES  32
#define SIGNATURE_DAY_BYTES     8
#define SIGNATURE_SERVICE_BYTES 3 /* The size of "sqs", "sns" and "sts". */
#define SIGNATURE_KEYS          256
#define SIGNATURE_LEEWAY_MS     900000 /* The maximum clock skew of a client. */

struct derived_key {
    uint8_t id_size;
    uint8_t secret_size; /* 0 if the slot is free. */
    uint8_t region_size;
    char id[ACCESS_ID_BYTES];
    char secret[ACCESS_SECRET_BYTES];
    char region[SIGNATURE_REGION_BYTES];
    char day[SIGNATURE_DAY_BYTES];
    char service[SIGNATURE_SERVICE_BYTES];
    uint8_t key[SHA256_BYTES];
};

/* The buffers and key cache of one thread. */
struct signature_checker {
    /* The hasher that was passed to signature_checker_init(). The caller owns it. */
    struct hasher *hasher;
    struct bytes canonical;   /* The canonical request, followed by the string to sign. */
    struct bytes text;        /* The decoded query parameters. */
    uint64_t derived_count;   /* The number of key derivations so far. */
    struct derived_key *keys; /* The cache, with SIGNATURE_KEYS slots. */
};

/* The authenticated sender of a request. */
struct signer {
    const struct access_key *key; /* Borrowed from the exchange's keys. */
    /* The result of signature_region() for the region that the client signed with. It is valid
     * until the request ends or the next signature is checked. */
    struct slice region;
    struct credential credential;
};

/* Initializes a checker. Aborts if out of memory. hasher must outlive the checker. */
void signature_checker_init(struct signature_checker *c, struct hasher *hasher);

/* Wipes the key cache and frees the checker's memory. */
void signature_checker_fini(struct signature_checker *c);

/* Returns the name of the AWS service for which the request claims to be signed, without
 * verifying the signature. The name is borrowed from the request, and consists of
 * lower-case letters, digits and hyphens. It is empty if the request names no service. */
struct slice signature_service(const struct http_request *r);

/* Returns the region that `name` stands for. See http_exchange.local_region. */
struct slice signature_region(const struct http_exchange *x, struct slice name);

/* Verifies that the request is signed for `service`, whose name has
 * SIGNATURE_SERVICE_BYTES, and sets *ret_signer on success. Otherwise returns
 * FAULT_NO_TOKEN, FAULT_INCOMPLETE, FAULT_EXPIRED, FAULT_UNKNOWN_KEY or
 * FAULT_SIGNATURE. */
struct sqs_error signature_check(struct signature_checker *c,
                                 const struct http_exchange *x,
                                 const char *service,
                                 struct signer *ret_signer);

#endif
