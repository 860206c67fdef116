/* Implements the loops around SSL_write() and SSL_read(). */
#include "cluster/tls_io.h"

#include "cluster/frame.h"

#include <string.h>

#define SCRATCH_BYTES (16u << 10) /* The size of one TLS record. */
/* If tls_io_in() has read fewer bytes than this, it assumes that the socket is empty. A
 * read would have returned far more if more had been waiting. */
#define LITTLE_BYTES  (8u << 10)

enum status
tls_io_out(struct tls_io *p, SSL *ssl, struct outq *out, bool *ret_is_blocked)
{
    size_t budget = TLS_IO_OUT_BYTES;

    *ret_is_blocked = false;
    while (out->bytes > 0) {
        if (budget == 0) {
            /* Writing continues in the next event loop iteration. */
            *ret_is_blocked = true;
            return ST_AGAIN;
        }
        struct slice front = outq_front(out);
        if (front.size > budget)
            front.size = budget;
        size_t count = 0;
        enum status status = cluster_tls_write(ssl, front, &count);
        if (status == ST_AGAIN)
            *ret_is_blocked = cluster_tls_wants_write(ssl);
        if (status != ST_OK)
            return status;
        outq_consume(out, count);
        p->sent_bytes += count;
        budget -= count;
        if (++p->records == TLS_IO_REKEY_RECORDS) {
            cluster_tls_rekey(ssl);
            p->records = 0;
        }
    }
    return ST_OK;
}

/* Feeds the bytes in `rest` to the frame reader and passes all completed frames to cb.
 * Returns ST_CLOSED if cb returned false. */
static enum status
deliver_frames(struct frame_reader *in, struct slice rest, tls_io_frame_cb *cb, void *ctx)
{
    do {
        uint8_t kind;
        struct blob *body;
        enum status status = frame_reader_feed(in, &rest);
        if (status != ST_OK)
            return status == ST_INVALID ? ST_CORRUPT : status;
        status = frame_reader_next(in, &kind, &body);
        if (status == ST_AGAIN)
            continue;
        if (status != ST_OK)
            return status;
        bool continues = cb(ctx, kind, body);
        if (frame_is_secret(kind))
            blob_put_secret(body);
        else
            blob_put(body);
        if (!continues)
            return ST_CLOSED;
    } while (rest.size > 0);
    return ST_OK;
}

enum status
tls_io_in(struct tls_io *p, SSL *ssl, struct frame_reader *in, tls_io_frame_cb *cb, void *ctx)
{
    uint8_t scratch[SCRATCH_BYTES];

    for (size_t done = 0; done < TLS_IO_IN_BYTES;) {
        size_t available;
        size_t count = 0;
        uint8_t *body = frame_reader_space(in, &available);
        bool is_direct = available > 0;
        enum status status = cluster_tls_read(ssl, is_direct ? body : scratch,
                                              is_direct ? available : sizeof scratch, &count);
        if (status != ST_OK)
            return status;
        done += count;
        p->received_bytes += count;
        if (is_direct)
            frame_reader_fill(in, count);
        status = deliver_frames(in, slice_of(scratch, is_direct ? 0 : count), cb, ctx);
        if (!is_direct)
            /* Wipe the buffer, because the received bytes may include a password. */
            explicit_bzero(scratch, count);
        if (status != ST_OK)
            return status == ST_CLOSED ? ST_OK : status;
        /* After such a short read the socket is empty, so avoid another system call. */
        if (done < LITTLE_BYTES && !cluster_tls_has_more(ssl))
            return ST_AGAIN;
    }
    return ST_OK;
}
