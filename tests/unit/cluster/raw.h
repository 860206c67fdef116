/* A non-blocking TLS client that sends arbitrary bytes to a node of a rig. It runs the
 * rig's event loop while it waits. */
#ifndef HF_TESTS_CLUSTER_RAW_H
#define HF_TESTS_CLUSTER_RAW_H

#include "rig.h"

#include "cluster/frame.h"

#include <openssl/ssl.h>

struct raw {
    struct rig *rig;
    SSL_CTX *context;
    SSL *ssl;
    int fd;
};

/* Connects to node `to` with the certificate of node `as`, or without a certificate if
 * `as` is 0. Returns true if the client's side of the handshake completed. With TLS
 * 1.3, the server can still reject the client afterwards. */
bool raw_connect(struct raw *raw, struct rig *rig, unsigned to, unsigned as);

/* Closes the connection and frees its TLS state. */
void raw_close(struct raw *raw);

/* Sends the bytes, and stops silently on an error or a timeout. */
void raw_send(struct raw *raw, struct slice bytes);

/* Reads the next frame, whose body may have up to 4 KiB. Returns false if the
 * connection ends or two seconds pass. */
bool raw_read(struct raw *raw, uint8_t *ret_kind, uint8_t body[4096], uint32_t *ret_size);

/* Returns true if the server closes the connection within two seconds. */
bool raw_is_ended(struct raw *raw);

/* Appends a complete, valid hello frame of node id. */
void raw_put_hello(struct bytes *out, unsigned id);

/* Returns a valid hello of node id, which the test may modify. */
struct frame_hello raw_hello(unsigned id);

/* Sends the hello of node id and returns true if the reply is a hello. */
bool raw_greet(struct raw *raw, unsigned id);
/* Like raw_greet(), but with a process id. */
bool raw_greet_as(struct raw *raw, unsigned id, uint64_t process);

/* Appends a complete frame, with header and body, to out. */
void raw_put_frame(struct bytes *out, uint8_t kind, struct slice body);

#endif
