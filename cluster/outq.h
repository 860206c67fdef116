/* Queues the outgoing bytes of one connection in order.
 *
 * Headers and small payloads are copied into shared buffers. Large payloads are
 * retained by reference. outq_front() returns either a range of a large payload or
 * several small chunks gathered into at most 16 KiB, so that one TLS record carries
 * many small frames. The queue accepts only complete frames.
 *
 * Until bytes are consumed, each outq_front() result starts with the same bytes as the
 * previous result and is at least as long. OpenSSL requires this when SSL_write() is
 * retried with SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER. */
#ifndef HF_CLUSTER_OUTQ_H
#define HF_CLUSTER_OUTQ_H

#include "base/blob.h"
#include "raft/rlog.h"

#define OUTQ_GATHER_BYTES (16u << 10) /* The payload size of one TLS record. */
#define OUTQ_COPY_MAX     2048        /* Payloads up to this size are copied. */

struct outq_chunk {
    struct blob *blob; /* An owned reference. */
    uint32_t offset;
    uint32_t size;
    bool is_secret;
};

struct outq {
    struct outq_chunk *chunks; /* A ring whose capacity is a power of two. */
    size_t capacity;
    size_t first;
    size_t count;
    /* The number of queued bytes that outq_consume() has not removed yet, including
     * those in the buffer `gather`. */
    size_t bytes;
    size_t limit_bytes;
    /* The buffer into which headers and small payloads are copied. Its bytes from
     * offset chunk_used onwards are free. */
    struct blob *chunk;
    uint32_t chunk_used;
    /* The buffer in which small chunks are joined for a single write. It has
     * OUTQ_GATHER_BYTES and is allocated on first use. */
    uint8_t *gather;
    uint32_t gather_size;
    uint32_t gather_done;
    bool is_gather_secret;
};

/* Initializes an empty queue with a limit of limit_bytes. */
void outq_init(struct outq *q, size_t limit_bytes);

/* Releases all queued data. Data that outq_put_secret() added is wiped. */
void outq_fini(struct outq *q);

/* Returns true if a frame of frame_bytes fits within the limit. An empty queue accepts
 * a frame of any size. */
bool outq_has_capacity(const struct outq *q, size_t frame_bytes);
/* Appends a frame with its header and checksum, and takes references to its large
 * payloads. The body must not exceed LIMIT_FRAME_BYTES. Returns ST_AGAIN and appends
 * nothing if the queue is full. */
enum status outq_put_frame(struct outq *q, const struct rlog_frame *frame) MUST_USE;
/* Appends a small internal frame, such as a hello or keepalive, regardless of the
 * limit. */
void outq_put_own_frame(struct outq *q, uint8_t kind, struct slice body);

/* Appends a copy of the given bytes, even if the queue is at its size limit. */
void outq_put(struct outq *q, struct slice bytes);
/* Appends a copy of the given bytes, which may contain secrets. The copy is wiped after
 * outq_consume() has removed it. */
void outq_put_secret(struct outq *q, struct slice bytes);
/* Appends a range of blob. Copies a small range, and otherwise takes its own
 * reference. */
void outq_put_blob(struct outq *q, struct blob *blob, uint32_t offset, uint32_t size);

/* Returns the next bytes to write, or an empty slice if the queue is empty. The slice
 * is valid until the queue changes. */
struct slice outq_front(struct outq *q);

/* Removes the first `count` bytes from the queue after the caller has written them.
 * `count` must not exceed the size of the slice that outq_front() returned. */
void outq_consume(struct outq *q, size_t count);

#endif
