/* Limits the rate of TLS records that carry no application data.
 *
 * OpenSSL processes handshake, key update and alert records in a loop inside
 * SSL_read(). A peer that sends only such records could occupy the thread indefinitely.
 * Legitimate peers need a few for the handshake and an occasional key update.
 *
 * Each connection may send a burst of TLS_PACE_AT_ONCE such records, and one more every
 * TLS_PACE_EVERY_MS. If it exceeds that rate, SSL_read() and SSL_do_handshake() report
 * the end of the stream. */
#ifndef HF_BASE_TLS_PACE_H
#define HF_BASE_TLS_PACE_H

#include <openssl/ssl.h>
#include <stdbool.h>
#include <stdint.h>

#define TLS_PACE_AT_ONCE  64
#define TLS_PACE_EVERY_MS 1000

/* The limiter of one connection. Initialize it to zero. */
struct tls_pace {
    uint64_t paid_ms; /* The monotonic time at which the leaky bucket is empty. */
    bool is_over;     /* True if the peer has exceeded the limit. */
};

/* Starts limiting the records that ssl receives. pace must live as long as ssl.
 * Replaces the message callback of ssl. */
void tls_pace_watch(struct tls_pace *pace, SSL *ssl);

#endif
