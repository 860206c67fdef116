/* The load generator of the comparison with other brokers. brokers.py starts it with
 * these arguments, and reads its result as one JSON object:
 *
 *   protocol=NAME queue=NAME ca=FILE port0=N port1=N port2=N pid0=N pid1=N pid2=N size=N
 *   clients=N window=N messages=N ms=N   N publishers and N consumers, until either limit is met
 *   rate=N ms=N                          one publisher at a fixed rate per second, and one consumer
 *   idle=N ms=N                          the servers' memory for N connections, after that time
 *
 * Publisher i and consumer i connect to node i modulo 3. All protocols share one thread and the
 * same I/O code, and use no client library, so that the client costs about the same for each. */
#include "tests/bench/peers/generator.h"

#include "base/minmax.h"

#include <fcntl.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#define NODES        3
#define CLIENTS_MAX  2048
#define WARM_CLIENTS 30 /* The idle connections that precede the first memory sample. */
#define READ_BYTES   65536
/* Publishers pause at this backlog, so that the measured rate is sustainable. */
#define BACKLOG_MAX  100000
/* A body and its fields must fit in one frame of each protocol. */
#define BODY_MAX     49152
#define POLL_US      100000
/* A broker that is this far behind a fixed rate cannot sustain it. */
#define OVERLOAD_US  3000000

struct generator {
    char **options;
    const struct peer_protocol *protocol;
    SSL_CTX *tls;
    struct peer_client clients[CLIENTS_MAX];
    size_t client_count;
    size_t body_bytes;
    uint8_t filler[BODY_MAX + 1];
    uint64_t window;
    uint64_t published;
    uint64_t consumed;
    struct bytes is_delivered; /* One byte for each published message. */
    uint64_t publish_us;       /* The time of the latest publish. */
    uint64_t rate;             /* The fixed number of publishes per second, or 0. */
    uint64_t start_us;
    /* These are the elements of JSON arrays. A window of 1 measures only the confirms. */
    struct bytes confirms_us;
    struct bytes deliveries_us;
    struct bytes lateness_us;
};

static void
check(bool is_so, const struct generator *g, const char *fault)
{
    if (!is_so)
        require(false, fault, slice_from_text(g->protocol->name));
}

static uint64_t
clock_us(clockid_t clock)
{
    struct timespec t;
    require(clock_gettime(clock, &t) == 0, "cannot read a clock", slice_from_text("a node ended"));
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

static int
node_option(const struct generator *g, const char *prefix, size_t node)
{
    char name[16];
    (void)snprintf(name, sizeof name, "%s%zu", prefix, node % NODES);
    return (int)load_number_option(g->options, name, 0);
}

static uint64_t
servers_cpu_us(const struct generator *g)
{
    uint64_t sum = 0;
    for (size_t node = 0; node < NODES; node++) {
        clockid_t clock;
        check(clock_getcpuclockid(node_option(g, "pid", node), &clock) == 0, g, "a node ended");
        sum += clock_us(clock);
    }
    return sum;
}

static long
servers_resident_bytes(const struct generator *g)
{
    long sum = 0;
    for (size_t node = 0; node < NODES; node++) {
        char path[32];
        long pages = 0;
        (void)snprintf(path, sizeof path, "/proc/%d/statm", node_option(g, "pid", node));
        FILE *file = fopen(path, "r");
        check(file != NULL && fscanf(file, "%*d %ld", &pages) == 1, g, "a node ended");
        (void)fclose(file);
        sum += pages * sysconf(_SC_PAGESIZE);
    }
    return sum;
}

/* Returns the time at which the fixed rate calls for a message. */
static uint64_t
planned_us(const struct generator *g, uint64_t number)
{
    return g->start_us + number * 1000000 / g->rate;
}

static void
put_elapsed(struct bytes *samples, uint64_t since_us)
{
    bytes_printf(samples, "%s%" PRIu64, samples->size > 0 ? "," : "",
                 clock_us(CLOCK_MONOTONIC) - since_us);
}

static void
print_samples(const char *name, struct bytes *samples)
{
    bytes_put_u8(samples, '\0');
    printf(",\"%s\":[%s]", name, (const char *)samples->data);
}

void
generator_put_body(struct peer_client *client, struct bytes *out)
{
    struct generator *g = client->generator;
    load_put_number(out, g->published++);
    bytes_put(out, g->filler, g->body_bytes - LOAD_NUMBER_BYTES);
    bytes_put_u8(&g->is_delivered, false);
    client->published++;
    g->publish_us = clock_us(CLOCK_MONOTONIC);
}

void
generator_confirm(struct peer_client *client, uint64_t count)
{
    struct generator *g = client->generator;
    check(count <= client->published - client->confirmed, g, "a confirm has no publish");
    for (uint64_t i = 0; i < count && g->rate != 0; i++)
        put_elapsed(&g->confirms_us, planned_us(g, client->confirmed + i));
    if (g->window == 1)
        put_elapsed(&g->confirms_us, g->publish_us);
    client->confirmed += count;
}

void
generator_deliver(struct peer_client *client, struct slice body)
{
    struct generator *g = client->generator;
    require(body.size == g->body_bytes && memcmp(body.data + LOAD_NUMBER_BYTES, g->filler,
                                                 body.size - LOAD_NUMBER_BYTES) == 0,
            "a body was altered", body);
    uint64_t number = load_get_number(body.data);
    require(number < g->published && !g->is_delivered.data[number], "unexpected delivery", body);
    g->is_delivered.data[number] = true;
    g->consumed++;
    if (g->rate != 0)
        put_elapsed(&g->deliveries_us, planned_us(g, number));
}

static void
drop_front(struct bytes *b, size_t count)
{
    b->size -= count;
    memmove(b->data, b->data + count, b->size);
}

/* Returns the bytes that SSL_read() or SSL_write() has transferred, which is 0 if it would block. */
static size_t
transferred(const struct peer_client *c, int result)
{
    if (result > 0)
        return (size_t)result;
    int error = SSL_get_error(c->ssl, result);
    check(error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE, c->generator,
          "a connection was closed");
    return 0;
}

static void
client_write(struct peer_client *c)
{
    size_t sent = 0;
    if (c->generator->protocol->flush != NULL)
        c->generator->protocol->flush(c);
    for (size_t size = 1; size > 0 && sent < c->out.size; sent += size)
        size = transferred(c, SSL_write(c->ssl, c->out.data + sent, (int)(c->out.size - sent)));
    drop_front(&c->out, sent);
}

/* Reads until the socket is empty. The window and the prefetch bound the input. */
static void
client_read(struct peer_client *c)
{
    for (;;) {
        bytes_reserve(&c->in, READ_BYTES);
        size_t size = transferred(c, SSL_read(c->ssl, c->in.data + c->in.size, READ_BYTES));
        if (size == 0)
            return;
        c->in.size += size;
        size_t used = 0;
        for (; size > 0; used += size)
            size = c->generator->protocol->parse(c, slice_of(c->in.data + used, c->in.size - used));
        drop_front(&c->in, used);
    }
}

/* Writes the output of all clients, and handles the input that arrives within wait_us. */
static void
exchange(struct generator *g, uint64_t wait_us)
{
    struct pollfd fds[CLIENTS_MAX];
    size_t count = g->client_count;
    for (size_t i = 0; i < count; i++) {
        struct peer_client *c = &g->clients[i];
        client_write(c);
        fds[i] =
            (struct pollfd){SSL_get_fd(c->ssl), c->out.size > 0 ? POLLIN | POLLOUT : POLLIN, 0};
    }
    const struct timespec timeout = {.tv_nsec = (long)min_u64(wait_us, POLL_US) * 1000};
    check(count > 0 && ppoll(fds, count, &timeout, NULL) >= 0, g, "cannot poll");
    for (size_t i = 0; i < count; i++)
        if (fds[i].revents != 0)
            client_read(&g->clients[i]);
}

static SSL *
connect_node(const struct generator *g, size_t node)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET,
        .sin_port = htons((uint16_t)node_option(g, "port", node)),
        .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
    };
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    check(connect(fd, (struct sockaddr *)&address, sizeof address) == 0, g, "cannot connect");
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    for (char last = 0; g->protocol->has_greeting && last != '\n';)
        check(read(fd, &last, 1) == 1, g, "the server sent no greeting");
    SSL *ssl = SSL_new(g->tls);
    check(ssl != NULL && SSL_set_fd(ssl, fd) == 1 && SSL_connect(ssl) == 1, g,
          "the TLS handshake failed");
    (void)fcntl(fd, F_SETFL, O_NONBLOCK);
    return ssl;
}

static void
add_clients(struct generator *g, enum peer_role role, uint64_t count)
{
    check(count <= CLIENTS_MAX - g->client_count, g, "there are too many clients");
    for (size_t i = 0; i < count; i++) {
        struct peer_client *c = &g->clients[g->client_count];
        *c = (struct peer_client){
            .generator = g,
            .options = g->options,
            .queue = load_option(g->options, "queue"),
            .body_bytes = g->body_bytes,
            .number = g->client_count++,
            .role = role,
            .ssl = connect_node(g, i),
        };
        g->protocol->open(c);
        while (!c->is_ready)
            exchange(g, POLL_US);
    }
}

/* Fills the publishers' windows, up to a total of `messages`. Returns true while work remains. */
static bool
publish(struct generator *g, uint64_t messages)
{
    bool is_pending = false;
    for (size_t i = 0; i < g->client_count; i++) {
        struct peer_client *c = &g->clients[i];
        while (c->role == PEER_PUBLISHER && c->published - c->confirmed < g->window &&
               g->published < messages && g->published - g->consumed < BACKLOG_MAX)
            g->protocol->publish(c);
        client_write(c);
        is_pending |= c->confirmed < c->published || c->pending_acks > 0 || c->out.size > 0;
    }
    return is_pending || g->consumed < g->published;
}

static void
measure_load(struct generator *g, uint64_t duration_us)
{
    uint64_t messages = load_number_option(g->options, "messages", UINT64_MAX);
    uint64_t clients = load_number_option(g->options, "clients", 1);
    g->window = load_number_option(g->options, "window", 1);
    add_clients(g, PEER_CONSUMER, clients);
    add_clients(g, PEER_PUBLISHER, clients);
    uint64_t cpu_us = servers_cpu_us(g);
    uint64_t start_us = clock_us(CLOCK_MONOTONIC);
    while (publish(g, clock_us(CLOCK_MONOTONIC) - start_us < duration_us ? messages : 0))
        exchange(g, POLL_US);
    printf("{\"messages\":%" PRIu64 ",\"us\":%" PRIu64 ",\"cpu_us\":%" PRIu64, g->consumed,
           clock_us(CLOCK_MONOTONIC) - start_us, servers_cpu_us(g) - cpu_us);
    print_samples("confirms_us", &g->confirms_us);
    printf("}\n");
}

/* Publishes at the planned times, whether or not the earlier messages are confirmed. */
static void
measure_latency(struct generator *g, uint64_t duration_us)
{
    uint64_t messages = g->rate * duration_us / 1000000;
    bool is_overloaded = false;
    add_clients(g, PEER_CONSUMER, 1);
    add_clients(g, PEER_PUBLISHER, 1);
    struct peer_client *publisher = &g->clients[1];
    (void)prctl(PR_SET_TIMERSLACK, 1);
    g->start_us = clock_us(CLOCK_MONOTONIC);
    for (uint64_t finished = 0; finished < messages && !is_overloaded;) {
        uint64_t now_us = clock_us(CLOCK_MONOTONIC);
        while (g->published < messages && planned_us(g, g->published) <= now_us) {
            put_elapsed(&g->lateness_us, planned_us(g, g->published));
            g->protocol->publish(publisher);
        }
        exchange(g, g->published < messages ? planned_us(g, g->published) - now_us : POLL_US);
        finished = min_u64(publisher->confirmed, g->consumed);
        is_overloaded = now_us > planned_us(g, finished) + OVERLOAD_US;
    }
    printf("{\"is_overloaded\":%s", is_overloaded ? "true" : "false");
    print_samples("confirms_us", &g->confirms_us);
    print_samples("deliveries_us", &g->deliveries_us);
    print_samples("lateness_us", &g->lateness_us);
    printf("}\n");
}

/* Opens more idle connections, and returns the servers' resident bytes after a pause. */
static long
add_idle_clients(struct generator *g, uint64_t count, uint64_t pause_us)
{
    add_clients(g, PEER_IDLE, count);
    uint64_t end_us = clock_us(CLOCK_MONOTONIC) + pause_us;
    while (clock_us(CLOCK_MONOTONIC) < end_us)
        exchange(g, POLL_US);
    return servers_resident_bytes(g);
}

static const struct peer_protocol *
find_protocol(const char *name)
{
    const struct peer_protocol *all[] = {&PEER_AMQP, &PEER_HOLDFAST, &PEER_HOLDFAST_BATCHES,
                                         &PEER_NATS};
    for (size_t i = 0; name != NULL && i < sizeof all / sizeof all[0]; i++)
        if (strcmp(name, all[i]->name) == 0)
            return all[i];
    return NULL;
}

int
main(int argc, char **argv)
{
    static struct generator g;
    g.options = argv;
    g.protocol = find_protocol(load_option(argv, "protocol"));
    require(argc > 1 && g.protocol != NULL, "no protocol",
            slice_from_text("use tests/bench/peers/run"));
    g.tls = SSL_CTX_new(TLS_client_method());
    check(g.tls != NULL && SSL_CTX_load_verify_file(g.tls, load_option(argv, "ca")) == 1, &g,
          "cannot load the CA file");
    SSL_CTX_set_verify(g.tls, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_mode(g.tls, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_read_ahead(g.tls, 1);

    g.body_bytes = load_number_option(argv, "size", 1024);
    check(g.body_bytes >= LOAD_NUMBER_BYTES && g.body_bytes <= BODY_MAX, &g,
          "the size is out of range");
    uint8_t noise[BODY_MAX / 4 * 3];
    check(RAND_bytes(noise, sizeof noise) == 1, &g, "cannot get random bytes");
    (void)EVP_EncodeBlock(g.filler, noise, sizeof noise);

    uint64_t duration_us = 1000 * load_number_option(argv, "ms", 60000);
    uint64_t idle = load_number_option(argv, "idle", 0);
    g.rate = load_number_option(argv, "rate", 0);
    if (g.rate != 0) {
        measure_latency(&g, duration_us);
    } else if (idle == 0) {
        measure_load(&g, duration_us);
    } else {
        long before = add_idle_clients(&g, WARM_CLIENTS, duration_us / 3);
        printf("{\"bytes\":%ld}\n", add_idle_clients(&g, idle, duration_us) - before);
    }
    return 0;
}
