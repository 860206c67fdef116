/* Builds the table of listeners from the configuration. */
#include "server/listeners.h"

#include "admin/http_api.h"
#include "admin/http_dispatch.h"

#include <openssl/rand.h>
#include <stdlib.h>

static uint64_t
wall_ms_cb(void *context)
{
    (void)context;
    return node_wall_ms();
}

static uint64_t
random_cb(void *context)
{
    uint64_t random;
    (void)context;
    if (RAND_bytes((unsigned char *)&random, (int)sizeof random) != 1)
        abort(); /* Ids must not be predictable. */
    return random;
}

static struct http_options
sqs_options(struct node *n, bool has_tls)
{
    const char *origin = n->config->sqs_cors_origin;
    static const struct http_handler *const handlers[] = {&http_handler_smq,
                                                          &http_handler_sqs};
    return (struct http_options){
        .handlers = handlers,
        .handler_count = sizeof handlers / sizeof handlers[0],
        .cors_origin = origin[0] == '\0' ? NULL : origin,
        .has_tls = has_tls,
        .wall_ms_cb = wall_ms_cb,
        .random_cb = random_cb,
        .keys_cb = keyring_get,
        .context = &n->keyring,
    };
}

static void
add(struct listeners *d,
    struct net_listener listener,
    const struct config_listen *listen)
{
    if (listen->count == 0)
        return;
    listener.listen_addresses = (const char *const *)listen->addresses;
    listener.listen_count = listen->count;
    d->items[d->count++] = listener;
}

static void
add_amqp(struct listeners *d, struct node *n)
{
    const struct config *c = n->config;
    d->amqp = (struct amqp_options){
        .may_create = c->auto_create,
        .idle_ms = (uint32_t)(1000 * c->amqp_idle_secs),
        .wall_ms_cb = wall_ms_cb,
        .keys_cb = keyring_get,
        .context = &n->keyring,
    };
    d->amqp_login = d->amqp;
    d->amqp_login.needs_login = true;
    struct net_listener listener = {.name = "amqp",
                                    .protocol = amqp_protocol(),
                                    .options = &d->amqp,
                                    .is_plain = true,
                                    .asks_certificate = true};
    add(d, listener, &c->amqp_anonymous_listen);
    listener.name = "amqp-login";
    listener.options = &d->amqp_login;
    add(d, listener, &c->amqp_listen);
    listener.name = "amqp-tls";
    listener.is_plain = false;
    add(d, listener, &c->amqp_tls_listen);
}

static void
add_admin(struct listeners *d, struct node *n)
{
    d->admin_handler = admin_http_handler();
    d->admin = (struct http_options){
        .handlers = &d->admin_handler,
        .handler_count = 1,
        .has_tls = true,
        .wall_ms_cb = wall_ms_cb,
        .random_cb = random_cb,
        .keys_cb = keyring_get,
        .context = &n->keyring,
        .put_cb = http_dispatcher_post,
        .put_context = n->http_dispatcher,
    };
    const struct net_listener listener = {.name = "admin",
                                          .protocol = http_protocol(),
                                          .options = &d->admin,
                                          .is_local = true};
    add(d, listener, &n->config->admin_listen);
}

void
listeners_init(struct listeners *d, struct node *n)
{
    const struct config *c = n->config;
    d->count = 0;
    d->websocket = (struct websocket_options){
        .default_queue = c->default_queue,
        .queue_domain = c->queue_domain,
        .allowed_origins = c->allowed_origins,
        .names = {.instance_type = c->instance_type, .region = c->region},
    };
    d->sqs = sqs_options(n, false);
    d->sqs_tls = sqs_options(n, true);
    const struct net_listener websocket = {.name = "websocket",
                                           .protocol = websocket_protocol(),
                                           .options = &d->websocket};
    const struct net_listener sqs = {.name = "pull",
                                     .protocol = http_protocol(),
                                     .options = &d->sqs,
                                     .is_plain = true};
    const struct net_listener sqs_tls = {
        .name = "pull-tls", .protocol = http_protocol(), .options = &d->sqs_tls};
    add(d, websocket, &c->websocket_listen);
    add(d, sqs, &c->sqs_listen);
    add(d, sqs_tls, &c->sqs_tls_listen);
    add_amqp(d, n);
    add_admin(d, n);
}
