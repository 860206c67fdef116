/* Builds the headers and the body with which forward posts a message, and signs them as Standard
 * Webhooks defines. After webhook_init(), any thread may call webhook_format(). */
#ifndef HF_CTL_COMMANDS_FORWARD_WEBHOOK_H
#define HF_CTL_COMMANDS_FORWARD_WEBHOOK_H

#include "client/holdfast.h"
#include "ctl/cli/options.h"

#include <openssl/evp.h>

#define WEBHOOK_SECRETS_MAX 2

struct webhook {
    bool has_envelope;
    EVP_MAC_CTX *signers[WEBHOOK_SECRETS_MAX]; /* Each has the key of one secret. */
    size_t signer_count;
    struct bytes headers; /* The lines of --header-file, each followed by a NUL. */
    struct bytes values;  /* Their values, which can be credentials. */
};

/* Reads --secret-file and --header-file. On failure, prints an error and returns CTL_USAGE. Call
 * webhook_fini() in either case. */
enum ctl_exit webhook_init(struct webhook *w, const struct options *o) MUST_USE;
/* Wipes and frees the secrets. */
void webhook_fini(struct webhook *w);

/* Appends the header lines of a message to `headers`, each followed by a NUL. Returns the body, which
 * borrows from m or from the empty buffer `storage`. */
struct slice webhook_format(const struct webhook *w,
                            const struct holdfast_message *m,
                            struct bytes *headers,
                            struct bytes *storage);

#endif
