/* Node: the core thread's loop: one turn a round of the libuv loop (its opening and
 * closing are in server.c).
 *
 * In the poll phase frames of peers and completions of the disk go straight into the
 * log; all else happens once a round, before the loop polls again (prepare): time, mail
 * of the network threads, verified passwords, then the decisions become entries, then
 * what may leave leaves. So everything that arrived together shares one entry, one
 * write, one frame per peer and one wake-up per network thread. */
#include "server/server.h"

#include "admin/http_dispatch.h"
#include "admin/json_request.h"
#include "admin/socket.h"
#include "base/version.h"
#include "node/certificates.h"
#include "node/http_endpoints.h"
#include "node/members.h"
#include "node/parts.h"
#include "node/queue_cache.h"

#include <signal.h>
#include <string.h>

static void
handle_mail(struct node *n)
{
    for (;;) { /* bound: back-pressure of the network threads */
        if (n->mail == NULL)
            n->mail = mailbox_take(&n->box);
        if (n->mail == NULL || !replica_takes_requests(n->replica))
            return;
        struct mail *mail = n->mail;
        n->mail = mail->next;
        mail->next = NULL;
        replica_handle(n->replica, (struct parcel *)(void *)mail);
    }
}

static void
handle_passwords(struct node *n, uint64_t now_ms)
{
    struct broker *b = replica_broker(n->replica);
    struct verify v;
    struct auth_result result;
    if (replica_is_handing_over(n->replica))
        return;
    while (auth_take(n->auth, now_ms, &result))
        if (result.outcome == AUTH_BUSY)
            broker_not_verified(b, result.conn);
        else
            broker_verified(b, result.conn, result.outcome == AUTH_GOOD);
    while (broker_take_verify(b, &v))
        if (auth_check(n->auth, &v, now_ms) == AUTH_GOOD)
            broker_verified(b, v.conn, true);
}

/* Tells the network threads whether new connections start or wait for a leader. */
static void
update_serving(struct node *n)
{
    n->accepts_clients = !n->is_removed && replica_accepts_clients(n->replica);
    net_set_serving(n->net, n->accepts_clients);
}

/* Sends the reply to a WebSocket client's admin command, and takes ownership of it. A
 * command that runs on a worker thread can end after node_close() has freed the replica. */
static void
send_answer_cb(struct node *n, struct parcel *parcel)
{
    if (n->replica == NULL)
        parcel_free(parcel);
    else
        replica_answer(n->replica, parcel);
}

/* True: a command has run, whose decisions wait for the next turn. */
static bool
send_parcels(struct node *n)
{
    bool has_run = false;
    struct mail_chain chain = {0};
    replica_take_parcels(n->replica, node_now_ms(), &chain);
    struct mail *mail = chain.first;
    while (mail != NULL) { /* bound: what the turn made */
        struct mail *next = mail->next;
        struct parcel *parcel = (struct parcel *)(void *)mail;
        if ((parcel->conn & CONTROL_CONN) != 0)
            control_take_parcel(n->control, parcel);
        else if (remote_take(n, parcel, send_answer_cb))
            has_run = true;
        else
            net_send(n->net, parcel);
        mail = next;
    }
    net_flush(n->net);
    cluster_flush(n->cluster);
    return has_run;
}

static void
arm_timer(struct node *n, bool has_work)
{
    uint64_t now = node_now_ms();
    uint64_t at = replica_deadline(n->replica);
    if (auth_deadline(n->auth) < at && !replica_is_handing_over(n->replica))
        at = auth_deadline(n->auth);
    uint64_t delay = at > now ? at - now : 0;
    if (has_work || (n->mail != NULL && replica_takes_requests(n->replica)))
        delay = 0;
    if (n->stop_until_ms != 0 && delay > 10)
        delay = 10;
    if (delay > 1000)
        delay = 1000;
    if (notify_deadline(&n->notify) < now + delay)
        delay =
            notify_deadline(&n->notify) > now ? notify_deadline(&n->notify) - now : 0;
    uv_update_time(&n->loop);
    (void)uv_timer_start(&n->timer, n->timer.timer_cb, delay, 0);
}

static void
watch(struct node *n)
{
    struct rlog_status log;
    rlog_get_status(replica_rlog(n->replica), &log);
    watch_turn(&n->watch, &log, uv_hrtime());
}

/* Keys may be old from the loss of a leader until all is applied that the next one has
 * committed. */
static void
sync_keys(struct node *n)
{
    bool may_be_old = n->known_leader == 0;
    if (!may_be_old && n->keyring.keys->may_be_old) {
        struct rlog_status log;
        rlog_get_status(replica_rlog(n->replica), &log);
        may_be_old = log.applied_index < log.commit_index;
    }
    keyring_sync(&n->keyring, replica_state(n->replica), may_be_old);
}

static void
turn_cb(uv_prepare_t *prepare)
{
    struct node *n = prepare->data;
    if (n->is_failed)
        return;
    uint64_t wall_ms = node_wall_ms(); /* first, as replica_tick() requires */
    uint64_t now = node_now_ms();
    replica_tick(n->replica, now, wall_ms);
    handle_passwords(n, now);
    handle_mail(n);
    handle_passwords(n, now); /* logins that came with the mail */
    replica_end_turn(n->replica, now);
    if (n->is_failed)
        return;
    watch(n);
    node_tell_new_logins(n);
    node_watch_members(n, now);
    directory_sync(n);
    sync_keys(n);
    directory_count_traffic(n, now);
    update_serving(n);
    node_watch_disk(n);
    node_watch_memory(n, now);
    bool has_work = send_parcels(n);
    control_turn(n->control, now);
    has_work = desk_turn(n->desk) || has_work;
    certificates_turn(n, now);
    pages_turn(n->pages, now);
    node_watch_start(n, now);
    node_go_on_stopping(n, now);
    arm_timer(n, has_work);
}

static void
timer_cb(uv_timer_t *timer)
{
    (void)timer; /* the turn does the work */
}

static void
reload(struct node *n)
{
    notify_reloading(&n->notify);
    certificates_reload(n);
    notify_ready(&n->notify);
}

void
node_signal_cb(uv_signal_t *handle, int number)
{
    struct node *n = handle->data;
    if (number == SIGHUP)
        reload(n);
    else
        node_stop(n);
}

int
node_run(struct node *n)
{
    log_event(LOG_INFO, "node.started", "version=%s data_dir=%s cluster=%s",
              log_quote(version_text()), log_quote(n->config->data_dir),
              log_quote(n->config->cluster_listen));
    notify_ready(&n->notify);
    (void)uv_prepare_start(&n->prepare, turn_cb);
    (void)uv_timer_start(&n->timer, timer_cb, 0, 0);
    (void)uv_run(&n->loop, UV_RUN_DEFAULT);
    log_event(LOG_INFO, "node.stopped", "clean=%s", n->is_failed ? "no" : "yes");
    return n->is_failed ? 1 : 0;
}
