/* Implements the network test fixture. The fake core accepts the password "good" and
 * rejects any other password with FAILURE_LOGIN (107). */
#include "rig.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/now.h"
#include "certificate.h"
#include "line.h"
#include "protocol/websocket/internal.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

uint64_t
test_now_ms(void)
{
    return now_monotonic_ms();
}

void
test_nap(void)
{
    struct timespec nap = {.tv_nsec = 1000000};
    nanosleep(&nap, NULL);
}

static void
wake_core(void *ctx)
{
    struct rig *r = ctx;
    uint64_t one = 1;
    ck_assert_int_eq(write(r->wakeup, &one, sizeof(one)), sizeof(one));
}

/* --- The fake core --- */

static void
reply_login(struct request *q)
{
    bool is_valid =
        q->code == 0 && q->login->password_size == 4 && memcmp(q->login->password, "good", 4) == 0;
    explicit_bzero(q->login->password, sizeof(q->login->password));
    q->reply.code = q->code != 0 ? q->code : is_valid ? 0 : FAILURE_LOGIN;
    q->reply.after = q->reply.code == 0 ? AFTER_NOTHING : AFTER_CLOSE;
    q->reply.shape = q->login->role == ROLE_SUBSCRIBER && q->login->type == QUEUE_DISTRIBUTE
                         ? REPLY_SESSION
                         : REPLY_STATUS;
    q->login->settings.consumer_timeout_secs = 1; /* Applies only in extended mode. */
    memset(&q->reply.id, 0xab, sizeof(q->reply.id));
}

static void
reply(struct rig *r, struct rpc_msg *rpc)
{
    if (rpc->kind == RPC_API_REQUEST) {
        net_send(r->net, rpc);
        return;
    }
    struct request *q = CONTAINER_OF(rpc, struct request, rpc);
    q->reply.code = q->code;
    if (q->rpc.kind == RPC_LOGIN) {
        reply_login(q);
    } else if (q->rpc.kind == RPC_LOGOUT) {
        q->reply.shape = REPLY_LOGOUT;
        q->reply.after = q->code == 0 ? AFTER_LOGOUT : AFTER_NOTHING;
    } else {
        q->reply.shape = REPLY_STATUS;
        q->reply.after = q->ends ? AFTER_CLOSE : AFTER_NOTHING;
    }
    net_send(r->net, &q->rpc);
}

static void
on_request(struct rig *r, struct rpc_msg *rpc)
{
    struct request *q = CONTAINER_OF(rpc, struct request, rpc); /* Unused for an API request. */
    bool is_login = rpc->kind == RPC_LOGIN;
    if (is_login) {
        r->logins++;
        q->login->login_token.tenant = r->tenant;
        r->last_conn = q->rpc.conn;
        memcpy(r->last_source, q->login->source, LOGIN_SOURCE_BYTES);
    } else {
        r->requests++;
    }
    if (rpc->kind == RPC_PUBLISH && q->publish.body != NULL)
        r->request_bytes_total += q->publish.body->size;
    if (is_login ? r->holds_logins : r->is_holding) {
        mail_list_add(&r->held, &rpc->mail);
        r->held_count++;
    } else {
        reply(r, rpc);
    }
}

static void
on_signal(struct rig *r, struct signal *s)
{
    if (s->rpc.kind == RPC_CLOSED) {
        ck_assert_uint_lt(r->closed_count, RIG_CLOSED);
        r->closed[r->closed_count++] =
            (struct rig_closed){s->rpc.conn, s->frames_sent, s->bytes_sent, s->is_timed_out};
    } else {
        r->reports++;
        r->last_report = *s;
    }
    rpc_free(&s->rpc);
}

static void
on_mail(struct rig *r, struct mail *mail)
{
    while (mail != NULL) {
        struct rpc_msg *rpc = CONTAINER_OF(mail, struct rpc_msg, mail);
        mail = mail->next;
        if (rpc->kind == RPC_CLOSED || rpc->kind == RPC_PROGRESS)
            on_signal(r, CONTAINER_OF(rpc, struct signal, rpc));
        else
            on_request(r, rpc);
    }
    net_flush(r->net);
    pthread_cond_broadcast(&r->changed);
}

static void *
run(void *ctx)
{
    struct rig *r = ctx;
    bool is_stopping = false;
    while (!is_stopping) {
        uint64_t wakeups;
        struct pollfd wakeup = {.fd = r->wakeup, .events = POLLIN};
        ck_assert(poll(&wakeup, 1, -1) > 0 || errno == EINTR);
        ck_assert(read(r->wakeup, &wakeups, sizeof(wakeups)) > 0 || errno == EAGAIN);
        pthread_mutex_lock(&r->lock);
        on_mail(r, mailbox_take(&r->core_box));
        is_stopping = r->is_stopping;
        pthread_mutex_unlock(&r->lock);
    }
    return NULL;
}

/* --- Opening and closing --- */

/* Options that a test leaves at 0 get a default value. */
#define OR_DEFAULT(value, otherwise) ((value) != 0 ? (value) : (otherwise))

void
rig_set_queue(struct rig *r, const struct net_queue *queue)
{
    struct net_queue q = *queue;
    q.number = OR_DEFAULT(q.number, RIG_QUEUE);
    if (q.name[0] == '\0')
        memcpy(q.name, "demo", 5);
    q.max_message_bytes = OR_DEFAULT(q.max_message_bytes, 65536);
    q.login_timeout_secs = OR_DEFAULT(q.login_timeout_secs, 10);
    q.max_write_queue_bytes = OR_DEFAULT(q.max_write_queue_bytes, 4u << 20);
    q.message_timeout_secs = OR_DEFAULT(q.message_timeout_secs, 30);
    pthread_mutex_lock(&r->lock);
    net_set_queue(r->net, &q);
    pthread_mutex_unlock(&r->lock);
}

/* The fake core answers only single requests, and whether the protocol combines two depends on
 * their timing. */
static size_t
parse_singly(struct stream *s, uint8_t *data, size_t size)
{
    ((struct websocket *)s->state)->never_combines = true;
    return websocket_protocol()->parse(s, data, size);
}

static void
open_net(struct rig *r, const struct rig_options *options)
{
    static const char *const addresses[] = {"127.0.0.1:0"};
    static struct protocol singly;
    char cert[96];
    char key_file[96];
    singly = *websocket_protocol();
    singly.parse = parse_singly;
    snprintf(cert, sizeof(cert), "%s/cert.pem", r->dir);
    snprintf(key_file, sizeof(key_file), "%s/key.pem", r->dir);
    const struct websocket_options websocket = {
        "demo", "", OR_DEFAULT(options->allowed_origins, ""), NULL, {"self-hosted", "local", false},
        {0}};
    struct net_listener protocols[] = {
        {"websocket", &singly, &websocket, false, false, false, addresses, 1},
        {"line", line_protocol(), NULL, true, false, false, addresses, 1},
    };
    if (options->listener != NULL)
        protocols[1] = *options->listener;
    struct net_options net = {
        .cluster_token = "test",
        .listeners = protocols,
        .listener_count = 2,
        .cert_file = cert,
        .key_file = key_file,
        .threads = options->threads == 0 ? 1 : options->threads,
        .max_sockets = options->max_sockets == 0 ? UINT32_MAX : options->max_sockets,
        .memory = {OR_DEFAULT(options->memory.pending_output_bytes, 128u << 20),
                   OR_DEFAULT(options->memory.unsent_body_bytes, 1u << 30),
                   OR_DEFAULT(options->memory.pending_request_bytes, 32u << 20),
                   OR_DEFAULT(options->memory.preauth_bytes, 32u << 20),
                   OR_DEFAULT(options->memory.handshakes, UINT32_MAX)},
        .handshake_grace_ms = OR_DEFAULT(options->handshake_grace_ms, UINT32_MAX),
        .tcp_proxies = options->tcp_proxies,
        .http_proxies = options->http_proxies,
        .core_box = &r->core_box,
        .wakeup_cb = wake_core,
        .wakeup_ctx = r,
    };
    ck_assert_int_eq(net_open(&net, &r->net), ST_OK);
    r->port = net_port(r->net, 0);
    r->line_port = net_port(r->net, 1);
    ck_assert_uint_ne(r->port, 0);
}

void
rig_open(struct rig *r, const struct rig_options *options)
{
    static const struct rig_options defaults;
    options = options == NULL ? &defaults : options;
    memset(r, 0, sizeof(*r));
    log_set_level(getenv("TEST_LOG") != NULL ? LOG_DEBUG : LOG_ERROR);
    snprintf(r->dir, sizeof(r->dir), "/tmp/holdfast-net-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(r->dir));
    certificate_make(r->dir, -1, 30);
    mailbox_init(&r->core_box);
    r->wakeup = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    pthread_mutex_init(&r->lock, NULL);
    pthread_cond_init(&r->changed, NULL);
    open_net(r, options);
    if (!options->without_queue)
        rig_set_queue(r, &options->queue);
    rig_set_serving(r, !options->is_waiting);
    ck_assert_int_eq(pthread_create(&r->thread, NULL, run, r), 0);
}

static void
free_mail(struct mail *mail)
{
    while (mail != NULL) {
        struct rpc_msg *rpc = CONTAINER_OF(mail, struct rpc_msg, mail);
        mail = mail->next;
        rpc_free(rpc);
    }
}

void
rig_close(struct rig *r)
{
    pthread_mutex_lock(&r->lock);
    r->is_stopping = true;
    pthread_mutex_unlock(&r->lock);
    wake_core(r);
    pthread_join(r->thread, NULL);
    net_close(r->net);
    free_mail(mailbox_take(&r->core_box));
    free_mail(r->held.first);
    close(r->wakeup);
    char path[96];
    snprintf(path, sizeof(path), "%s/cert.pem", r->dir);
    unlink(path);
    snprintf(path, sizeof(path), "%s/key.pem", r->dir);
    unlink(path);
    rmdir(r->dir);
    pthread_mutex_destroy(&r->lock);
    pthread_cond_destroy(&r->changed);
}

/* --- Actions of the core --- */

void
rig_set_tenant(struct rig *r, uint64_t tenant)
{
    pthread_mutex_lock(&r->lock);
    r->tenant = tenant;
    pthread_mutex_unlock(&r->lock);
}

void
rig_set_serving(struct rig *r, bool is_serving)
{
    pthread_mutex_lock(&r->lock);
    net_set_serving(r->net, is_serving);
    pthread_mutex_unlock(&r->lock);
}

/* Replies to all held requests. The caller must hold the lock. */
static void
reply_held(struct rig *r)
{
    struct mail *mail = r->held.first;
    r->held = (struct mail_list){NULL, NULL};
    r->held_count = 0;
    while (mail != NULL) {
        struct rpc_msg *rpc = CONTAINER_OF(mail, struct rpc_msg, mail);
        mail = mail->next;
        reply(r, rpc);
    }
    net_flush(r->net);
}

void
rig_release(struct rig *r)
{
    pthread_mutex_lock(&r->lock);
    r->is_holding = r->holds_logins = false;
    reply_held(r);
    pthread_mutex_unlock(&r->lock);
}

uint64_t
rig_release_and_hold(struct rig *r)
{
    pthread_mutex_lock(&r->lock);
    reply_held(r);
    uint64_t replied = r->requests;
    pthread_mutex_unlock(&r->lock);
    return replied;
}

void
rig_hold(struct rig *r)
{
    pthread_mutex_lock(&r->lock);
    r->is_holding = true;
    pthread_mutex_unlock(&r->lock);
}

void
rig_hold_logins(struct rig *r)
{
    pthread_mutex_lock(&r->lock);
    r->holds_logins = true;
    pthread_mutex_unlock(&r->lock);
}

/* ThreadSanitizer would check each byte of the new body, which is slow. */
__attribute__((no_sanitize("thread"))) struct blob *
rig_body_new(size_t size)
{
    struct blob *body = blob_new(size);
    for (size_t i = 0; i < size; i++) {
        uint32_t x = (uint32_t)i * 2654435761u;
        x = (x ^ x >> 15) * 2246822519u;
        body->data[i] = (uint8_t)('a' + (x ^ x >> 13) % 26); /* The pattern compresses poorly. */
    }
    return body;
}

static void
send_body(struct rig *r, uint64_t conn, struct blob *body, bool is_copy)
{
    struct delivery *d = mem_calloc(1, sizeof(*d));
    d->rpc.kind = RPC_DELIVERY;
    d->rpc.conn = conn;
    d->has_id = !is_copy;
    d->body = blob_get(body);
    d->fields.body_size = body->size;
    d->fields.type = 1;
    d->charge_bytes = body->size + 128;
    net_send(r->net, &d->rpc);
}

void
rig_deliver(struct rig *r, uint64_t conn, size_t count, size_t size)
{
    struct blob *body = blob_new(size);
    memset(body->data, 'x', size);
    pthread_mutex_lock(&r->lock);
    for (size_t i = 0; i < count; i++)
        send_body(r, conn, body, false);
    net_flush(r->net);
    pthread_mutex_unlock(&r->lock);
    blob_put(body);
}

void
rig_deliver_body(struct rig *r, const uint64_t *conns, size_t count, size_t size, bool is_copy)
{
    struct blob *body = rig_body_new(size);
    pthread_mutex_lock(&r->lock);
    for (size_t i = 0; i < count; i++)
        send_body(r, conns[i], body, is_copy);
    net_flush(r->net);
    pthread_mutex_unlock(&r->lock);
    blob_put(body);
}

void
rig_send_bare(struct rig *r, uint64_t conn, enum rpc_kind kind)
{
    struct rpc_msg *p = mem_calloc(1, sizeof(*p));
    p->kind = kind;
    p->conn = conn;
    pthread_mutex_lock(&r->lock);
    net_send(r->net, p);
    net_flush(r->net);
    pthread_mutex_unlock(&r->lock);
}

/* --- Waiting and reading counters --- */

/* Waits until *value >= count, and fails the test after RIG_WAIT_MS. */
static void
await(struct rig *r, const uint64_t *value, uint64_t count, const char *what)
{
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += RIG_WAIT_MS / 1000;
    pthread_mutex_lock(&r->lock);
    int result = 0;
    while (*value < count && result == 0)
        result = pthread_cond_timedwait(&r->changed, &r->lock, &until);
    uint64_t have = *value;
    pthread_mutex_unlock(&r->lock);
    ck_assert_msg(have >= count, "%s: %llu of %llu", what, (unsigned long long)have,
                  (unsigned long long)count);
}

void
rig_await_logins(struct rig *r, uint64_t count)
{
    await(r, &r->logins, count, "logins");
}

void
rig_await_requests(struct rig *r, uint64_t count)
{
    await(r, &r->requests, count, "requests");
}

void
rig_await_closed(struct rig *r, uint64_t count)
{
    await(r, &r->closed_count, count, "closed");
}

void
rig_await_held(struct rig *r, uint64_t count)
{
    await(r, &r->held_count, count, "held");
}

struct rig_closed
rig_closed_of(struct rig *r, uint64_t conn)
{
    struct rig_closed found = {0};
    unsigned count = 0;
    pthread_mutex_lock(&r->lock);
    for (size_t i = 0; i < r->closed_count; i++) {
        if (r->closed[i].conn == conn) {
            found = r->closed[i];
            count++;
        }
    }
    pthread_mutex_unlock(&r->lock);
    ck_assert_uint_eq(count, 1);
    return found;
}

uint64_t
rig_last_conn(struct rig *r)
{
    pthread_mutex_lock(&r->lock);
    uint64_t conn = r->last_conn;
    pthread_mutex_unlock(&r->lock);
    return conn;
}

uint64_t
rig_read(struct rig *r, const uint64_t *value)
{
    pthread_mutex_lock(&r->lock);
    uint64_t now = *value;
    pthread_mutex_unlock(&r->lock);
    return now;
}

struct signal
rig_last_report(struct rig *r)
{
    pthread_mutex_lock(&r->lock);
    struct signal s = r->last_report;
    pthread_mutex_unlock(&r->lock);
    return s;
}

struct net_counts
rig_counts(struct rig *r)
{
    struct net_counts counts;
    net_get_counts(r->net, &counts);
    return counts;
}
