/* Implements connecting, stopping and closing a client. */
#include "client/holdfast.h"

#include "base/now.h"
#include "client/control.h"
#include "client/delivery.h"
#include "client/publisher.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

/* Returns value if it is set, or else a non-empty environment variable, or NULL. */
static const char *
or_environment(const char *value, const char *variable)
{
    if (value != NULL)
        return value;
    value = secure_getenv(variable);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

static int
parse_access_key(const char *key, struct client_login *login, struct holdfast_error *error)
{
    if (key == NULL)
        return client_fail(error, HOLDFAST_INVALID,
                           "no access key: set HOLDFAST_ACCESS_KEY or the option "
                           "access_key ('holdfastctl key create' creates a key)");
    size_t id_size = strcspn(key, ":");
    const char *secret = key + id_size + (key[id_size] == ':');
    size_t secret_size = strlen(secret);
    if (id_size == 0 || id_size >= sizeof login->username || secret_size == 0 ||
        secret_size >= sizeof login->password)
        return client_fail(error, HOLDFAST_INVALID, "the access key must have the form ID:SECRET");
    memcpy(login->username, key, id_size);
    memcpy(login->password, secret, secret_size);
    return 0;
}

int
holdfast_connect(const struct holdfast_options *options,
                 struct holdfast **ret_client,
                 struct holdfast_error *error)
{
    struct holdfast_options o = {.urls = NULL};
    struct client_login login = {.username = ""};
    struct holdfast *client = NULL;
    if (options != NULL)
        o = *options;
    o.urls = or_environment(o.urls, "HOLDFAST_URL");
    o.ca = or_environment(o.ca, "HOLDFAST_CA");
    *ret_client = NULL;
    if (o.urls == NULL)
        return client_fail(error, HOLDFAST_INVALID,
                           "no address: set HOLDFAST_URL or the option urls to "
                           "wss://HOST[:PORT]");
    int code = parse_access_key(or_environment(o.access_key, "HOLDFAST_ACCESS_KEY"), &login, error);
    if (code == 0)
        code = client_create(&o, &login, &client, error);
    explicit_bzero(&login, sizeof login);
    if (code != 0)
        return code;
    code = control_check_login(client, error);
    if (code == 0)
        *ret_client = client;
    else
        client_destroy(client);
    return code;
}

/* Does not take the lock, because a signal may have interrupted the thread that has
 * it. */
void
holdfast_stop(struct holdfast *client)
{
    int saved_errno = errno;
    uint64_t never = CLIENT_NEVER;
    uint64_t now = now_monotonic_ms();
    if (client != NULL && atomic_compare_exchange_strong(&client->grace_by_ms, &never,
                                                         now + client->options.grace_ms)) {
        /* Handlers may still publish during the grace period. */
        uint64_t drained_ms = client->consumer_count > 0 ? client->grace_by_ms : now;
        client->close_by_ms = drained_ms + client->options.close_timeout_ms;
        (void)eventfd_write(client->stop_fd, 1);
    }
    errno = saved_errno;
}

int
holdfast_close(struct holdfast *client, struct holdfast_error *error)
{
    if (client == NULL)
        return 0;
    holdfast_stop(client);
    publisher_close_all(client);
    control_close_all(client);
    LIST_FOREACH_SAFE (node, &client->orphans)
        client_delivery_finish(delivery_of_node(node));
    bool has_left_undone = client->has_left_undone;
    client_destroy(client);
    if (has_left_undone)
        return client_fail(
            error, HOLDFAST_TIMEOUT,
            "the close timeout expired before all publishes and acks were confirmed");
    return 0;
}
