/* Tests which TLS sessions the client offers for resumption. */
#include "client/tls.h"

#include "suites.h"

#include <openssl/ssl.h>

#define HOST "localhost"

static SSL_CTX *
new_server_context(long valid_secs)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *cert = X509_new();
    ck_assert(X509_NAME_add_entry_by_txt(X509_get_subject_name(cert), "CN", MBSTRING_ASC,
                                         (const unsigned char *)HOST, -1, -1, 0) == 1);
    ck_assert(X509_set_pubkey(cert, key) == 1);
    ck_assert(X509_gmtime_adj(X509_getm_notBefore(cert), -7200) != NULL);
    ck_assert(X509_gmtime_adj(X509_getm_notAfter(cert), valid_secs) != NULL);
    ck_assert(X509_sign(cert, key, EVP_sha256()) > 0);
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    ck_assert(SSL_CTX_use_cert_and_key(context, cert, key, NULL, 1) == 1);
    X509_free(cert);
    EVP_PKEY_free(key);
    return context;
}

/* Returns true if the client offers a session whose certificate expires in valid_secs. The first
 * handshake verifies nothing, so it also succeeds with a certificate that has already expired. */
static bool
offers_session(long valid_secs)
{
    SSL_CTX *server_context = new_server_context(valid_secs);
    SSL_CTX *client_context = SSL_CTX_new(TLS_client_method());
    SSL *server = SSL_new(server_context);
    SSL *first = SSL_new(client_context);
    SSL *second = SSL_new(client_context);
    BIO *ends[2];
    ck_assert(BIO_new_bio_pair(&ends[0], 0, &ends[1], 0) == 1);
    SSL_set_bio(server, ends[0], ends[0]);
    SSL_set_bio(first, ends[1], ends[1]);
    for (int round = 0; round < 4 && SSL_connect(first) != 1; round++)
        (void)SSL_accept(server);
    ck_assert(SSL_is_init_finished(first));
    SSL_SESSION *session = NULL;
    client_tls_save_session(first, &session);
    client_tls_offer_session(second, session, HOST);
    bool is_offered = SSL_get0_session(second) != NULL;
    client_tls_free_session(session);
    SSL_free(server);
    SSL_free(first);
    SSL_free(second);
    SSL_CTX_free(server_context);
    SSL_CTX_free(client_context);
    return is_offered;
}

START_TEST(a_session_is_offered_only_until_its_certificate_expires)
{
    ck_assert(offers_session(3600));
    ck_assert(!offers_session(-3600));
}
END_TEST

Suite *
tls_suite(void)
{
    Suite *s = suite_create("tls");
    TCase *c = tcase_create("tls");
    tcase_add_test(c, a_session_is_offered_only_until_its_certificate_expires);
    suite_add_tcase(s, c);
    return s;
}
