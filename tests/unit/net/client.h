/* A blocking WebSocket client for tests, which can violate the protocol at every
 * stage. */
#ifndef TEST_NET_CLIENT_H
#define TEST_NET_CLIENT_H

#include "base/bytes.h"

#include <openssl/ssl.h>

struct client {
    int fd;
    SSL_CTX *context;
    SSL *ssl;
    struct bytes in; /* Received bytes. Parsing continues at in_at. */
    size_t in_at;
    bool has_end;   /* True if the server has ended the stream. */
    bool was_clean; /* True if the stream ended with a TLS close_notify. */
    bool was_reset;
};

struct client_frame {
    int opcode; /* The opcode, or -1 at the end of the stream. */
    bool is_compressed;
    struct slice payload; /* Valid until the next read. */
};

#define FRAME_TEXT   0x81
#define FRAME_BINARY 0x82
#define FRAME_CLOSE  0x88
#define FRAME_PING   0x89
#define FRAME_PONG   0x8a

/* Opens a TCP connection to a loopback port. */
void client_connect(struct client *c, uint16_t port);

/* Opens a TCP connection with a receive buffer of the given size. */
void client_connect_slow(struct client *c, uint16_t port, int receive_bytes);

/* Performs the TLS handshake. */
void client_tls(struct client *c);

/* Performs the TLS handshake, unless the client has done so, and the WebSocket upgrade. extra
 * contains additional header lines, or is "". */
void client_upgrade(struct client *c, const char *host, const char *extra);

/* Connects, upgrades, logs in with a valid password and waits for the reply. */
void client_login(struct client *c, uint16_t port, const char *role);

/* Logs in like client_login(), but in extended mode and with permessage-deflate. */
void client_login_extended(struct client *c, uint16_t port, const char *role);

/* Sends a login request without waiting for the reply. */
void client_send_login(struct client *c, const char *role, const char *password);

/* Closes the socket without a closing handshake and frees the client's resources. */
void client_free(struct client *c);

/* Aborts the connection with a TCP reset and frees the client's resources. */
void client_reset(struct client *c);

/* Sends bytes directly over TCP, bypassing TLS. */
void client_send_raw(struct client *c, const void *data, size_t size);

/* Sends bytes over TLS, and returns false if the write fails. */
bool client_send(struct client *c, const void *data, size_t size);

/* Appends a masked frame to out. first is the frame's first byte, with the FIN bit and
 * the opcode. */
void client_put_frame(struct bytes *out, uint8_t first, const void *data, size_t size);

/* Sends one frame, and returns false if the write fails. */
bool client_send_frame(struct client *c, uint8_t first, const void *data, size_t size);

/* Sends one text frame, and returns false if the write fails. */
bool client_send_text(struct client *c, const char *text);

/* Reads until count bytes are buffered, and returns false if the stream ends first. */
bool client_need(struct client *c, size_t count);

/* Reads the next frame. */
struct client_frame client_read(struct client *c);

/* Asserts that the next frame is a text frame equal to text. */
void client_expect(struct client *c, const char *text);

/* Asserts that the next frame is a text frame that starts with text. */
void client_expect_begin(struct client *c, const char *text);

/* Asserts that the next frame is a close frame with this code, or with no payload if
 * code is 1005. */
void client_expect_close(struct client *c, unsigned code);

/* Asserts that no more data arrives and that both TLS and TCP are shut down cleanly. */
void client_expect_end(struct client *c);

/* Works like client_expect_end(), but expects a TCP reset after the end of TLS. */
void client_expect_reset(struct client *c);

/* Discards frames until the connection ends in any way. */
void client_expect_gone(struct client *c);

/* Reads plain TCP data until the stream ends or out is full, and returns the number of
 * bytes read. */
size_t client_read_plain(struct client *c, char *out, size_t capacity);

#define LOGIN_OK "{\"status\":\"Success.\"}"
#define PUBLISH  "{\"body\":\"hello\"}"

#endif
