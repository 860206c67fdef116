/* A thread publishes at a fixed rate without waiting for replies, so that neither a silent node nor
 * a slow admin request hides a pause. The body of a probe is its number. */
#include "ctl/commands/drill/drill_probes.h"

#include "base/mem.h"
#include "base/now.h"
#include "client/connect.h"
#include "client/publisher.h"
#include "ctl/cli/exit.h"
#include "ctl/transport/https.h"
#include "ctl/transport/library.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define INTERVAL_MS 10
/* A client skips its turn at this many pending publishes, before the library would block. */
#define PENDING_MAX 200
#define PREFETCH    63
#define CLOSE_MS    1000

/* A publish that waits for its reply. */
struct pending {
    struct probe_client *client;
    size_t number;
};

static void
confirm_cb(const struct holdfast_publish_result *result,
           const struct holdfast_error *error,
           void *context)
{
    struct pending *pending = context;
    struct probe_client *c = pending->client;
    struct probes *p = c->probes;
    (void)pthread_mutex_lock(&p->lock);
    uint64_t ms = tally_answer(&p->tally, pending->number, result != NULL, now_monotonic_ms());
    c->recent_pause_ms = MAX(c->recent_pause_ms, ms);
    c->pending--;
    if (error != NULL && error->code != HOLDFAST_CLOSED && p->rejection.code == 0)
        p->rejection = *error;
    (void)pthread_mutex_unlock(&p->lock);
    mem_free(pending);
}

static enum holdfast_verdict
receive_cb(struct holdfast_message *message, void *context)
{
    struct probes *p = context;
    struct uuid id;
    char *end = NULL;
    size_t number = strtoul(message->body, &end, 10);
    if (end == message->body || *end != '\0' ||
        uuid_parse(slice_from_text(message->id), &id) != ST_OK)
        return HOLDFAST_ACK;
    (void)pthread_mutex_lock(&p->lock);
    tally_receive(&p->tally, number, &id, p->was_disconnected, now_monotonic_ms());
    (void)pthread_mutex_unlock(&p->lock);
    return HOLDFAST_ACK;
}

static void
listener_cb(enum holdfast_event event,
            const char *queue,
            const struct holdfast_error *reason,
            void *context)
{
    struct probe_client *c = context;
    (void)queue;
    (void)reason;
    (void)pthread_mutex_lock(&c->probes->lock);
    if (event != HOLDFAST_CONNECTED)
        c->was_disconnected = c->probes->was_disconnected = true;
    (void)pthread_mutex_unlock(&c->probes->lock);
}

static void
send_probe(struct probes *p, size_t client)
{
    char body[24];
    const struct holdfast_publication message = {
        .text = body, .durability = 2, .delay_secs = HOLDFAST_ZERO};
    struct probe_client *c = &p->clients[client];
    struct pending *pending = NULL;
    struct holdfast_error error;
    (void)pthread_mutex_lock(&p->lock);
    if (c->pending < PENDING_MAX) {
        pending = mem_alloc(sizeof *pending);
        *pending = (struct pending){c, tally_send(&p->tally, client, now_monotonic_ms())};
        c->pending++;
    }
    (void)pthread_mutex_unlock(&p->lock);
    if (pending == NULL)
        return;
    (void)snprintf(body, sizeof body, "%zu", pending->number);
    if (holdfast_publish_async(c->publisher, p->cluster->queue, &message, confirm_cb, pending,
                               &error) != 0)
        confirm_cb(NULL, &error, pending);
}

static void *
send_cb(void *context)
{
    struct probes *p = context;
    do {
        for (size_t i = 0; i < p->cluster->count; i++)
            send_probe(p, i);
        (void)poll(NULL, 0, INTERVAL_MS);
    } while (p->is_sending);
    return NULL;
}

/* --- Connecting --- */

static void
format_url(const struct dial_address *a, char ret_url[DIAL_URLS_MAX])
{
    (void)snprintf(ret_url, DIAL_URLS_MAX,
                   strchr(a->host, ':') != NULL ? "wss://[%s]:%s" : "wss://%s:%s", a->host,
                   a->port);
}

/* Gives the client a first connection to the node n. The library would accept any node. */
static enum ctl_exit
dial_node(const struct drill_cluster *c, const struct drill_node *n, struct holdfast *client)
{
    char url[DIAL_URLS_MAX];
    const struct connect_options options = {
        .urls = url,
        .ca = client->options.ca,
        .pins = client->pins,
        .host = client->options.host,
        .queue = c->queue,
        .timeout_ms = c->o.timeout_secs * 1000,
        .has_flags = true,
    };
    uint64_t deadline_ms = now_monotonic_ms() + options.timeout_ms;
    struct bytes reason = {0};
    enum status st;
    format_url(&n->address, url);
    /* A follower may not know the new queue yet. */
    while ((st = connect_any(&options, &reason, &client->adopted)) == ST_NOTFOUND &&
           now_monotonic_ms() < deadline_ms) {
        bytes_clear(&reason);
        (void)poll(NULL, 0, DRILL_POLL_MS);
    }
    if (st != ST_OK)
        (void)ctl_fail(&c->o, exit_of_connect(st), "cannot probe node %" PRIu64 ": %.*s%s", n->id,
                       (int)reason.size, (const char *)reason.data,
                       c->has_named_hosts
                           ? ""
                           : ". To use other hosts, list the admin ports of all nodes in --url");
    bytes_fini(&reason);
    return exit_of_connect(st);
}

static enum ctl_exit
open_library(struct probes *p,
             size_t i,
             const struct client_login *login,
             struct holdfast **ret_client)
{
    const struct drill_cluster *c = p->cluster;
    const struct holdfast_options options = {
        .urls = (const char *)p->urls.data,
        .ca = c->has_named_hosts ? c->o.state->https->ca : NULL,
        .host = c->has_named_hosts ? c->o.state->https->host : NULL,
        .grace_ms = CLOSE_MS,
        .close_timeout_ms = CLOSE_MS,
        .max_pending = 2 * PENDING_MAX,
        .log = library_discard_log_cb,
        .listener = listener_cb,
        .context = &p->clients[i],
    };
    struct holdfast_error error;
    if (client_create(&options, login, ret_client, &error) != 0)
        return ctl_fail(&c->o, CTL_FAILED, "%s", error.reason);
    struct holdfast *client = *ret_client;
    client->has_flags = true;
    client->pins = c->has_named_hosts ? NULL : (const char *)p->pins.data;
    client->next_address = i;
    return dial_node(c, &c->nodes[i], client);
}

static enum ctl_exit
open_client(struct probes *p, size_t i)
{
    const struct drill_cluster *cluster = p->cluster;
    const struct holdfast_consume_options consume = {
        .handler = receive_cb, .context = p, .prefetch = PREFETCH};
    struct probe_client *c = &p->clients[i];
    struct holdfast_error error;
    c->probes = p;
    enum ctl_exit code = open_library(p, i, &cluster->publisher, &c->publisher);
    if (code == CTL_DONE)
        code = open_library(p, i, &cluster->subscriber, &c->subscriber);
    if (code == CTL_DONE && (publisher_log_in(c->publisher, cluster->queue, &error) != 0 ||
                             holdfast_consumer_start(c->subscriber, cluster->queue, &consume,
                                                     &c->consumer, &error) != 0))
        return ctl_fail(&cluster->o, CTL_FAILED, "cannot probe node %" PRIu64 ": %s",
                        cluster->nodes[i].id, error.reason);
    return code;
}

enum ctl_exit
probes_start(struct probes *p, const struct drill_cluster *cluster)
{
    enum ctl_exit code = CTL_DONE;
    *p = (struct probes){.cluster = cluster};
    (void)pthread_mutex_init(&p->lock, NULL);
    for (size_t i = 0; i < cluster->count; i++) {
        char url[DIAL_URLS_MAX];
        format_url(&cluster->nodes[i].address, url);
        bytes_printf(&p->urls, "%s ", url);
        bytes_printf(&p->pins, "%s ", cluster->nodes[i].certificate.text);
    }
    bytes_put_u8(&p->urls, 0);
    bytes_put_u8(&p->pins, 0);
    for (size_t i = 0; i < cluster->count && code == CTL_DONE; i++)
        code = open_client(p, i);
    if (code != CTL_DONE)
        return code;
    p->is_sending = true;
    int error = pthread_create(&p->sender, NULL, send_cb, p);
    if (error == 0)
        return CTL_DONE;
    p->is_sending = false;
    return ctl_fail(&cluster->o, CTL_FAILED, "cannot start a thread: %s", strerror(error));
}

void
probes_stop(struct probes *p)
{
    if (atomic_exchange(&p->is_sending, false))
        (void)pthread_join(p->sender, NULL);
}

void
probes_close(struct probes *p)
{
    struct probe_client *end = p->clients + p->cluster->count;
    probes_stop(p);
    for (struct probe_client *c = p->clients; c < end; c++) {
        holdfast_stop(c->publisher);
        holdfast_stop(c->subscriber);
    }
    /* The tally already shows the effects of any error. */
    for (struct probe_client *c = p->clients; c < end; c++) {
        if (c->consumer != NULL)
            (void)holdfast_consumer_wait(c->consumer, NULL);
        (void)holdfast_close(c->publisher, NULL);
        (void)holdfast_close(c->subscriber, NULL);
    }
}

void
probes_fini(struct probes *p)
{
    (void)pthread_mutex_destroy(&p->lock);
    tally_fini(&p->tally);
    bytes_fini(&p->urls);
    bytes_fini(&p->pins);
}

/* --- Results --- */

size_t
probes_count(struct probes *p)
{
    (void)pthread_mutex_lock(&p->lock);
    size_t count = p->tally.count;
    (void)pthread_mutex_unlock(&p->lock);
    return count;
}

bool
probes_are_answered(struct probes *p, size_t count)
{
    (void)pthread_mutex_lock(&p->lock);
    size_t answered = p->tally.answered;
    (void)pthread_mutex_unlock(&p->lock);
    return answered >= count;
}

struct tally_sum
probes_sum(struct probes *p, size_t first, size_t end, size_t client)
{
    (void)pthread_mutex_lock(&p->lock);
    struct tally_sum sum = tally_sum(&p->tally, first, end, client, now_monotonic_ms());
    (void)pthread_mutex_unlock(&p->lock);
    return sum;
}

uint64_t
probes_take_pause_ms(struct probes *p, size_t client)
{
    (void)pthread_mutex_lock(&p->lock);
    uint64_t ms = p->clients[client].recent_pause_ms;
    p->clients[client].recent_pause_ms = 0;
    (void)pthread_mutex_unlock(&p->lock);
    return ms;
}
