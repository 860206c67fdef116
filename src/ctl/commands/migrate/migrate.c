/* Implements `migrate from` and `migrate to`, which choose the two sides of the copy loop.
 *
 * `migrate to` consumes from this cluster through the protocol of the other broker, with the access key
 * of the admin port. The cluster thus converts the messages of all other protocols. */
#include "ctl/cli/answer.h"
#include "ctl/cli/handlers.h"
#include "ctl/commands/migrate/cluster_side.h"
#include "ctl/commands/migrate/copy.h"
#include "ctl/commands/migrate/rabbit_side.h"
#include "ctl/commands/migrate/sqs_side.h"
#include "ctl/transport/https.h"
#include "ctl/transport/listeners.h"

#include <netdb.h>
#include <stdlib.h>
#include <string.h>

/* The listeners of each kind of broker, with TLS and without it. */
static const struct {
    const char *keys[2];
    const char *schemes[2];
} LISTENERS[] = {
    [FOREIGN_RABBITMQ] = {{"amqp-tls-listen", "amqp-listen"}, {"amqps", "amqp"}},
    [FOREIGN_SQS] = {{"sqs-tls-listen", "sqs-listen"}, {"https", "http"}},
};

/* --- The cluster's own addresses --- */

static bool
next_address(const char **at, struct dial_address *ret_address)
{
    struct slice url;
    return dial_next_url(at, &url) && dial_parse(url, ret_address) == NULL;
}

static bool
is_same_host(const char *a, const char *b)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *first = NULL, *second = NULL;
    bool is_same = strcmp(a, b) == 0;
    if (is_same || getaddrinfo(a, NULL, &hints, &first) != 0)
        return is_same;
    if (getaddrinfo(b, NULL, &hints, &second) == 0) {
        for (const struct addrinfo *x = first; x != NULL; x = x->ai_next)
            for (const struct addrinfo *y = second; y != NULL; y = y->ai_next)
                is_same |= slice_equal(slice_of(x->ai_addr, x->ai_addrlen),
                                       slice_of(y->ai_addr, y->ai_addrlen));
        freeaddrinfo(second);
    }
    freeaddrinfo(first);
    return is_same;
}

/* Returns true if the broker's address is a listener of the nodes that the options name. */
static bool
has_own_address(const struct options *o, const struct foreign_broker *b)
{
    char urls[DIAL_URLS_MAX] = "";
    struct dial_address a;
    if (o->state->https == NULL ||
        listeners_find(o, LISTENERS[b->kind].keys[!b->has_tls], "https", urls) != CTL_DONE)
        return false;
    for (const char *at = urls; next_address(&at, &a);)
        if (strtoul(a.port, NULL, 10) == b->port && is_same_host(a.host, b->host))
            return true;
    return false;
}

/* Returns true if the broker's management API reports this id, as it does behind a load balancer. */
static bool
has_own_id(const struct options *o, const struct foreign_broker *b, const char *id)
{
    struct bytes body = {};
    struct json_object overview = {};
    ctl_silence(o, true);
    const bool is_own = b->kind == FOREIGN_RABBITMQ &&
                        foreign_broker_get(o, b, "/api/overview", &body) == CTL_DONE &&
                        reply_parse(slice_of(body.data, body.size), &overview) &&
                        slice_equal_text(reply_text(&overview, "cluster_id"), id);
    ctl_silence(o, false);
    json_object_fini(&overview);
    bytes_fini(&body);
    return is_own;
}

/* Finds a listener of this cluster for the protocol of `other`. The access key goes to one without TLS
 * only on this machine. */
static enum ctl_exit
find_listener(const struct options *o, struct foreign_broker *own, struct dial_address *ret_address)
{
    for (size_t is_plain = 0; is_plain < 2; is_plain++) {
        char urls[DIAL_URLS_MAX];
        const enum ctl_exit code =
            listeners_find(o, LISTENERS[own->kind].keys[is_plain], "https", urls);
        if (code != CTL_DONE)
            return code;
        own->has_tls = !is_plain;
        /* The node that has answered last is preferred, because another one may be down. */
        const char *answered = o->state->https->name;
        bool is_found = false;
        struct dial_address a;
        for (const char *at = urls; next_address(&at, &a);)
            if ((!is_plain || https_is_loopback(a.host)) &&
                (!is_found || strstr(answered, a.host) == answered + (answered[0] == '['))) {
                *ret_address = a;
                is_found = true;
            }
        if (is_found)
            return CTL_DONE;
    }
    return ctl_fail(o, CTL_UNREACHABLE,
                    "migrate to needs a listener of this cluster: set %s on the nodes",
                    LISTENERS[own->kind].keys[0]);
}

/* Describes this cluster as a broker of the same kind and virtual host as `other`. */
static enum ctl_exit
describe_cluster(const struct options *o,
                 const struct foreign_broker *other,
                 struct foreign_broker *ret)
{
    const struct https_target *https = o->state->https;
    struct dial_address a;
    if (https == NULL)
        return ctl_fail(
            o, CTL_USAGE,
            "migrate to needs an access key and cannot use the control socket: use --url "
            "https://HOST:PORT with --key-file, or a context");
    *ret = (struct foreign_broker){
        .kind = other->kind, .ca = https->ca, .tls_name = https->host, .region = "local"};
    const enum ctl_exit code = find_listener(o, ret, &a);
    if (code != CTL_DONE)
        return code;
    ret->port = (uint16_t)strtoul(a.port, NULL, 10);
    (void)snprintf(ret->host, sizeof ret->host, "%s", a.host);
    (void)snprintf(ret->user, sizeof ret->user, "%s", https->key.id);
    (void)snprintf(ret->password, sizeof ret->password, "%s", https->key.secret);
    (void)snprintf(ret->vhost, sizeof ret->vhost, "%s", other->vhost);
    (void)snprintf(ret->management, sizeof ret->management, "https://%s", https->name);
    (void)snprintf(ret->url, sizeof ret->url,
                   strchr(a.host, ':') != NULL ? "%s://[%s]:%s" : "%s://%s:%s",
                   LISTENERS[ret->kind].schemes[!ret->has_tls], a.host, a.port);
    return CTL_DONE;
}

/* --- The commands --- */

static enum ctl_exit
open_source(const struct options *o,
            const struct foreign_broker *b,
            struct migrate_source **ret_source)
{
    if (b->kind == FOREIGN_SQS)
        return sqs_source_open(o, b, ret_source);
    return rabbit_source_open(o, b, ret_source);
}

static enum ctl_exit
open_target(const struct options *o,
            const struct foreign_broker *b,
            struct migrate_target **ret_target)
{
    if (b->kind == FOREIGN_SQS)
        return sqs_target_open(o, b, ret_target);
    return rabbit_target_open(o, b, ret_target);
}

static enum ctl_exit
prepare(const struct options *o, const char *text, struct foreign_broker *ret_broker)
{
    char id[FOREIGN_TEXT_BYTES];
    if (o->queue_count > OPTIONS_QUEUES_MAX)
        return ctl_fail(o, CTL_USAGE, "--queue may be given at most %d times", OPTIONS_QUEUES_MAX);
    if (o->given[OPTION_IDLE] && !o->is_follow)
        return ctl_fail(o, CTL_USAGE, "--idle applies only together with --follow");
    enum ctl_exit code = foreign_broker_parse(o, text, ret_broker);
    if (code == CTL_DONE)
        code = cluster_side_identify(o, ret_broker, id);
    if (code == CTL_DONE && (has_own_address(o, ret_broker) || has_own_id(o, ret_broker, id)))
        return ctl_fail(o, CTL_USAGE, "%s is this cluster: BROKER must be the other broker",
                        ret_broker->url);
    return code;
}

static enum ctl_exit
run(const struct options *o, const char *text, bool is_leaving)
{
    struct foreign_broker other = {}, own = {};
    struct copy_plan plan = {.broker = &other, .is_leaving = is_leaving};
    enum ctl_exit code = prepare(o, text, &other);
    if (code == CTL_DONE && is_leaving)
        code = describe_cluster(o, &other, &own);
    if (code == CTL_DONE)
        code = is_leaving ? open_target(o, &other, &plan.target)
                          : cluster_target_open(o, &other, &plan.target);
    if (code == CTL_DONE)
        code = open_source(o, is_leaving ? &own : &other, &plan.source);
    https_reuse_begin(o->state->https);
    if (code == CTL_DONE)
        code = copy_run(o, &plan);
    https_reuse_end(o->state->https);
    if (plan.source != NULL)
        plan.source->close_cb(plan.source);
    if (plan.target != NULL)
        plan.target->close_cb(plan.target);
    foreign_broker_fini(&other);
    foreign_broker_fini(&own);
    return code;
}

enum ctl_exit
ctl_migrate_from(const struct options *o, char **argv)
{
    return run(o, argv[0], false);
}

enum ctl_exit
ctl_migrate_to(const struct options *o, char **argv)
{
    return run(o, argv[0], true);
}
