/* Implements connecting, stopping and closing a client. */
#include "client/holdfast.h"

#include "base/list.h"
#include "base/now.h"
#include "client/connection.h"
#include "client/publisher.h"

#include <errno.h>
#include <sys/eventfd.h>

/* A connection that only checks whether the queue is reachable. */
struct probe {
    struct connection connection;
    struct holdfast_error *error;
    int code;
};

static void
probe_failed_cb(struct connection *l, const struct holdfast_error *reason)
{
    struct probe *p = CONTAINER_OF(l, struct probe, connection);
    p->code = client_fail(p->error, reason->code, "%s", reason->reason);
    l->is_over = true;
}

static int
reach_queue(struct holdfast *client, struct holdfast_error *error)
{
    static const struct connection_role role = {.fail_cb = probe_failed_cb};
    struct probe p = {
        .connection = {.client = client, .role = &role, .is_needed = true},
        .error = error};
    client_lock(client);
    int code = connection_start(&p.connection, error);
    client_unlock(client);
    if (code != 0)
        return code;
    connection_join(&p.connection);
    return p.code;
}

int
holdfast_connect(const struct holdfast_options *options,
                 struct holdfast **ret_client,
                 struct holdfast_error *error)
{
    struct holdfast *client = NULL;
    int code = client_create(options, &client, error);
    if (code != 0)
        return code;
    code = reach_queue(client, error);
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
    if (client != NULL && atomic_compare_exchange_strong(
                              &client->close_by_ms, &never,
                              now_monotonic_ms() + client->options.close_timeout_ms))
        (void)eventfd_write(client->stop_fd, 1);
    errno = saved_errno;
}

int
holdfast_close(struct holdfast *client, struct holdfast_error *error)
{
    if (client == NULL)
        return 0;
    holdfast_stop(client);
    publisher_close(client->publisher);
    bool has_left_undone = client->has_left_undone;
    client_destroy(client);
    if (has_left_undone)
        return client_fail(
            error, HOLDFAST_TIMEOUT,
            "the close timeout expired before all publishes and acks were confirmed");
    return 0;
}
