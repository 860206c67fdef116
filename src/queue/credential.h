/* Identifies the credential with which a client authenticated, without containing a
 * secret. Clients, requests, sessions, leases and tasks record their credential, so that
 * the leader can end them when it is revoked (broker/authz.h). */
#ifndef HF_QUEUE_CREDENTIAL_H
#define HF_QUEUE_CREDENTIAL_H

#include "base/bytes.h"

/* A zeroed struct stands for the operator, whose access cannot be revoked. */
struct credential {
    /* The number of the access key, KEY_ANONYMOUS, or KEY_NONE for a queue password. */
    uint32_t key;
    /* For an access key, the generation of the secret that the client used
     * (record_access.generation), or 0 if it used a certificate. For a queue password,
     * login_secret.revocations at the time of the login, plus 1. */
    uint32_t generation;
};

/* Returns the credential as the number that records and snapshots store. */
static inline uint64_t
credential_pack(struct credential credential)
{
    return (uint64_t)credential.generation << 32 | credential.key;
}

/* Reverses credential_pack(). */
static inline struct credential
credential_unpack(uint64_t packed)
{
    return (struct credential){(uint32_t)packed, (uint32_t)(packed >> 32)};
}

#endif
