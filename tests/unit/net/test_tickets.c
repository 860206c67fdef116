/* Tests the rotation and the separation of the keys for TLS session tickets.
 * tests/e2e/websocket/resumption.test.mjs tests the handshakes. */
#include "net/tls/tickets.h"
#include "suites.h"

#include <openssl/x509.h>
#include <string.h>

#define TODAY       20000
#define NOW_SECS    ((uint64_t)TODAY * TICKET_DAY_SECS)
#define EXPIRY_SECS (NOW_SECS + 100 * TICKET_DAY_SECS)

static const struct ticket_scope usual = {"websocket", TODAY, true};

static SSL_CTX *context;
static struct tickets nodes[2];
static struct ticket_key issued; /* The key of the scope `usual` at the first node. */

static void
set_up(void)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    X509 *cert = X509_new();
    ck_assert(X509_set_pubkey(cert, key) == 1);
    ck_assert(X509_gmtime_adj(X509_getm_notBefore(cert), 0) != NULL);
    ck_assert(X509_gmtime_adj(X509_getm_notAfter(cert), 0) != NULL);
    ck_assert(X509_sign(cert, key, EVP_sha256()) > 0);
    context = SSL_CTX_new(TLS_server_method());
    ck_assert(SSL_CTX_use_cert_and_key(context, cert, key, NULL, 1) == 1);
    X509_free(cert);
    EVP_PKEY_free(key);
    for (size_t i = 0; i < 2; i++) {
        tickets_init(&nodes[i]);
        ck_assert(tickets_attach(&nodes[i], context, "token", NULL, EXPIRY_SECS) == ST_OK);
    }
    ck_assert(tickets_derive_key(&nodes[0], &usual, NOW_SECS, &issued));
}

static void
tear_down(void)
{
    SSL_CTX_free(context);
    tickets_fini(&nodes[0]);
    tickets_fini(&nodes[1]);
}

/* Returns true if the second node derives the key in `issued` for the scope. */
static bool
has_same_key(struct ticket_scope scope, uint64_t now_secs)
{
    struct ticket_key key;
    return tickets_derive_key(&nodes[1], &scope, now_secs, &key) &&
           memcmp(&key, &issued, sizeof(key)) == 0;
}

START_TEST(a_key_is_available_from_the_day_before_until_a_week_later)
{
    for (int days = -3; days <= TICKET_DAYS + 2; days++)
        ck_assert_int_eq(has_same_key(usual, (uint64_t)(TODAY + days) * TICKET_DAY_SECS),
                         days >= -1 && days <= TICKET_DAYS);
    const struct ticket_scope hostile = {"websocket", UINT64_MAX, true};
    ck_assert(!tickets_derive_key(&nodes[0], &hostile, NOW_SECS, &issued));
}
END_TEST

START_TEST(keys_differ_by_day_listener_and_cluster_token)
{
    ck_assert(!has_same_key((struct ticket_scope){"websocket", TODAY - 1, true}, NOW_SECS));
    ck_assert(!has_same_key((struct ticket_scope){"admin", TODAY, true}, NOW_SECS));
    ck_assert(tickets_attach(&nodes[1], context, "other", NULL, EXPIRY_SECS) == ST_OK);
    ck_assert(!has_same_key(usual, NOW_SECS));
}
END_TEST

START_TEST(no_key_is_available_after_the_certificate_has_expired)
{
    ck_assert(tickets_attach(&nodes[1], context, "token", NULL, NOW_SECS + 1) == ST_OK);
    ck_assert(has_same_key(usual, NOW_SECS));
    ck_assert(!has_same_key(usual, NOW_SECS + 1));
}
END_TEST

START_TEST(a_failed_reload_leaves_the_keys_unchanged)
{
    ck_assert(tickets_attach(&nodes[1], context, "other", "/nonexistent", 0) == ST_IO);
    ck_assert(has_same_key(usual, NOW_SECS));
}
END_TEST

Suite *
suite_tickets(void)
{
    Suite *s = suite_create("tickets");
    TCase *t = tcase_create("tickets");
    tcase_add_checked_fixture(t, set_up, tear_down);
    tcase_add_test(t, a_key_is_available_from_the_day_before_until_a_week_later);
    tcase_add_test(t, keys_differ_by_day_listener_and_cluster_token);
    tcase_add_test(t, no_key_is_available_after_the_certificate_has_expired);
    tcase_add_test(t, a_failed_reload_leaves_the_keys_unchanged);
    suite_add_tcase(s, t);
    return s;
}
