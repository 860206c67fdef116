/* Manages inbound connections.
 *
 * Invariant: the count of pending connections equals the number of links whose `peer`
 * field is 0, which are the links whose hello has not been accepted yet. */
#include "cluster/inbound.h"

#include "base/log.h"
#include "base/mem.h"
#include "cluster/address.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct inbound_link {
    struct list_node node;
    struct inbound *in;
    struct peer_link *link;
    uint64_t peer; /* The node id, or 0 until the hello is accepted. */
    char from[64];
};

static const struct link_callbacks link_callbacks;

void
inbound_init(struct inbound *in, const struct inbound_options *options)
{
    *in = (struct inbound){.o = *options};
    list_init(&in->links);
}

/* Removes `il` from the list of inbound connections and frees it. Its link must already
 * be closed or closing. */
static void
forget(struct inbound_link *il)
{
    if (il->peer == 0)
        il->in->pending--;
    list_remove(&il->node);
    mem_free(il);
}

uint64_t
inbound_heard_ms(const struct inbound *in, uint64_t peer)
{
    LIST_FOREACH (node, &in->links) {
        const struct inbound_link *il = CONTAINER_OF(node, struct inbound_link, node);
        if (il->peer == peer)
            return link_heard_ms(il->link);
    }
    return 0;
}

void
inbound_drop(struct inbound *in, uint64_t peer)
{
    LIST_FOREACH_SAFE (node, &in->links) {
        struct inbound_link *il = CONTAINER_OF(node, struct inbound_link, node);
        if (il->peer == peer) {
            link_close(il->link);
            forget(il);
        }
    }
}

void
inbound_drop_all(struct inbound *in)
{
    LIST_FOREACH_SAFE (node, &in->links) {
        struct inbound_link *il = CONTAINER_OF(node, struct inbound_link, node);
        link_close(il->link);
        forget(il);
    }
}

static void
drop_oldest_pending(struct inbound *in)
{
    LIST_FOREACH (node, &in->links) {
        struct inbound_link *il = CONTAINER_OF(node, struct inbound_link, node);
        if (il->peer == 0) {
            link_close(il->link);
            forget(il);
            return;
        }
    }
}

void
inbound_add(struct inbound *in, int fd, const struct sockaddr_storage *from)
{
    if (in->pending >= INBOUND_PENDING_MAX)
        drop_oldest_pending(in);
    struct inbound_link *il = mem_try_calloc(1, sizeof *il);
    if (il == NULL) {
        close(fd);
        return;
    }
    struct link_options options = {
        .loop = in->o.loop,
        .tls = in->o.tls,
        .refcount = in->o.refcount,
        .hello = in->o.hello,
        .callbacks = &link_callbacks,
        .ctx = il,
    };
    if (link_accept(&options, fd, &il->link) != ST_OK) {
        mem_free(il);
        return;
    }
    il->in = in;
    address_format_ip(from, il->from);
    list_push_back(&in->links, &il->node);
    in->pending++;
}

static enum frame_refusal
on_hello(void *ctx, const struct frame_hello *hello)
{
    struct inbound_link *il = ctx;
    struct inbound *in = il->in;
    enum frame_refusal refusal = in->o.callbacks->hello_cb(in->o.ctx, hello, il->from);
    if (refusal != FRAME_REFUSE_NONE)
        return refusal;
    inbound_drop(in, hello->node); /* Close any older connection from this peer. */
    il->peer = hello->node;
    in->pending--;
    return FRAME_REFUSE_NONE;
}

static void
on_open(void *ctx)
{
    struct inbound_link *il = ctx;
    il->in->o.callbacks->open_cb(il->in->o.ctx, il->peer);
}

/* Passes a received frame to frame_cb. The callback may close the connection, so the
 * struct inbound_link must not be used afterwards. */
static enum status
on_frame(void *ctx, uint8_t kind, struct blob *body)
{
    struct inbound_link *il = ctx;
    return il->in->o.callbacks->frame_cb(il->in->o.ctx, il->peer, kind, body);
}

static void
on_data(void *ctx, bool is_partial)
{
    struct inbound_link *il = ctx;
    il->in->o.callbacks->data_cb(il->in->o.ctx, il->peer, is_partial);
}

static void
on_closed(void *ctx, const struct link_end *end)
{
    struct inbound_link *il = ctx;
    struct inbound *in = il->in;
    uint64_t peer = il->peer;
    uint64_t heard_ms = link_heard_ms(il->link);

    if (peer != 0) {
        log_limited(end->was_reset ? LOG_INFO : LOG_WARN, "peer.disconnected",
                    "peer=%" PRIu64 " from=%s cause=%s", peer, il->from, log_quote(end->text));
    } else if (end->was_reset) {
        /* This is a port scan, or a peer that only tests whether this node is running.
         * Neither needs a warning. */
        log_event(LOG_DEBUG, "peer.closed_before_handshake", "from=%s", il->from);
    } else {
        log_limited(LOG_WARN, "cluster.refused", "from=%s cause=%s consequence=closed", il->from,
                    log_quote(end->text));
    }
    forget(il);
    if (peer != 0)
        in->o.callbacks->ended_cb(in->o.ctx, peer, heard_ms);
}

static const struct link_callbacks link_callbacks = {
    .hello_cb = on_hello,
    .open_cb = on_open,
    .frame_cb = on_frame,
    .data_cb = on_data,
    .closed_cb = on_closed,
};
