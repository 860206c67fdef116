/* Counts and logs each connection, channel and link that the node ends (rpc/cutoff.h).
 *
 * Refusals and the ends of unauthenticated connections are logged as client.rejected, and all others
 * as client.cut_off. Anybody can cause the first kind at will, so it has its own rate limit and cannot
 * displace the second. Its lines omit the port, so that a client in a loop repeats one line. */
#include "net/conn/conn_steps.h"

#include "base/log.h"
#include "net/socket.h"

#include <stdio.h>

/* The input with which a client answers a close, and which is therefore not reported as discarded. */
#define CLOSE_REPLY_BYTES     32
#define TLS_CLOSE_REPLY_BYTES 88

/* Returns the login that has received the most messages, which stands for the connection's work. */
static const struct login *
find_main_login(const struct conn *c)
{
    const struct login *found = NULL;
    LIST_FOREACH (node, &c->logins) {
        const struct login *login = CONTAINER_OF(node, const struct login, in_conn);
        if (login->queue != 0 &&
            (found == NULL || login->account.frames_sent > found->account.frames_sent))
            found = login;
    }
    return found;
}

void
conn_report_cutoff(struct conn *c,
                   const struct login *login,
                   enum cutoff cutoff,
                   const char *detail)
{
    char key[LIMIT_ACCESS_ID_BYTES + 1];
    char queue[STORED_NAME_BYTES + 1];
    char address[IDENTITY_ADDRESS_BYTES + 1];
    bool is_rejected = cutoff == CUTOFF_REFUSED || !c->stream.is_authenticated;
    c->worker->counts.cutoffs_total[cutoff]++;
    conn_get_key_id(c, key);
    queue_cache_get_name(&c->worker->shared->queue_cache,
                         c->queue != NULL ? c->queue->number
                         : login != NULL  ? login->queue
                                          : 0,
                         queue);
    IDENTITY_SET(address, is_rejected ? stream_peer_host(&c->stream)
                                      : slice_from_text(c->stream.peer_address));
    log_limited(!is_rejected && cutoff_recurs(cutoff) ? LOG_WARN : LOG_INFO,
                is_rejected ? "client.rejected" : "client.cut_off",
                "protocol=%s address=%s key=%s queue=%s reason=%s detail=%s",
                c->stream.protocol->name, log_quote(address), log_quote(key), log_quote(queue),
                cutoff_name(cutoff), log_quote(detail != NULL ? detail : cutoff_text(cutoff)));
}

void
conn_record_cutoff(struct conn *c, enum cutoff cutoff, const char *detail)
{
    if (cutoff == CUTOFF_NONE || c->state >= CONN_FLUSH)
        return;
    c->is_cut_off = true;
    c->stream.discarded_bytes +=
        c->rest.size + (c->stream.partial.since_ms != 0 ? c->stream.partial.held_bytes : 0);
    conn_report_cutoff(c, find_main_login(c), cutoff, detail);
    LIST_FOREACH (node, &c->logins)
        CONTAINER_OF(node, struct login, in_conn)->account.cutoff = (uint8_t)cutoff;
}

void
conn_report_discarded(struct conn *c)
{
    const struct stream *s = &c->stream;
    if (!s->is_authenticated)
        return;
    uint64_t bytes = s->discarded_bytes + (c->is_cut_off ? socket_unread_bytes(c->fd) : 0);
    if (!c->has_lost_publish &&
        bytes <= (s->is_plaintext ? CLOSE_REPLY_BYTES : TLS_CLOSE_REPLY_BYTES))
        return;
    c->worker->counts.discarded_bytes_total += bytes;
    log_limited(s->publishes_unconfirmed || c->has_lost_publish ? LOG_WARN : LOG_INFO,
                "client.discarded", "protocol=%s address=%s bytes=%llu", s->protocol->name,
                log_quote(s->peer_address), (unsigned long long)bytes);
}
