/* Adapts libholdfast to holdfastctl. An outage is reported once, regardless of the
 * number of reconnection attempts. */
#include "ctl/transport/library.h"

#include "client/consumer.h"
#include "ctl/cli/exit.h"
#include "ctl/cli/interrupt.h"
#include "ctl/transport/login.h"

#define GRACE_MS   1000
#define CLOSE_MS   1000
/* A connection is dead after this long without input, which is three heartbeat
 * intervals. See holdfast-protocol(7). */
#define SILENCE_MS 4000

static void
listener_cb(enum holdfast_event event,
            const char *queue,
            const struct holdfast_error *reason,
            void *context)
{
    struct library *l = context;
    (void)queue;
    switch (event) {
    case HOLDFAST_CONNECTED:
        if (atomic_exchange(&l->is_broken, false))
            ctl_note(l->o, "reconnected");
        break;
    case HOLDFAST_DISCONNECTED:
        if (reason->code == HOLDFAST_TOO_LARGE || atomic_exchange(&l->is_broken, true))
            break;
        if (l->is_service)
            ctl_note(l->o, "connection lost: %s; reconnecting", reason->reason);
        else
            ctl_note_outage(l->o, reason->reason);
        break;
    case HOLDFAST_SESSION_LOST:
        ctl_note(l->o, "%s", reason->reason);
        break;
    }
}

void
library_discard_log_cb(enum holdfast_level level, const char *text, void *context)
{
    (void)level;
    (void)text;
    (void)context;
}

/* Creates the library client. Takes ownership of ws, also on failure. */
static enum ctl_exit
adopt(struct library *l, const struct login_target *t, struct wsclient *ws)
{
    const struct options *o = l->o;
    struct holdfast_options options = {
        .urls = t->target.url,
        .ca = t->target.ca,
        .host = t->target.host,
        .is_copy = o->is_copy,
        .publish_timeout_ms = HOLDFAST_NO_TIMEOUT, /* --reconnect limits an outage. */
        /* For --reconnect 0, pass 1 ms, because libholdfast treats 0 as no timeout. */
        .outage_timeout_ms = o->reconnect_secs != 0 ? (uint32_t)o->reconnect_secs * 1000 : 1,
        .answer_timeout_ms = (uint32_t)o->timeout_secs * 1000,
        .grace_ms = GRACE_MS,
        .close_timeout_ms = CLOSE_MS,
        .heartbeat_ms = SILENCE_MS / 3,
        .log = library_discard_log_cb,
        .listener = listener_cb,
        .context = l,
    };
    struct holdfast_error error;
    if (l->is_service)
        options.outage_timeout_ms = options.grace_ms = options.close_timeout_ms =
            options.heartbeat_ms = 0;
    if (client_create(&options, &t->login, &l->client, &error) != 0) {
        wsclient_free(ws);
        return library_fail(l, &error);
    }
    l->client->has_flags = true;
    l->client->adopted = ws;
    l->client->next_address = t->next_address;
    return CTL_DONE;
}

static enum ctl_exit
dial_and_adopt(struct library *l, const char *role)
{
    struct login_target t = {.role = role, .is_service = l->is_service};
    struct wsclient *ws = NULL;
    enum ctl_exit code = login_dial(l->o, &t, &ws);
    if (code == CTL_DONE)
        code = adopt(l, &t, ws);
    login_target_fini(&t);
    return code;
}

enum ctl_exit
library_open(struct library *l, const struct options *o, const char *role)
{
    *l = (struct library){.o = o};
    return dial_and_adopt(l, role);
}

enum ctl_exit
library_open_service(struct library *l, const struct options *o)
{
    *l = (struct library){.o = o, .is_service = true};
    return dial_and_adopt(l, "subscriber");
}

uint64_t
library_ack_timeout_secs(struct holdfast_consumer *consumer)
{
    client_lock(consumer->connection.client);
    uint64_t secs = consumer->ack_timeout_secs;
    client_unlock(consumer->connection.client);
    return secs;
}

enum ctl_exit
library_fail_outage(struct library *l)
{
    client_lock(l->client);
    enum ctl_exit code = exit_of_connect(l->client->last_status);
    struct holdfast_error last = l->client->last_failure;
    client_unlock(l->client);
    if (interrupt_is_pending())
        return ctl_fail(l->o, code, "interrupted while disconnected: %s", last.reason);
    return ctl_fail_outage(l->o, code, last.reason);
}

enum ctl_exit
library_fail(struct library *l, const struct holdfast_error *error)
{
    switch (error->code) {
    case HOLDFAST_TIMEOUT:
        return l->is_broken ? library_fail_outage(l)
                            : ctl_fail(l->o, CTL_TIMEOUT, "%s", error->reason);
    case HOLDFAST_UNCERTAIN:
        return ctl_fail(l->o, CTL_TIMEOUT, "%s", error->reason);
    case HOLDFAST_CONNECTION:
        return ctl_fail(l->o, CTL_UNREACHABLE, "no reply to the login: %s", error->reason);
    case HOLDFAST_INVALID:
        return ctl_fail(l->o, CTL_USAGE, "%s", error->reason);
    case HOLDFAST_SYSTEM:
        return ctl_fail(l->o, CTL_FAILED, "%s", error->reason);
    default:
        return ctl_fail_code(l->o, (uint16_t)error->code, slice_from_text(error->reason));
    }
}
