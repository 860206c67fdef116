/* Connects the membership with the listener, the inbound links (inbound.h), the
 * outbound links (peer.h), the relayed links (relay.h) and the certificates (tls.h).
 *
 * The peers array contains each member once and never contains this node. No callback
 * runs inside a function of cluster.h, so every callback may call those functions. */
#include "cluster/cluster.h"

#include "base/limits.h"
#include "base/log.h"
#include "base/mem.h"
#include "cluster/inbound.h"
#include "cluster/keepalive.h"
#include "cluster/listener.h"
#include "cluster/peer.h"
#include "cluster/relay.h"
#include "raft/members.h"

#include <assert.h>
#include <inttypes.h>
#include <openssl/rand.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static_assert(CLUSTER_FRAME_USER == FRAME_USER_FIRST, "kinds differ");
static_assert(RLOG_MEMBERS_MAX <= LIMIT_PEERS, "more members than peers");

/* A refused process is forgotten after this time. A running one dials about once per second. */
#define SIGHTING_MS 5000

struct sighting {
    struct cluster_refused refused;
    uint64_t first_ms;
    uint64_t until_ms;
    bool is_certain;
};

struct cluster {
    uv_loop_t *loop;
    struct cluster_callbacks callbacks;
    struct frame_hello own;
    /* This node's hello (the field `own`), encoded as the frame body that each new link
     * sends. */
    struct bytes hello;
    struct cluster_tls *tls;
    struct listener *listener;
    struct inbound inbound;
    struct pulse pulse;
    struct rlog_members members;
    struct peer *peers[LIMIT_PEERS];
    uint32_t peer_count;
    struct sighting sightings[LIMIT_PEERS];
    struct relay relay;
    uv_timer_t relay_timer;
    uv_prepare_t prepare;
    uv_check_t check;
    struct refcount refcount;
    bool is_closing;
    void (*closed_cb)(void *ctx);
    void *closed_ctx;
};

static struct peer *
find_peer(const struct cluster *c, uint64_t id)
{
    for (uint32_t i = 0; i < c->peer_count; i++) {
        if (peer_info(c->peers[i])->id == id)
            return c->peers[i];
    }
    return NULL;
}

static bool
has_voter(const struct rlog_members *members, uint64_t id)
{
    const struct rlog_member *member = rlog_members_find(members, id);
    return member != NULL && member->is_voter;
}

/* --- Refused processes --- */

static struct sighting *
find_sighting(struct cluster *c, uint64_t node, bool is_copy)
{
    for (struct sighting *s = c->sightings; s < c->sightings + LIMIT_PEERS; s++)
        if (s->refused.node == node && s->refused.is_copy == is_copy &&
            uv_now(c->loop) < s->until_ms)
            return s;
    return NULL;
}

/* Returns the updated sighting of a refused process. A new one replaces the oldest. */
static struct sighting *
record_sighting(struct cluster *c, const struct frame_hello *hello, const char *copy_address)
{
    uint64_t now_ms = uv_now(c->loop);
    bool is_copy = copy_address != NULL;
    struct sighting *s = find_sighting(c, hello->node, is_copy);
    if (s == NULL) {
        s = c->sightings;
        for (size_t i = 1; i < LIMIT_PEERS; i++)
            if (c->sightings[i].until_ms < s->until_ms)
                s = &c->sightings[i];
        *s = (struct sighting){.first_ms = now_ms};
    }
    s->until_ms = now_ms + SIGHTING_MS;
    s->refused = (struct cluster_refused){.node = hello->node,
                                          .is_copy = is_copy,
                                          .history = hello->history,
                                          .last_index = hello->last_index,
                                          .members_index = hello->members_index};
    (void)snprintf(s->refused.address, sizeof s->refused.address, "%s",
                   is_copy ? copy_address : hello->cluster_address);
    return s;
}

static void
note_other_history(struct cluster *c, const struct frame_hello *hello, bool is_dialled)
{
    struct sighting *s = record_sighting(c, hello, NULL);
    struct cluster_refused refused = s->refused;
    if (!s->is_certain)
        log_event(LOG_ERROR, "cluster.other_history",
                  "peer=%" PRIu64 " address=%s peer_history=%s peer_last_index=%" PRIu64
                  " history=%s last_index=%" PRIu64 " consequence=%s",
                  hello->node, log_quote(hello->cluster_address),
                  history_id_text(hello->history).text, hello->last_index,
                  history_id_text(c->own.history).text, c->own.last_index,
                  log_quote("the nodes exchange no data; run 'holdfastctl problems'"));
    s->is_certain = true;
    if (c->callbacks.other_history_cb != NULL)
        c->callbacks.other_history_cb(c->callbacks.ctx, &refused, is_dialled);
}

/* The link to a machine that has lost power stays up for some seconds, so its next process can look
 * like a copy. It is one only if the other process has sent data since. */
static void
note_copy(struct cluster *c, const struct frame_hello *hello, const char *from)
{
    struct sighting *s = record_sighting(c, hello, from);
    if (s->is_certain || inbound_heard_ms(&c->inbound, hello->node) <= s->first_ms)
        return;
    s->is_certain = true;
    log_event(LOG_ERROR, "cluster.node_copy", "peer=%" PRIu64 " from=%s consequence=%s",
              hello->node, from, log_quote("the copy is refused; stop it"));
}

const struct cluster_refused *
cluster_refused(const struct cluster *c, uint32_t index)
{
    for (const struct sighting *s = c->sightings; s < c->sightings + LIMIT_PEERS; s++)
        if (s->is_certain && uv_now(c->loop) < s->until_ms && index-- == 0)
            return &s->refused;
    return NULL;
}

/* --- Callbacks of peers and inbound links --- */

/* Returns true if this node has only a backup, and the peer's data may not descend from it.
 *
 * A peer that was added or replaced after the restore has no backup id. However, a node that has
 * only the backup cannot tell such a peer from one that has formed a cluster without it. It
 * therefore rejects both, so that they cannot overwrite its data. */
static bool
is_of_another_backup(const struct cluster *c, const struct frame_hello *hello)
{
    uint32_t own = cluster_feature_backup_id(c->own.features);
    uint32_t other = cluster_feature_backup_id(hello->features);
    return !history_id_is_set(c->own.history) && own != 0 && other != own &&
           (other != 0 || history_id_is_set(hello->history));
}

static void add_peer(struct cluster *c, const struct rlog_member *member);

/* Adds a non-member as a provisional peer if its hello shows a newer configuration than
 * this node has. Returns NULL if it does not qualify or no slot is free. */
static struct peer *
add_provisional_peer(struct cluster *c, const struct frame_hello *hello)
{
    struct rlog_member member = {.id = hello->node};
    if (hello->members_index <= c->own.members_index || hello->cluster_address[0] == '\0' ||
        c->peer_count == LIMIT_PEERS)
        return NULL;
    memcpy(member.address, hello->cluster_address, sizeof member.address);
    log_event(LOG_INFO, "peer.provisional", "peer=%" PRIu64 " address=%s members_index=%" PRIu64,
              member.id, log_quote(member.address), hello->members_index);
    add_peer(c, &member);
    return find_peer(c, hello->node);
}

/* Checks a hello. `from` is the sender's IP address, or NULL if this node has dialled it. */
static enum frame_refusal
on_hello(void *ctx, const struct frame_hello *hello, const char *from)
{
    struct cluster *c = ctx;
    if (memcmp(hello->cluster_id, c->own.cluster_id, sizeof c->own.cluster_id) != 0)
        return FRAME_REFUSE_CLUSTER;
    if (hello->node == c->own.node)
        return FRAME_REFUSE_OWN_ID;
    if (history_id_conflicts(c->own.history, hello->history)) {
        note_other_history(c, hello, from == NULL);
        return FRAME_REFUSE_HISTORY;
    }
    if (((hello->features ^ c->own.features) & CLUSTER_FEATURE_SPLIT) != 0)
        return FRAME_REFUSE_SPLIT;
    struct peer *p = find_peer(c, hello->node);
    if (p == NULL)
        p = add_provisional_peer(c, hello);
    if (p == NULL)
        return FRAME_REFUSE_UNKNOWN;
    if ((hello->features & CLUSTER_FEATURE_EMPTY) != 0 && has_voter(&c->members, hello->node))
        return FRAME_REFUSE_EMPTY;
    if (is_of_another_backup(c, hello))
        return FRAME_REFUSE_BACKUP_ID;
    /* The process that answers at a member's address is the member. */
    bool is_other_process = peer_info(p)->process != hello->process;
    if (is_other_process && peer_info(p)->is_connected) {
        assert(from != NULL);
        note_copy(c, hello, from);
        return FRAME_REFUSE_COPY;
    }
    if (is_other_process)
        inbound_drop(&c->inbound, hello->node);
    struct sighting *repaired = find_sighting(c, hello->node, false);
    if (repaired != NULL)
        repaired->until_ms = 0;
    peer_apply_hello(p, hello);
    if (c->callbacks.hello_cb != NULL)
        c->callbacks.hello_cb(c->callbacks.ctx, hello->node);
    return FRAME_REFUSE_NONE;
}

static enum frame_refusal
on_dialled_hello(void *ctx, const struct frame_hello *hello)
{
    return on_hello(ctx, hello, NULL);
}

static void
on_up(void *ctx, uint64_t peer)
{
    struct cluster *c = ctx;
    relay_direct_up(&c->relay, peer);
}

static void
on_down(void *ctx, uint64_t peer, bool was_refused)
{
    struct cluster *c = ctx;
    relay_direct_down(&c->relay, peer, was_refused);
}

static const struct peer_callbacks peer_callbacks = {
    .hello_cb = on_dialled_hello,
    .up_cb = on_up,
    .down_cb = on_down,
};

static void
on_inbound_open(void *ctx, uint64_t peer)
{
    struct cluster *c = ctx;
    struct peer *p = find_peer(c, peer);
    relay_direct_accepted(&c->relay, peer);
    if (p != NULL)
        peer_heard(p);
}

static enum status
on_inbound_frame(void *ctx, uint64_t peer, uint8_t kind, struct blob *body)
{
    struct cluster *c = ctx;
    if (kind == FRAME_RELAY)
        return relay_receive(&c->relay, peer, blob_slice(body), uv_now(c->loop));
    relay_direct_received(&c->relay, peer, kind);
    return c->callbacks.frame_cb(c->callbacks.ctx, peer, kind, body);
}

static void
on_inbound_ended(void *ctx, uint64_t peer, uint64_t heard_ms)
{
    struct peer *p = find_peer(ctx, peer);
    if (p != NULL)
        peer_lost_inbound(p, heard_ms);
}

static void
on_inbound_data(void *ctx, uint64_t peer, bool is_partial)
{
    struct cluster *c = ctx;
    if (c->callbacks.data_cb != NULL)
        c->callbacks.data_cb(c->callbacks.ctx, peer, is_partial);
}

static const struct inbound_callbacks inbound_callbacks = {
    .hello_cb = on_hello,
    .open_cb = on_inbound_open,
    .frame_cb = on_inbound_frame,
    .ended_cb = on_inbound_ended,
    .data_cb = on_inbound_data,
};

static void
on_accept(void *ctx, int fd, const struct sockaddr_storage *from)
{
    struct cluster *c = ctx;
    inbound_add(&c->inbound, fd, from);
}

/* --- Relayed links --- */

static void
send_direct(void *ctx, uint64_t peer, const struct rlog_frame *frame)
{
    struct peer *p = find_peer(ctx, peer);
    if (p != NULL)
        peer_send(p, frame);
}

static uint64_t
heard_direct_ms(void *ctx, uint64_t peer)
{
    struct cluster *c = ctx;
    return inbound_heard_ms(&c->inbound, peer);
}

static void
close_direct(void *ctx, uint64_t peer, bool is_outbound)
{
    struct cluster *c = ctx;
    if (is_outbound)
        peer_reconnect(find_peer(c, peer), "the peer receives nothing on this link");
    else
        inbound_drop(&c->inbound, peer);
}

static bool
on_relayed_hello(void *ctx, uint64_t peer, struct slice body)
{
    struct frame_hello hello;
    return frame_hello_read(body, &hello) == ST_OK && hello.node == peer &&
           on_hello(ctx, &hello, "unknown") == FRAME_REFUSE_NONE;
}

static enum status
on_relayed_frame(void *ctx, uint64_t peer, uint8_t kind, struct blob *body)
{
    struct cluster *c = ctx;
    return c->callbacks.frame_cb(c->callbacks.ctx, peer, kind, body);
}

static void
report_up(void *ctx, uint64_t peer)
{
    struct cluster *c = ctx;
    c->callbacks.up_cb(c->callbacks.ctx, peer);
}

static void
report_down(void *ctx, uint64_t peer, bool was_refused)
{
    struct cluster *c = ctx;
    c->callbacks.down_cb(c->callbacks.ctx, peer, was_refused);
}

static const struct relay_callbacks relay_callbacks = {
    .send_cb = send_direct,
    .heard_cb = heard_direct_ms,
    .close_cb = close_direct,
    .hello_cb = on_relayed_hello,
    .frame_cb = on_relayed_frame,
    .up_cb = report_up,
    .down_cb = report_down,
};

static void
on_relay_timer(uv_timer_t *timer)
{
    struct cluster *c = timer->data;
    relay_tick(&c->relay, uv_now(c->loop));
}

static void
open_relay(struct cluster *c)
{
    c->relay = (struct relay){.node = c->own.node,
                              .hello = slice_of(c->hello.data, c->hello.size),
                              .callbacks = &relay_callbacks,
                              .ctx = c};
    if (RAND_bytes((uint8_t *)&c->relay.last_link_id, sizeof c->relay.last_link_id) != 1)
        abort(); /* Link ids would repeat after a restart. */
    uv_timer_init(c->loop, &c->relay_timer);
    c->relay_timer.data = c;
    refcount_get(&c->refcount);
    uv_timer_start(&c->relay_timer, on_relay_timer, RELAY_TICK_MS, RELAY_TICK_MS);
}

/* --- Members --- */

static void
add_peer(struct cluster *c, const struct rlog_member *member)
{
    struct peer_options options = {
        .loop = c->loop,
        .tls = c->tls,
        .refcount = &c->refcount,
        .hello = slice_of(c->hello.data, c->hello.size),
        .pulse = &c->pulse,
        .callbacks = &peer_callbacks,
        .ctx = c,
    };
    assert(c->peer_count < LIMIT_PEERS);
    c->peers[c->peer_count++] = peer_new(&options, member);
    relay_add_peer(&c->relay, member->id);
}

void
cluster_set_members(struct cluster *c, const struct rlog_members *members)
{
    uint64_t lost[LIMIT_PEERS];
    uint32_t lost_count = 0;
    assert(members->count <= RLOG_MEMBERS_MAX);
    if (c->is_closing)
        return;
    c->members = *members;
    /* The peers array has LIMIT_PEERS slots. A provisional peer (a non-member with a
     * newer configuration) stays only if the members leave a slot free. */
    uint32_t spare_slots =
        LIMIT_PEERS - members->count + (rlog_members_find(members, c->own.node) != NULL);
    for (uint32_t i = c->peer_count; i-- > 0;) {
        struct peer *p = c->peers[i];
        uint64_t id = peer_info(p)->id;
        if (rlog_members_find(members, id) != NULL)
            continue;
        if (peer_info(p)->members_index > c->own.members_index && spare_slots > 0) {
            spare_slots--;
            continue;
        }
        log_event(LOG_INFO, "peer.removed", "peer=%" PRIu64, id);
        c->peers[i] = c->peers[--c->peer_count];
        peer_close(p);
        if (relay_remove_peer(&c->relay, id))
            lost[lost_count++] = id;
        inbound_drop(&c->inbound, id);
    }
    for (uint32_t i = 0; i < members->count; i++) {
        const struct rlog_member *member = &members->members[i];
        struct peer *p = find_peer(c, member->id);
        if (member->id == c->own.node)
            continue;
        /* A node that catches up passes through old configurations. An outdated address must not
         * cost it the link to the peer that has the newer ones. */
        if (p == NULL)
            add_peer(c, member);
        else if (!peer_info(p)->is_connected || peer_info(p)->members_index <= c->own.members_index)
            peer_set_address(p, member->address);
        relay_set_standby(&c->relay, member->id, !member->is_voter);
    }
    /* The callbacks come last, because they may call any function of this module. */
    for (uint32_t i = 0; i < lost_count && !c->is_closing; i++)
        report_down(c, lost[i], false);
}

enum status
cluster_peer(const struct cluster *c, uint64_t peer, struct cluster_peer_info *ret_info)
{
    const struct peer *p = find_peer(c, peer);
    if (p == NULL)
        return ST_NOTFOUND;
    *ret_info = *peer_info(p);
    ret_info->is_relayed = relay_is_used(&c->relay, peer);
    uint64_t heard_ms = inbound_heard_ms(&c->inbound, peer);
    /* The link from a hung peer is closed after 10 s, but the link to it can stay up longer. */
    if (heard_ms == 0 && ret_info->is_connected)
        heard_ms = peer_alive_ms(p);
    ret_info->is_silent =
        heard_ms != 0 && keepalive_is_overdue(heard_ms, c->relay.resumed_ms, c->relay.ticked_ms);
    return ST_OK;
}

/* Closes all links to and from a peer, so that it gets this node's new hello. */
static void
close_links(struct cluster *c, struct peer *p, const char *cause)
{
    peer_greet_again(p, cause);
    inbound_drop(&c->inbound, peer_info(p)->id);
    relay_close(&c->relay, peer_info(p)->id);
}

void
cluster_announce(struct cluster *c, uint64_t features, uint64_t last_index)
{
    bool has_split = ((features ^ c->own.features) & CLUSTER_FEATURE_SPLIT) != 0;
    c->own.features = features;
    c->own.last_index = last_index;
    frame_hello_update(c->hello.data, &c->own);
    for (uint32_t i = 0; i < c->peer_count && has_split; i++)
        close_links(c, c->peers[i], "this node is split");
}

void
cluster_set_members_index(struct cluster *c, uint64_t index)
{
    c->own.members_index = index;
    frame_hello_update(c->hello.data, &c->own);
}

void
cluster_set_history(struct cluster *c, struct history_id history)
{
    const char *cause = "this node has stored its history id";
    c->own.history = history;
    frame_hello_update(c->hello.data, &c->own);
    for (uint32_t i = 0; i < c->peer_count; i++) {
        const struct cluster_peer_info *info = peer_info(c->peers[i]);
        if (!history_id_is_set(info->history) || history_id_conflicts(history, info->history))
            close_links(c, c->peers[i], cause);
        else if (!info->is_connected)
            /* A dial in progress may reach another process than the one that has announced the id. */
            peer_greet_again(c->peers[i], cause);
    }
}

uint32_t
cluster_feature_format_version(uint64_t features)
{
    return (uint8_t)(features / CLUSTER_FEATURE_FORMAT_VERSION(1));
}

uint32_t
cluster_feature_backup_id(uint64_t features)
{
    return (uint32_t)(features / CLUSTER_FEATURE_BACKUP_ID(1));
}

/* --- Frames --- */

void
cluster_send(struct cluster *c, uint64_t peer, const struct rlog_frame *frame)
{
    assert(frame_is_forwarded(frame->kind));
    relay_send(&c->relay, peer, frame);
}

void
cluster_send_user(struct cluster *c, uint64_t peer, uint8_t kind, struct slice body)
{
    struct rlog_frame frame = {.kind = kind, .header = body};
    assert(kind >= CLUSTER_FRAME_USER);
    cluster_send(c, peer, &frame);
}

void
cluster_flush(struct cluster *c)
{
    for (uint32_t i = 0; i < c->peer_count; i++)
        peer_flush(c->peers[i]);
}

struct pulse *
cluster_pulse(struct cluster *c)
{
    return &c->pulse;
}

static void
on_prepare(uv_prepare_t *prepare)
{
    cluster_flush(prepare->data);
}

static void
on_check(uv_check_t *check)
{
    struct cluster *c = check->data;
    if (relay_may_tick_early(&c->relay, uv_now(c->loop))) {
        uv_timer_again(&c->relay_timer);
        relay_tick(&c->relay, uv_now(c->loop));
    }
    cluster_flush(c);
}

/* --- Certificates --- */

enum status
cluster_reload_certificates(struct cluster *c)
{
    char reason[TLS_REASON_MAX];
    enum status status = cluster_tls_reload(c->tls, reason);
    if (status != ST_OK)
        log_event(LOG_ERROR, "certificate.refused", "use=cluster reason=%s", log_quote(reason));
    else
        log_event(LOG_INFO, "certificate.loaded", "use=cluster expires_s=%" PRIu64,
                  cluster_tls_validity(c->tls).ends_secs);
    return status;
}

struct validity
cluster_certificate_validity(const struct cluster *c)
{
    return cluster_tls_validity(c->tls);
}

/* --- Opening and closing --- */

static void
on_unused(void *ctx)
{
    struct cluster *c = ctx;
    void (*closed_cb)(void *) = c->closed_cb;
    void *closed_ctx = c->closed_ctx;

    assert(c->is_closing);
    bytes_fini(&c->hello);
    mem_free(c);
    if (closed_cb != NULL)
        closed_cb(closed_ctx);
}

static void
on_handle_closed(uv_handle_t *handle)
{
    struct cluster *c = handle->data;
    refcount_put(&c->refcount);
}

void
cluster_close(struct cluster *c, void (*closed_cb)(void *ctx), void *ctx)
{
    assert(!c->is_closing);
    c->is_closing = true;
    c->closed_cb = closed_cb;
    c->closed_ctx = ctx;
    cluster_flush(c);
    /* Close the listener before the links. Each peer redials as soon as its link ends,
     * and the refused dial shows it at once that this node is gone. */
    listener_close(c->listener);
    for (uint32_t i = 0; i < c->peer_count; i++) {
        (void)relay_remove_peer(&c->relay, peer_info(c->peers[i])->id);
        peer_close(c->peers[i]);
    }
    c->peer_count = 0;
    inbound_drop_all(&c->inbound);
    pulse_fini(&c->pulse);
    cluster_tls_free(c->tls);
    c->tls = NULL;
    uv_close((uv_handle_t *)&c->relay_timer, on_handle_closed);
    uv_close((uv_handle_t *)&c->prepare, on_handle_closed);
    uv_close((uv_handle_t *)&c->check, on_handle_closed);
}

/* Builds the hello that this node sends to its peers. */
static void
build_hello(struct cluster *c, const struct cluster_options *options)
{
    c->own.version = FRAME_VERSION;
    c->own.features = options->features;
    c->own.node = options->id;
    c->own.history = options->history;
    if (RAND_bytes((uint8_t *)&c->own.process, sizeof c->own.process) != 1)
        abort(); /* Copies of a node would look alike. */
    memcpy(c->own.cluster_id, options->cluster_id, sizeof c->own.cluster_id);
    if (options->cluster_address != NULL &&
        strlen(options->cluster_address) < sizeof c->own.cluster_address)
        memcpy(c->own.cluster_address, options->cluster_address,
               strlen(options->cluster_address) + 1);
    frame_hello_put(&c->hello, &c->own);
}

static enum status
open_tls(struct cluster *c, const struct cluster_options *options)
{
    char reason[TLS_REASON_MAX];
    struct cluster_tls_options tls = {
        .id = options->id,
        .ca_file = options->ca_file,
        .cert_file = options->cert_file,
        .key_file = options->key_file,
    };
    enum status status = cluster_tls_open(&tls, reason, &c->tls);
    if (status != ST_OK)
        log_event(LOG_ERROR, "certificate.refused", "use=cluster reason=%s", log_quote(reason));
    return status;
}

static enum status
open_listener(struct cluster *c, const struct cluster_options *options)
{
    struct listener_options listener = {
        .loop = c->loop,
        .refcount = &c->refcount,
        .address = options->listen_address,
        .accept_cb = on_accept,
        .ctx = c,
    };
    return listener_open(&listener, &c->listener);
}

/* OpenSSL writes without MSG_NOSIGNAL. Without this function, a write to a closed
 * connection would terminate the process. */
static void
ignore_sigpipe(void)
{
    struct sigaction now;
    if (sigaction(SIGPIPE, NULL, &now) == 0 && now.sa_handler == SIG_DFL)
        (void)signal(SIGPIPE, SIG_IGN);
}

enum status
cluster_open(uv_loop_t *loop,
             const struct cluster_options *options,
             const struct cluster_callbacks *callbacks,
             struct cluster **ret_cluster)
{
    assert(options->id != 0);
    struct cluster *c = mem_calloc(1, sizeof *c);
    c->loop = loop;
    c->callbacks = *callbacks;
    c->refcount = (struct refcount){.none_cb = on_unused, .ctx = c};
    ignore_sigpipe();
    build_hello(c, options);
    enum status status = open_tls(c, options);
    if (status == ST_OK)
        status = open_listener(c, options);
    if (status != ST_OK) {
        cluster_tls_free(c->tls);
        bytes_fini(&c->hello);
        mem_free(c);
        return status;
    }
    pulse_init(&c->pulse);
    inbound_init(&c->inbound, &(struct inbound_options){
                                  .loop = loop,
                                  .tls = c->tls,
                                  .refcount = &c->refcount,
                                  .hello = slice_of(c->hello.data, c->hello.size),
                                  .callbacks = &inbound_callbacks,
                                  .ctx = c,
                              });
    uv_prepare_init(loop, &c->prepare);
    uv_check_init(loop, &c->check);
    c->prepare.data = c->check.data = c;
    refcount_get(&c->refcount);
    refcount_get(&c->refcount);
    uv_prepare_start(&c->prepare, on_prepare);
    uv_check_start(&c->check, on_check);
    open_relay(c);
    cluster_set_members(c, &options->members);
    log_event(LOG_INFO, "cluster.listening", "address=%s expires_s=%" PRIu64,
              log_quote(options->listen_address), cluster_tls_validity(c->tls).ends_secs);
    *ret_cluster = c;
    return ST_OK;
}
