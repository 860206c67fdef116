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
        abort(); /* as for all other ids */
    return random;
}

static struct http_options
pull_options(struct node *n, bool has_tls)
{
    const char *origin = n->config->sqs_cors_origin;
    static const struct http_door *const doors[] = {&http_door_smq, &http_door_sqs};
    return (struct http_options){
        .doors = doors,
        .door_count = sizeof doors / sizeof doors[0],
        .cors_origin = origin[0] == '\0' ? NULL : origin,
        .has_tls = has_tls,
        .wall_ms_cb = wall_ms_cb,
        .random_cb = random_cb,
        .keys_cb = keyring_get,
        .context = &n->keyring,
    };
}

static void
add(struct doors *d, struct net_door door, const struct config_listen *listen)
{
    if (listen->count == 0)
        return;
    door.listen_addresses = (const char *const *)listen->addresses;
    door.listen_count = listen->count;
    d->items[d->count++] = door;
}

static void
add_amqp(struct doors *d, struct node *n)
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
    struct net_door door = {.name = "amqp",
                            .protocol = amqp_protocol(),
                            .options = &d->amqp,
                            .is_plain = true,
                            .asks_certificate = true};
    add(d, door, &c->amqp_anonymous_listen);
    door.name = "amqp-login";
    door.options = &d->amqp_login;
    add(d, door, &c->amqp_listen);
    door.name = "amqp-tls";
    door.is_plain = false;
    add(d, door, &c->amqp_tls_listen);
}

static void
add_admin(struct doors *d, struct node *n)
{
    d->admin_door = admin_door();
    d->admin = (struct http_options){
        .doors = &d->admin_door,
        .door_count = 1,
        .has_tls = true,
        .wall_ms_cb = wall_ms_cb,
        .random_cb = random_cb,
        .keys_cb = keyring_get,
        .context = &n->keyring,
        .put_cb = desk_put,
        .put_context = n->desk,
    };
    const struct net_door door = {.name = "admin",
                                  .protocol = http_protocol(),
                                  .options = &d->admin,
                                  .is_local = true};
    add(d, door, &n->config->admin_listen);
}

void
doors_init(struct doors *d, struct node *n)
{
    const struct config *c = n->config;
    d->count = 0;
    d->websocket = (struct websocket_options){
        .default_queue = c->default_queue,
        .queue_domain = c->queue_domain,
        .allowed_origins = c->allowed_origins,
        .names = {.instance_type = c->instance_type, .region = c->region},
    };
    d->pull = pull_options(n, false);
    d->pull_tls = pull_options(n, true);
    const struct net_door websocket = {.name = "websocket",
                                       .protocol = websocket_protocol(),
                                       .options = &d->websocket};
    const struct net_door pull = {.name = "pull",
                                  .protocol = http_protocol(),
                                  .options = &d->pull,
                                  .is_plain = true};
    const struct net_door pull_tls = {
        .name = "pull-tls", .protocol = http_protocol(), .options = &d->pull_tls};
    add(d, websocket, &c->websocket_listen);
    add(d, pull, &c->sqs_listen);
    add(d, pull_tls, &c->sqs_tls_listen);
    add_amqp(d, n);
    add_admin(d, n);
}
