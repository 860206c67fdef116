/* Runs the floor: a cluster of three processes that performs only the unavoidable work
 * for the batches of throughput_load.c. Its CPU time is a lower bound for Holdfast's.
 *
 *   bench-floor CERT KEY DIRECTORY [fsync=1]
 *
 * The program prints the ports and process ids of its nodes as one JSON line, and runs
 * until it is killed. Node 0 is the leader. A request takes the same path as in Holdfast:
 *
 * 1. The client's node decrypts and unmasks a batch of publishes or acks. A follower
 *    forwards the batch to the leader.
 * 2. The leader computes the checksum of the batch, writes the batch to its log and
 *    sends it to the followers. A follower that forwarded it receives only the checksum.
 * 3. Each follower verifies the checksum, writes its log and reports to the leader. With
 *    fsync=1, every node calls fdatasync once per iteration of its event loop.
 * 4. When one follower has stored the batch, the leader sends the reply, which a
 *    follower relays to its client. The consumers receive the batches of publishes in
 *    turn. The consumer's node builds the deliveries from its own copy of the batch.
 *
 * All connections use TLS. There are no queues, ids, limits, snapshots or threads. Each
 * log is one file that is overwritten in a circle. The nodes trust their input. */
#include "base/blob.h"
#include "base/crc32c.h"
#include "tests/bench/load.h"

#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#define NODES        3
/* The connections of a node. Slot n is the link to node n, and clients have the rest. */
#define SLOTS        16
/* The maximum number of batches that wait for a commit. The load has at most 1,024
 * publishes in flight, and fewer batches of acks than this. */
#define PENDING_MAX  (1u << 17)
#define LOG_BYTES    (64u << 20)
#define RECORD_BYTES 16384

/* A frame between nodes is a header and a payload. */
struct header {
    uint32_t size; /* The size of the payload. */
    uint32_t value;
    uint16_t kind;
    uint16_t client; /* The client's node times SLOTS, plus its slot. */
};

enum kind {
    SUBSCRIBE, /* To the leader: the client is a consumer. */
    REQUEST,   /* To the leader: the payload is a batch from the client. */
    /* To a follower: the payload is a batch, and the value is its checksum. The client
     * is the consumer of the batch, or 0 for a batch of acks. */
    ENTRY,
    STORED,  /* To the leader: the value is the number of stored entries. */
    OUTPUT,  /* To a follower: the payload is a WebSocket frame for the client. */
    DELIVER, /* To a follower: its oldest undelivered batch is committed. */
};

struct connection {
    SSL *ssl; /* NULL if the slot is free. */
    struct bytes in, out;
    size_t out_done;
};

struct pending {
    struct blob *batch;
    uint16_t client, consumer;
};

struct ring {
    struct pending items[PENDING_MAX];
    uint32_t first, end;
};

struct node {
    unsigned id;
    bool is_syncing;
    SSL_CTX *tls;
    struct connection slots[SLOTS];
    int log_fd;
    size_t log_at;
    uint32_t written, reported; /* Numbers of log entries. */
    /* The leader keeps each batch until its commit. A follower keeps the batches that it
     * has forwarded until the leader sends their entries. */
    struct ring pending;
    struct ring undelivered; /* On a follower, the stored batches for its consumers. */
    uint16_t consumers[NODES * SLOTS];
    unsigned consumer_count, next_consumer;
};

static void
check(bool is_so, const char *fault)
{
    if (!is_so)
        require(false, fault, slice_from_text(strerror(errno)));
}

/* --- Output --- */

static void
send_peer(struct node *n, unsigned peer, struct header h, const void *payload)
{
    bytes_put(&n->slots[peer].out, &h, sizeof h);
    bytes_put(&n->slots[peer].out, payload, h.size);
}

/* Starts a batch for a client, which on the leader may be a follower's client. Returns
 * the space for its entries, which have entry_bytes each. */
static uint8_t *
begin_batch(struct node *n, uint16_t client, uint8_t kind, uint16_t count, size_t entry_bytes)
{
    size_t size = 3 + count * entry_bytes;
    size_t width = size < 126 ? 0 : size < 65536 ? 2 : 8;
    bool is_local = client / SLOTS == n->id;
    struct bytes *out = &n->slots[is_local ? client % SLOTS : client / SLOTS].out;
    struct header h = {(uint32_t)(2 + width + size), 0, OUTPUT, client};
    if (!is_local)
        bytes_put(out, &h, sizeof h);
    bytes_put_u8(out, 0x82);
    bytes_put_u8(out, width == 0 ? (uint8_t)size : width == 2 ? 126 : 127);
    while (width-- > 0)
        bytes_put_u8(out, (uint8_t)(size >> 8 * width));
    bytes_put_u8(out, kind);
    bytes_put_u16(out, count);
    return bytes_extend(out, size - 3);
}

static void
set_tcp_option(int fd, int option, int value)
{
    (void)setsockopt(fd, IPPROTO_TCP, option, &value, sizeof value);
}

/* Writes as much output as the socket accepts. Several records share TCP segments. */
static void
flush(struct connection *c)
{
    bool is_corked = c->out.size - c->out_done > RECORD_BYTES;
    size_t count;
    if (is_corked)
        set_tcp_option(SSL_get_fd(c->ssl), TCP_CORK, 1);
    while (c->out_done < c->out.size &&
           SSL_write_ex(c->ssl, c->out.data + c->out_done, c->out.size - c->out_done, &count))
        c->out_done += count;
    if (is_corked)
        set_tcp_option(SSL_get_fd(c->ssl), TCP_CORK, 0);
    if (c->out_done == c->out.size)
        c->out_done = c->out.size = 0;
}

/* --- Replication --- */

static void
push(struct ring *r, struct pending item)
{
    check(r->end - r->first < PENDING_MAX, "too many pending batches");
    r->items[r->end++ % PENDING_MAX] = item;
}

static struct pending
pop(struct ring *r)
{
    return r->items[r->first++ % PENDING_MAX];
}

static void
write_log(struct node *n, struct slice batch)
{
    if (n->log_at + batch.size > LOG_BYTES)
        n->log_at = 0;
    check(pwrite(n->log_fd, batch.data, batch.size, (off_t)n->log_at) == (ssize_t)batch.size,
          "cannot write the log");
    n->log_at += batch.size;
    n->written++;
}

/* Forwards or replicates a client's batch, and takes ownership of it. */
static void
submit(struct node *n, uint16_t client, struct blob *batch)
{
    struct pending p = {batch, client, 0};
    if (n->id == 0 && batch->data[0] == LOAD_PUBLISHES)
        p.consumer = n->consumers[n->next_consumer++ % n->consumer_count];
    push(&n->pending, p);
    if (n->id != 0) {
        send_peer(n, 0, (struct header){batch->size, 0, REQUEST, client}, batch->data);
        return;
    }
    uint32_t crc = crc32c(0, batch->data, batch->size);
    for (unsigned peer = 1; peer < NODES; peer++) {
        uint32_t size = client / SLOTS == peer ? 0 : batch->size;
        send_peer(n, peer, (struct header){size, crc, ENTRY, p.consumer}, batch->data);
    }
    write_log(n, blob_slice(batch));
}

static void
store_entry(struct node *n, struct header h, struct slice batch)
{
    struct blob *own = NULL;
    if (batch.size == 0) {
        own = pop(&n->pending).batch;
        batch = blob_slice(own);
    }
    check(crc32c(0, batch.data, batch.size) == h.value, "a checksum is wrong");
    write_log(n, batch);
    if (h.client / SLOTS == n->id)
        push(&n->undelivered, (struct pending){own != NULL ? own : blob_copy(batch), 0, h.client});
    else
        blob_put(own);
}

/* Sends a batch of publishes to its consumer, which is on this node, and frees it. */
static void
deliver(struct node *n, struct pending p)
{
    uint16_t count = get_u16(p.batch->data + 1);
    const uint8_t *publish = p.batch->data + 3 + 8;
    uint32_t size = get_u32(publish + 2); /* All bodies have the same size. */
    uint8_t *out = begin_batch(n, p.consumer, LOAD_DELIVERIES, count, LOAD_DELIVERY_BYTES + size);
    for (uint16_t i = 0; i < count; i++) {
        memset(out, 0, LOAD_DELIVERY_BYTES);
        put_u32(out + LOAD_DELIVERY_BYTES - 4, size);
        memcpy(out + LOAD_DELIVERY_BYTES, publish + LOAD_PUBLISH_BYTES, size);
        out += LOAD_DELIVERY_BYTES + size;
        publish += LOAD_PUBLISH_BYTES + size;
    }
    blob_put(p.batch);
}

/* Sends the reply to the oldest pending batch, and has its publishes delivered. */
static void
commit_next(struct node *n)
{
    struct pending p = pop(&n->pending);
    bool is_publish = p.batch->data[0] == LOAD_PUBLISHES;
    uint16_t count = get_u16(p.batch->data + 1);
    size_t result_bytes = is_publish ? 2 + LOAD_ID_BYTES : 2;
    uint8_t kind = is_publish ? LOAD_CONFIRMS : LOAD_ACK_RESULTS;
    memset(begin_batch(n, p.client, kind, count, result_bytes), 0, count * result_bytes);
    if (is_publish && p.consumer < SLOTS) {
        deliver(n, p);
        return;
    }
    if (is_publish)
        send_peer(n, p.consumer / SLOTS, (struct header){.kind = DELIVER}, "");
    blob_put(p.batch);
}

/* --- Input --- */

/* Handles the first frame from another node. Returns its size, or 0 if it is partial. */
static size_t
handle_peer_frame(struct node *n, struct slice in)
{
    struct header h;
    if (in.size < sizeof h)
        return 0;
    memcpy(&h, in.data, sizeof h);
    if (in.size < sizeof h + h.size)
        return 0;
    struct slice payload = slice_of(in.data + sizeof h, h.size);
    if (h.kind == SUBSCRIBE)
        n->consumers[n->consumer_count++] = h.client;
    else if (h.kind == REQUEST)
        submit(n, h.client, blob_copy(payload));
    else if (h.kind == ENTRY)
        store_entry(n, h, payload);
    else if (h.kind == DELIVER)
        deliver(n, pop(&n->undelivered));
    else if (h.kind == OUTPUT)
        bytes_put_slice(&n->slots[h.client % SLOTS].out, payload);
    while (h.kind == STORED && n->pending.first < h.value)
        commit_next(n);
    return sizeof h + h.size;
}

/* Handles a client's JSON request, which is a login or a logout. */
static void
handle_json(struct node *n, uint16_t client, struct slice request)
{
    struct bytes *out = &n->slots[client % SLOTS].out;
    if (load_after(request, "logout") != NULL) {
        bytes_put(out, "\x88\x00", 2); /* A close frame. */
        return;
    }
    bytes_put_text(out, "\x81\x15{\"status\":\"Success.\"}");
    if (load_after(request, "subscriber") == NULL)
        return;
    if (n->id == 0)
        n->consumers[n->consumer_count++] = client;
    else
        send_peer(n, 0, (struct header){0, 0, SUBSCRIBE, client}, "");
}

/* Handles the first frame from a client. Returns its size, or 0 if it is partial. */
static size_t
handle_client_frame(struct node *n, unsigned slot, struct slice in)
{
    struct reader r = reader_of(in);
    uint8_t opcode = read_u8(&r) & 0x0f;
    size_t size = read_u8(&r) & 0x7f;
    size_t width = size < 126 ? 0 : size == 126 ? 2 : 8;
    for (size = width == 0 ? size : 0; width > 0; width--)
        size = size << 8 | read_u8(&r);
    uint64_t mask = read_u32(&r) * UINT64_C(0x100000001);
    const uint8_t *masked = read_slice(&r, size).data;
    if (r.bad)
        return 0;
    struct blob *payload = blob_new(size);
    size_t i = 0;
    for (; i + 8 <= size; i += 8)
        put_u64(payload->data + i, get_u64(masked + i) ^ mask);
    for (; i < size; i++)
        payload->data[i] = masked[i] ^ (uint8_t)(mask >> i % 4 * 8);
    uint16_t client = (uint16_t)(n->id * SLOTS + slot);
    if (opcode == 1)
        handle_json(n, client, blob_slice(payload));
    if (opcode == 2)
        submit(n, client, blob_get(payload));
    blob_put(payload);
    return in.size - reader_left(&r);
}

/* Reads and handles the available input, and closes the connection at its end. */
static void
receive(struct node *n, unsigned slot)
{
    struct connection *c = &n->slots[slot];
    size_t count;
    do {
        bytes_reserve(&c->in, RECORD_BYTES);
        if (!SSL_read_ex(c->ssl, c->in.data + c->in.size, RECORD_BYTES, &count)) {
            if (SSL_get_error(c->ssl, 0) == SSL_ERROR_WANT_READ)
                return;
            (void)close(SSL_get_fd(c->ssl));
            SSL_free(c->ssl);
            c->ssl = NULL;
            return;
        }
        struct slice rest = slice_of(c->in.data, c->in.size + count);
        while ((count = slot < NODES ? handle_peer_frame(n, rest)
                                     : handle_client_frame(n, slot, rest)) > 0)
            rest = slice_of(rest.data + count, rest.size - count);
        if (rest.data != c->in.data)
            memmove(c->in.data, rest.data, rest.size);
        c->in.size = rest.size;
    } while (SSL_has_pending(c->ssl));
}

/* --- Connections --- */

/* Performs a blocking TLS handshake on fd, and stores the session in the slot. */
static void
start_tls(struct node *n, unsigned slot, int fd, int (*handshake)(SSL *ssl))
{
    SSL *ssl = n->slots[slot].ssl = SSL_new(n->tls);
    set_tcp_option(fd, TCP_NODELAY, 1);
    check(ssl != NULL && SSL_set_fd(ssl, fd) == 1 && handshake(ssl) == 1, "a TLS handshake failed");
}

/* Accepts a client and answers its WebSocket upgrade, which must be one TLS record. */
static void
accept_client(struct node *n, int listener)
{
    unsigned slot = NODES;
    while (n->slots[slot].ssl != NULL)
        check(++slot < SLOTS, "too many clients");
    int fd = accept(listener, NULL, NULL);
    start_tls(n, slot, fd, SSL_accept);
    char text[1024] = "";
    (void)SSL_read(n->slots[slot].ssl, text, sizeof text - 1);
    const char *key = strstr(text, "-Key: ");
    require(key != NULL, "the upgrade has no key", slice_from_text(text));
    char salted[64];
    uint8_t digest[SHA_DIGEST_LENGTH];
    int size = snprintf(salted, sizeof salted, "%.24s%s", key + strlen("-Key: "),
                        "258EAFA5-E914-47DA-95CA-C5AB0DC85B11");
    (void)EVP_EncodeBlock((uint8_t *)text, SHA1((uint8_t *)salted, (size_t)size, digest),
                          sizeof digest);
    bytes_printf(&n->slots[slot].out,
                 "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n"
                 "Connection: Upgrade\r\nSec-WebSocket-Accept: %s\r\n\r\n",
                 text);
    (void)fcntl(fd, F_SETFL, O_NONBLOCK);
}

static void __attribute__((noreturn)) serve(struct node *n, int listener)
{
    for (;;) {
        struct pollfd fds[SLOTS + 1] = {[SLOTS] = {listener, POLLIN, 0}};
        for (unsigned i = 0; i < SLOTS; i++) {
            struct connection *c = &n->slots[i];
            if (c->ssl != NULL)
                flush(c);
            fds[i].fd = c->ssl == NULL ? -1 : SSL_get_fd(c->ssl);
            fds[i].events = c->out.size > 0 ? POLLIN | POLLOUT : POLLIN;
        }
        /* The leader's fsync follows its sends, so it overlaps the followers' work. */
        if (n->reported != n->written) {
            check(!n->is_syncing || fdatasync(n->log_fd) == 0, "cannot sync the log");
            n->reported = n->written;
            if (n->id != 0)
                send_peer(n, 0, (struct header){0, n->written, STORED, 0}, "");
            continue;
        }
        (void)poll(fds, SLOTS + 1, -1);
        for (unsigned i = 0; i < SLOTS; i++)
            if ((fds[i].revents & POLLIN) != 0)
                receive(n, i);
        if (fds[SLOTS].revents != 0)
            accept_client(n, listener);
    }
}

/* --- Startup --- */

static SSL_CTX *
new_tls(const char *cert_file, const char *key_file)
{
    SSL_CTX *tls = SSL_CTX_new(TLS_method());
    check(tls != NULL && SSL_CTX_use_certificate_chain_file(tls, cert_file) == 1 &&
              SSL_CTX_use_PrivateKey_file(tls, key_file, SSL_FILETYPE_PEM) == 1 &&
              SSL_CTX_set_ciphersuites(tls, "TLS_AES_128_GCM_SHA256") == 1,
          "cannot load the certificate");
    (void)SSL_CTX_set_mode(tls,
                           SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_read_ahead(tls, 1);
    return tls;
}

/* Creates an unnamed log file and fills it, so that later writes allocate nothing. */
static void
create_log(struct node *n, const char *directory)
{
    static uint8_t zeros[1u << 20];
    n->log_fd = open(directory, O_TMPFILE | O_WRONLY, 0600);
    check(n->log_fd >= 0, "cannot create the log");
    while (n->log_at < LOG_BYTES)
        write_log(n, slice_of(zeros, sizeof zeros));
    check(fdatasync(n->log_fd) == 0, "cannot sync the log");
    n->written = 0;
}

static int
listen_on_loopback(struct sockaddr_in *ret_address)
{
    socklen_t size = sizeof *ret_address;
    *ret_address = (struct sockaddr_in){AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {0}};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    check(fd >= 0 && bind(fd, (struct sockaddr *)ret_address, size) == 0 &&
              listen(fd, SLOTS) == 0 && getsockname(fd, (struct sockaddr *)ret_address, &size) == 0,
          "cannot listen");
    return fd;
}

int
main(int argc, char **argv)
{
    static struct node n;
    struct sockaddr_in addresses[NODES];
    int listeners[NODES];
    pid_t pids[NODES] = {getpid()};
    require(argc > 3, "usage", slice_from_text("see the first lines of floor.c"));
    (void)signal(SIGPIPE, SIG_IGN);
    /* Keep freed memory in the heap, so that new batches cause no page faults. */
    (void)mallopt(M_MMAP_THRESHOLD, 32 << 20);
    (void)mallopt(M_TRIM_THRESHOLD, 256 << 20);
    n.is_syncing = load_number_option(argv, "fsync", 0) == 1;
    n.tls = new_tls(argv[1], argv[2]);
    for (unsigned id = 0; id < NODES; id++)
        listeners[id] = listen_on_loopback(&addresses[id]);
    for (unsigned id = 1; id < NODES; id++) {
        check((pids[id] = fork()) >= 0, "cannot fork");
        if (pids[id] == 0) {
            (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
            n.id = id;
            n.slots[1].ssl = NULL; /* The link to node 1 belongs to the leader. */
            create_log(&n, argv[3]);
            int fd = socket(AF_INET, SOCK_STREAM, 0);
            check(connect(fd, (struct sockaddr *)addresses, sizeof *addresses) == 0,
                  "cannot connect to the leader");
            start_tls(&n, 0, fd, SSL_connect);
            (void)fcntl(fd, F_SETFL, O_NONBLOCK);
            serve(&n, listeners[id]);
        }
        int fd = accept(listeners[0], NULL, NULL);
        start_tls(&n, id, fd, SSL_accept);
        (void)fcntl(fd, F_SETFL, O_NONBLOCK);
    }
    create_log(&n, argv[3]);
    for (unsigned id = 0; id < NODES; id++)
        printf("%s{\"port\":%u,\"pid\":%d}", id == 0 ? "[" : ",", ntohs(addresses[id].sin_port),
               pids[id]);
    printf("]\n");
    (void)fflush(stdout);
    serve(&n, listeners[0]);
}
