/* Derives the ticket keys and supplies them to OpenSSL, which encodes the tickets.
 *
 * Each ticket begins with an unencrypted key name, in which this module stores the day.
 * A ticket from another listener, cluster or certificate fails OpenSSL's check of the
 * MAC. */
#include "net/tls/tickets.h"

#include <assert.h>
#include <openssl/core_names.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <string.h>
#include <time.h>

#define KEY_NAME_BYTES 16
#define IV_BYTES       16
#define LISTENER_BYTES 64

void
tickets_init(struct tickets *t)
{
    *t = (struct tickets){0};
    int result = pthread_mutex_init(&t->lock, NULL);
    assert(result == 0);
}

void
tickets_fini(struct tickets *t)
{
    (void)pthread_mutex_destroy(&t->lock);
    explicit_bzero(t, sizeof(*t));
}

bool
tickets_derive_key(struct tickets *t,
                   const struct ticket_scope *scope,
                   uint64_t now_secs,
                   struct ticket_key *ret_key)
{
    uint64_t today = now_secs / TICKET_DAY_SECS;
    if (scope->day > today + 1 || scope->day + TICKET_DAYS < today)
        return false;
    uint8_t input[sizeof(uint64_t) + LISTENER_BYTES] = {0};
    size_t name_size = strlen(scope->listener);
    assert(name_size <= LISTENER_BYTES);
    put_u64(input, scope->day);
    memcpy(input + sizeof(uint64_t), scope->listener, name_size);

    uint8_t secret[TICKET_SECRET_BYTES];
    (void)pthread_mutex_lock(&t->lock);
    memcpy(secret, scope->is_tls_1_3 ? t->cluster_secret : t->process_secret, sizeof(secret));
    bool is_valid = now_secs < t->expires_secs;
    (void)pthread_mutex_unlock(&t->lock);
    static_assert(sizeof(*ret_key) == SHA512_DIGEST_LENGTH, "one HMAC fills the key");
    is_valid = is_valid && HMAC(EVP_sha512(), secret, sizeof(secret), input, sizeof(input),
                                (uint8_t *)ret_key, NULL) != NULL;
    explicit_bzero(secret, sizeof(secret));
    return is_valid;
}

/* Returns true if `context` is still the listener's TLS context, which a certificate
 * reload replaces. A handshake that began before a reload must not get a ticket under
 * the new secrets, because its session would then outlive the old certificate. Call
 * this function after tickets_derive_key(), so that it also detects a reload that
 * happened just before the key was derived. */
static bool
is_current(struct tickets *t, const SSL_CTX *context)
{
    (void)pthread_mutex_lock(&t->lock);
    bool is_same = t->context == context;
    (void)pthread_mutex_unlock(&t->lock);
    return is_same;
}

/* Sets up the encryption of a new ticket if is_new is 1, or else the decryption of a
 * client's ticket. Returns 1 on success, 0 if the client's ticket has no valid key, and
 * -1 on an error. */
static int
ticket_key_cb(SSL *ssl,
              unsigned char *name,
              unsigned char *iv,
              EVP_CIPHER_CTX *cipher,
              EVP_MAC_CTX *mac,
              int is_new)
{
    uint64_t now_secs = (uint64_t)time(NULL);
    if (is_new) {
        memset(name, 0, KEY_NAME_BYTES);
        put_u64(name, now_secs / TICKET_DAY_SECS);
        if (RAND_bytes(iv, IV_BYTES) != 1)
            return -1;
    }
    const struct ticket_scope scope = {
        .listener = SSL_get_app_data(ssl),
        .day = get_u64(name),
        .is_tls_1_3 = SSL_version(ssl) >= TLS1_3_VERSION,
    };
    const SSL_CTX *context = SSL_get_SSL_CTX(ssl);
    struct tickets *t = SSL_CTX_get_app_data(context);
    struct ticket_key key;
    if (!tickets_derive_key(t, &scope, now_secs, &key) || !is_current(t, context)) {
        explicit_bzero(&key, sizeof(key));
        if (!is_new)
            return 0;
        /* No ticket key is available, but some versions of OpenSSL fail the handshake
         * if they cannot issue a ticket. Issue one with a random key, which no node
         * will accept. */
        if (RAND_bytes((unsigned char *)&key, sizeof(key)) != 1)
            return -1;
    }
    char digest[] = "SHA256";
    const OSSL_PARAM params[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, digest, 0),
        OSSL_PARAM_construct_end(),
    };
    bool is_ready =
        EVP_CipherInit_ex(cipher, EVP_aes_256_cbc(), NULL, key.cipher, iv, is_new) == 1 &&
        EVP_MAC_init(mac, key.mac, sizeof(key.mac), params) == 1;
    explicit_bzero(&key, sizeof(key));
    return is_ready ? 1 : -1;
}

/* Decides whether to resume the session in a client's ticket. OpenSSL would restore a
 * client certificate from the ticket without verifying it again, so such a session gets
 * a full handshake. */
static SSL_TICKET_RETURN
accept_ticket_cb(SSL *ssl,
                 SSL_SESSION *session,
                 const unsigned char *name,
                 size_t name_size,
                 SSL_TICKET_STATUS status,
                 void *ctx)
{
    (void)name;
    (void)name_size;
    (void)ctx;
    bool is_decrypted = status == SSL_TICKET_SUCCESS || status == SSL_TICKET_SUCCESS_RENEW;
    if (!is_decrypted || SSL_SESSION_get0_peer(session) != NULL)
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    /* A TLS 1.3 client might use each ticket only once, so it needs a new one. */
    return SSL_version(ssl) >= TLS1_3_VERSION ? SSL_TICKET_RETURN_USE_RENEW : SSL_TICKET_RETURN_USE;
}

static bool
hash_file(EVP_MD_CTX *hash, const char *path)
{
    BIO *file = BIO_new_file(path, "rb");
    uint8_t block[4096];
    bool is_hashed = file != NULL;
    int size = 0;
    /* This loop ends, because OpenSSL has just read the same CA file to its end. */
    while (is_hashed && (size = BIO_read(file, block, sizeof(block))) > 0)
        is_hashed = EVP_DigestUpdate(hash, block, (size_t)size) == 1;
    BIO_free(file);
    return is_hashed && size == 0;
}

/* Computes the cluster's secret. The inputs need no separators, because the texts end
 * with a NUL and the DER encodings contain their lengths. */
static bool
compute_secret(const SSL_CTX *context,
               const char *cluster_token,
               const char *ca_file,
               uint8_t ret_secret[TICKET_SECRET_BYTES])
{
    static const char purpose[] = "holdfast session tickets";
    unsigned char *key = NULL;
    unsigned char *cert = NULL;
    int key_size = i2d_PrivateKey(SSL_CTX_get0_privatekey(context), &key);
    int cert_size = i2d_X509(SSL_CTX_get0_certificate(context), &cert);
    EVP_MD_CTX *hash = EVP_MD_CTX_new();
    bool is_computed = key_size > 0 && cert_size > 0 && hash != NULL &&
                       EVP_DigestInit_ex(hash, EVP_sha256(), NULL) == 1 &&
                       EVP_DigestUpdate(hash, purpose, sizeof(purpose)) == 1 &&
                       EVP_DigestUpdate(hash, cluster_token, strlen(cluster_token) + 1) == 1 &&
                       EVP_DigestUpdate(hash, key, (size_t)key_size) == 1 &&
                       EVP_DigestUpdate(hash, cert, (size_t)cert_size) == 1 &&
                       (ca_file == NULL || hash_file(hash, ca_file)) &&
                       EVP_DigestFinal_ex(hash, ret_secret, NULL) == 1;
    EVP_MD_CTX_free(hash);
    OPENSSL_free(cert);
    OPENSSL_clear_free(key, key_size > 0 ? (size_t)key_size : 0);
    return is_computed;
}

enum status
tickets_attach(struct tickets *t,
               SSL_CTX *context,
               const char *cluster_token,
               const char *ca_file,
               uint64_t expires_secs)
{
    uint8_t cluster_secret[TICKET_SECRET_BYTES];
    uint8_t process_secret[TICKET_SECRET_BYTES];
    (void)SSL_CTX_set_timeout(context, (long)TICKET_DAYS * TICKET_DAY_SECS);
    bool is_attached = compute_secret(context, cluster_token, ca_file, cluster_secret) &&
                       RAND_priv_bytes(process_secret, sizeof(process_secret)) == 1 &&
                       SSL_CTX_set_app_data(context, t) == 1 &&
                       SSL_CTX_set_tlsext_ticket_key_evp_cb(context, ticket_key_cb) == 1 &&
                       SSL_CTX_set_session_ticket_cb(context, NULL, accept_ticket_cb, NULL) == 1;
    if (is_attached) {
        (void)pthread_mutex_lock(&t->lock);
        memcpy(t->cluster_secret, cluster_secret, sizeof(cluster_secret));
        memcpy(t->process_secret, process_secret, sizeof(process_secret));
        t->context = context;
        t->expires_secs = expires_secs;
        (void)pthread_mutex_unlock(&t->lock);
    }
    explicit_bzero(cluster_secret, sizeof(cluster_secret));
    explicit_bzero(process_secret, sizeof(process_secret));
    return is_attached ? ST_OK : ST_IO;
}

enum status
tickets_set_listener(SSL *ssl, const char *listener)
{
    return SSL_set_app_data(ssl, listener) == 1 ? ST_OK : ST_NOMEM;
}
