/* Passive declarations have a channel of their own, because the broker closes it at a missing queue,
 * which would also return the unacknowledged messages. */
#include "ctl/commands/migrate/rabbit_link.h"

#include "base/minmax.h"

#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <string.h>
#include <sys/time.h>

#define COUNT_CHANNEL  2
#define COUNTS_AT_ONCE 200
#define FRAME_BYTES    131072
#define HEARTBEAT_SECS 60

static void
abandon(struct rabbit_link *l)
{
    if (l->connection != NULL)
        (void)amqp_destroy_connection(l->connection);
    l->connection = NULL;
}

enum ctl_exit
rabbit_link_check(struct rabbit_link *l, int status)
{
    if (status == AMQP_STATUS_OK)
        return CTL_DONE;
    abandon(l);
    return ctl_fail(l->o, CTL_UNREACHABLE, "the connection to %s has failed: %s", l->broker->url,
                    amqp_error_string2(status));
}

/* Reports a channel.close or connection.close. */
static enum ctl_exit
fail_closed(struct rabbit_link *l, const amqp_method_t *method, bool is_login)
{
    const amqp_channel_close_t *channel = method->decoded;
    const amqp_connection_close_t *connection = method->decoded;
    const bool is_channel = method->id == AMQP_CHANNEL_CLOSE_METHOD;
    const uint16_t code = is_channel ? channel->reply_code : connection->reply_code;
    const amqp_bytes_t text = is_channel ? channel->reply_text : connection->reply_text;
    (void)snprintf(l->close_text, sizeof l->close_text, "%.*s", (int)text.len, (char *)text.bytes);
    abandon(l);
    enum ctl_exit exit = CTL_UNREACHABLE;
    if (is_login && code == AMQP_NOT_ALLOWED)
        exit = strstr(l->close_text, "not found") != NULL ? CTL_NOT_FOUND : CTL_DENIED;
    else if (code == AMQP_ACCESS_REFUSED && strstr(l->close_text, "exclusive") == NULL)
        exit = CTL_DENIED;
    return ctl_fail(l->o, exit, "%s %s the user '%s': %s", l->broker->url,
                    exit == CTL_UNREACHABLE ? "has disconnected" : "refuses", l->broker->user,
                    l->close_text);
}

static bool
is_close(amqp_method_number_t id)
{
    return id == AMQP_CHANNEL_CLOSE_METHOD || id == AMQP_CONNECTION_CLOSE_METHOD;
}

static enum ctl_exit
check_reply(struct rabbit_link *l, amqp_rpc_reply_t reply)
{
    if (reply.reply_type == AMQP_RESPONSE_NORMAL)
        return CTL_DONE;
    if (reply.reply_type == AMQP_RESPONSE_SERVER_EXCEPTION && is_close(reply.reply.id))
        return fail_closed(l, &reply.reply, true);
    return rabbit_link_check(l, reply.library_error ?: AMQP_STATUS_UNEXPECTED_STATE);
}

/* --- Opening and closing --- */

/* OpenSSL checks the name, because librabbitmq does not know the IP addresses in a certificate. */
static bool
require_certificate(amqp_socket_t *socket, const struct foreign_broker *b)
{
    SSL_CTX *context = amqp_ssl_socket_get_context(socket);
    X509_VERIFY_PARAM *rules = SSL_CTX_get0_param(context);
    const char *name = b->tls_name ?: b->host;
    amqp_ssl_socket_set_verify_peer(socket, 1);
    amqp_ssl_socket_set_verify_hostname(socket, 0);
    X509_VERIFY_PARAM_set_hostflags(rules, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    return SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1 &&
           (X509_VERIFY_PARAM_set1_ip_asc(rules, name) == 1 ||
            X509_VERIFY_PARAM_set1_host(rules, name, 0) == 1) &&
           (b->ca != NULL ? SSL_CTX_load_verify_locations(context, b->ca, NULL)
                          : SSL_CTX_set_default_verify_paths(context)) == 1;
}

static enum ctl_exit
dial(struct rabbit_link *l)
{
    const struct foreign_broker *b = l->broker;
    struct timeval timeout = {.tv_sec = (time_t)l->o->timeout_secs};
    l->connection = amqp_new_connection();
    amqp_socket_t *socket = l->connection == NULL ? NULL
                            : b->has_tls          ? amqp_ssl_socket_new(l->connection)
                                                  : amqp_tcp_socket_new(l->connection);
    if (socket == NULL)
        return rabbit_link_check(l, AMQP_STATUS_NO_MEMORY);
    if (b->has_tls && !require_certificate(socket, b)) {
        abandon(l);
        return ctl_fail(l->o, CTL_USAGE, "%s: cannot load the certificate authorities",
                        b->ca ?: "the system's store");
    }
    int status = amqp_socket_open_noblock(socket, b->host, b->port, &timeout);
    if (status == AMQP_STATUS_OK)
        return rabbit_link_check(l, amqp_set_rpc_timeout(l->connection, &timeout));
    abandon(l);
    if (status == AMQP_STATUS_SSL_PEER_VERIFY_FAILED)
        return ctl_fail(
            l->o, CTL_UNREACHABLE,
            "the certificate of %s is not valid: check the host name, or name a private "
            "CA with --broker-ca",
            b->url);
    return ctl_fail(l->o, CTL_UNREACHABLE,
                    "cannot connect to %s: %s. Check the scheme, host and port", b->url,
                    amqp_error_string2(status));
}

enum ctl_exit
rabbit_link_open(struct rabbit_link *l)
{
    const struct foreign_broker *b = l->broker;
    amqp_table_entry_t name = {
        amqp_cstring_bytes("connection_name"),
        {AMQP_FIELD_KIND_UTF8, .value.bytes = amqp_cstring_bytes(RABBIT_CONNECTION_NAME)}};
    abandon(l);
    l->close_text[0] = '\0';
    enum ctl_exit code = dial(l);
    if (code == CTL_DONE)
        code = check_reply(
            l, amqp_login_with_properties(l->connection, b->vhost, COUNT_CHANNEL, FRAME_BYTES,
                                          HEARTBEAT_SECS, &(amqp_table_t){1, &name},
                                          AMQP_SASL_METHOD_PLAIN, b->user, b->password));
    for (amqp_channel_t channel = RABBIT_CHANNEL; code == CTL_DONE && channel <= COUNT_CHANNEL;
         channel++) {
        (void)amqp_channel_open(l->connection, channel);
        code = check_reply(l, amqp_get_rpc_reply(l->connection));
    }
    return code;
}

void
rabbit_link_close(struct rabbit_link *l)
{
    if (l->connection == NULL)
        return;
    amqp_channel_close_t goodbye = {.reply_code = AMQP_REPLY_SUCCESS};
    ctl_silence(l->o, true);
    if (rabbit_link_call(l, AMQP_CHANNEL_CLOSE_METHOD, &goodbye, AMQP_CHANNEL_CLOSE_OK_METHOD) ==
        CTL_DONE)
        (void)amqp_connection_close(l->connection, AMQP_REPLY_SUCCESS);
    ctl_silence(l->o, false);
    abandon(l);
}

/* --- Frames --- */

enum ctl_exit
rabbit_link_send(struct rabbit_link *l, amqp_method_number_t id, void *method)
{
    return rabbit_link_check(l, amqp_send_method(l->connection, RABBIT_CHANNEL, id, method));
}

enum ctl_exit
rabbit_link_read(struct rabbit_link *l, uint64_t timeout_ms, amqp_frame_t *ret)
{
    struct timeval timeout = {(time_t)(timeout_ms / 1000), (suseconds_t)(timeout_ms % 1000 * 1000)};
    const int status = amqp_simple_wait_frame_noblock(l->connection, ret, &timeout);
    if (status == AMQP_STATUS_TIMEOUT)
        return CTL_TIMEOUT;
    if (status != AMQP_STATUS_OK)
        return rabbit_link_check(l, status);
    return is_close(rabbit_method_of(ret)) && ret->channel != COUNT_CHANNEL
               ? fail_closed(l, &ret->payload.method, false)
               : CTL_DONE;
}

enum ctl_exit
rabbit_link_expect(struct rabbit_link *l, amqp_frame_t *ret)
{
    const enum ctl_exit code = rabbit_link_read(l, RABBIT_TIMEOUT_MS, ret);
    return code == CTL_TIMEOUT ? rabbit_link_check(l, AMQP_STATUS_TIMEOUT) : code;
}

void
rabbit_link_release(struct rabbit_link *l)
{
    if (l->connection != NULL)
        amqp_maybe_release_buffers(l->connection);
}

/* Waits for the next method on a channel. */
static enum ctl_exit
next_method(struct rabbit_link *l, amqp_channel_t channel, amqp_frame_t *ret)
{
    enum ctl_exit code;
    do {
        rabbit_link_release(l);
        code = rabbit_link_expect(l, ret);
    } while (code == CTL_DONE && (ret->channel != channel || rabbit_method_of(ret) == 0));
    return code;
}

/* Discards all frames up to the method `id` on a channel. */
static enum ctl_exit
await_method(struct rabbit_link *l,
             amqp_channel_t channel,
             amqp_method_number_t id,
             amqp_frame_t *ret)
{
    enum ctl_exit code;
    while ((code = next_method(l, channel, ret)) == CTL_DONE && rabbit_method_of(ret) != id)
        if (is_close(rabbit_method_of(ret)))
            return fail_closed(l, &ret->payload.method, false);
    return code;
}

static enum ctl_exit
call_on(struct rabbit_link *l,
        amqp_channel_t channel,
        amqp_method_number_t id,
        void *method,
        amqp_method_number_t reply_id)
{
    amqp_frame_t frame;
    const enum ctl_exit code =
        rabbit_link_check(l, amqp_send_method(l->connection, channel, id, method));
    return code != CTL_DONE ? code : await_method(l, channel, reply_id, &frame);
}

enum ctl_exit
rabbit_link_call(struct rabbit_link *l,
                 amqp_method_number_t id,
                 void *method,
                 amqp_method_number_t reply_id)
{
    return call_on(l, RABBIT_CHANNEL, id, method, reply_id);
}

/* --- Counts --- */

static enum ctl_exit
request_count(struct rabbit_link *l, const char *queue)
{
    amqp_queue_declare_t declare = {.queue = amqp_cstring_bytes(queue), .passive = 1};
    return rabbit_link_check(
        l, amqp_send_method(l->connection, COUNT_CHANNEL, AMQP_QUEUE_DECLARE_METHOD, &declare));
}

/* Reads the reply to a passive declaration. If the broker has closed the channel, it has ignored the
 * later declarations, and this function opens it again. */
static enum ctl_exit
read_count(struct rabbit_link *l, struct rabbit_count *ret)
{
    amqp_frame_t frame;
    enum ctl_exit code = next_method(l, COUNT_CHANNEL, &frame);
    if (code != CTL_DONE)
        return code;
    if (rabbit_method_of(&frame) == AMQP_QUEUE_DECLARE_OK_METHOD) {
        const amqp_queue_declare_ok_t *ok = frame.payload.method.decoded;
        *ret = (struct rabbit_count){RABBIT_FOUND, ok->message_count, ok->consumer_count};
        return CTL_DONE;
    }
    if (rabbit_method_of(&frame) != AMQP_CHANNEL_CLOSE_METHOD)
        return rabbit_link_check(l, AMQP_STATUS_UNEXPECTED_STATE);
    const amqp_channel_close_t *close = frame.payload.method.decoded;
    /* RabbitMQ also says NOT_FOUND if the queue's node is down, which must not count as empty. */
    const bool is_missing =
        close->reply_code == AMQP_NOT_FOUND &&
        slice_contains(rabbit_slice(close->reply_text), slice_from_text("no queue"));
    if (!is_missing && close->reply_code != AMQP_RESOURCE_LOCKED)
        return fail_closed(l, &frame.payload.method, false);
    *ret = (struct rabbit_count){.state = is_missing ? RABBIT_MISSING : RABBIT_EXCLUSIVE};
    code = rabbit_link_check(l, amqp_send_method(l->connection, COUNT_CHANNEL,
                                                 AMQP_CHANNEL_CLOSE_OK_METHOD,
                                                 &(amqp_channel_close_ok_t){}));
    return code != CTL_DONE ? code
                            : call_on(l, COUNT_CHANNEL, AMQP_CHANNEL_OPEN_METHOD,
                                      &(amqp_channel_open_t){}, AMQP_CHANNEL_OPEN_OK_METHOD);
}

enum ctl_exit
rabbit_link_count(struct rabbit_link *l,
                  const struct migrate_queues *queues,
                  void (*count_cb)(struct migrate_queue *q, struct rabbit_count count))
{
    enum ctl_exit code = CTL_DONE;
    for (size_t at = 0; code == CTL_DONE && at < queues->count;) {
        const size_t end = min_u64(queues->count, at + COUNTS_AT_ONCE);
        for (size_t i = at; code == CTL_DONE && i < end; i++)
            code = request_count(l, queues->items[i]->name);
        struct rabbit_count count = {.state = RABBIT_FOUND};
        while (code == CTL_DONE && at < end && count.state == RABBIT_FOUND)
            if ((code = read_count(l, &count)) == CTL_DONE)
                count_cb(queues->items[at++], count);
    }
    return code;
}

enum ctl_exit
rabbit_link_count_one(struct rabbit_link *l, const char *queue, struct rabbit_count *ret)
{
    const enum ctl_exit code = request_count(l, queue);
    return code != CTL_DONE ? code : read_count(l, ret);
}
