/* Identifies the credential with which a client authenticated, without containing a
 * secret. Clients, requests, sessions, leases and tasks record their credential, so that
 * the leader can end them when it is revoked (broker/lifecycle/authz_enforce.h). */
#ifndef HF_QUEUE_CREDENTIAL_H
#define HF_QUEUE_CREDENTIAL_H

#include "base/bytes.h"

/* A zeroed struct stands for the operator, whose access cannot be revoked. */
struct credential {
    /* The number of the access key, KEY_ANONYMOUS, or KEY_NONE for a queue password. */
    uint32_t key;
    /* Identifies the version of the secret or password with which the client logged in.
     * For an access key, it is record_access.generation of that secret, or 0 if the
     * client used a certificate. For a queue password, it is
     * login_generation() at the time of the login. */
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
