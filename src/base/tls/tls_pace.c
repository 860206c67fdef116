/* Implements the limit as a leaky bucket.
 *
 * OpenSSL passes the type of each record to the message callback before processing the
 * record. For an encrypted TLS 1.3 record, whose header always indicates application
 * data, it also passes the inner type. The callback cannot reject a record. It sets
 * SSL_RECEIVED_SHUTDOWN instead, which stops OpenSSL from reading further records. */
#include "base/tls/tls_pace.h"

#include "base/now.h"

static void
on_message(
    int is_written, int version, int content, const void *data, size_t size, SSL *ssl, void *ctx)
{
    (void)version;
    if (is_written || size == 0 ||
        (content != SSL3_RT_HEADER && content != SSL3_RT_INNER_CONTENT_TYPE) ||
        *(const uint8_t *)data == SSL3_RT_APPLICATION_DATA)
        return;
    struct tls_pace *pace = ctx;
    uint64_t now = now_monotonic_ms();
    pace->paid_ms = (pace->paid_ms > now ? pace->paid_ms : now) + TLS_PACE_EVERY_MS;
    if (pace->paid_ms <= now + (uint64_t)TLS_PACE_AT_ONCE * TLS_PACE_EVERY_MS)
        return;
    pace->is_over = true;
    SSL_set_shutdown(ssl, SSL_get_shutdown(ssl) | SSL_RECEIVED_SHUTDOWN);
}

void
tls_pace_watch(struct tls_pace *pace, SSL *ssl)
{
    SSL_set_msg_callback(ssl, on_message);
    SSL_set_msg_callback_arg(ssl, pace);
}
