/* Implements creating, connecting, stopping and closing a client. */
#include "client/holdfast.h"

#include "base/now.h"
#include "client/control.h"
#include "client/delivery.h"
#include "client/publisher.h"

#include <errno.h>
#include <sys/eventfd.h>

int
holdfast_create(const struct holdfast_options *options,
                struct holdfast **ret_client,
                struct holdfast_error *error)
{
    const struct holdfast_options defaults = {.urls = NULL};
    if (options == NULL)
        options = &defaults;
    *ret_client = NULL;
    int code = CLIENT_CHECK_RESERVED(holdfast_options, options, error);
    return code != 0 ? code : client_create(options, NULL, ret_client, error);
}

int
holdfast_connect(const struct holdfast_options *options,
                 struct holdfast **ret_client,
                 struct holdfast_error *error)
{
    struct holdfast *client;
    *ret_client = NULL;
    int code = holdfast_create(options, &client, error);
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
