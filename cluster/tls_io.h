/* Moves bytes between a TLS session and the queues of a link without blocking. Each
 * operation has a byte budget, so that one link cannot stall the event loop. */
#ifndef HF_CLUSTER_TLS_IO_H
#define HF_CLUSTER_TLS_IO_H

#include "cluster/frame_reader.h"
#include "cluster/outq.h"
#include "cluster/tls.h"

/* The read budget of one link per event loop iteration. */
#define TLS_IO_IN_BYTES      (256u << 10)
#define TLS_IO_OUT_BYTES     (1u << 20)
/* The number of TLS records after which a link switches to a new sending key. AES-GCM
 * needs a new key before 2^24.5 records (RFC 8446 section 5.5), and a link can stay
 * open for months. */
#define TLS_IO_REKEY_RECORDS (4u << 20)

struct tls_io {
    uint32_t records; /* The number of records written with the current key. */
    uint64_t sent_bytes;
    uint64_t received_bytes;
};

/* Receives a frame, whose body is borrowed. Returns false to stop reading. A callback
 * that returns false is allowed to have freed the TLS session and the frame reader. */
typedef bool tls_io_frame_cb(void *ctx, uint8_t kind, struct blob *body);

/* Writes queued bytes, and returns ST_OK if the queue is now empty. Returns ST_AGAIN if
 * bytes remain, and sets *ret_is_blocked if the caller must wait for a writable socket.
 * Other errors are those of cluster_tls_write(). */
enum status tls_io_out(struct tls_io *p, SSL *ssl, struct outq *out, bool *ret_is_blocked) MUST_USE;

/* Reads from the session and passes each complete frame to cb. Returns one of these
 * results:
 * - ST_OK if cb returned false or the budget is exhausted. In the second case, OpenSSL
 *   may have buffered input although the socket is not readable.
 * - ST_AGAIN if no more input is available.
 * - ST_CLOSED or ST_INVALID from cluster_tls_read().
 * - ST_CORRUPT for a malformed frame, ST_RANGE for an oversized frame, or ST_NOMEM. */
enum status tls_io_in(
    struct tls_io *p, SSL *ssl, struct frame_reader *in, tls_io_frame_cb *cb, void *ctx) MUST_USE;

#endif
