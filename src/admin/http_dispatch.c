/* Tracks each request of the admin port or of a control connection as a job until its
 * response is complete.
 *
 *   request --> JOB_WAITING --> JOB_RUNNING --> JOB_DONE --> all sent: freed
 *                    ^                             |
 *                    +----- a watch polls again ---+
 *
 * A job buffers its command's output. The struct admin_request travels between the
 * network thread and the core thread, and carries output back each time. If the client
 * disconnects, the job counts against its access key's limit until the command ends, so
 * disconnecting does not allow a client to start more work.
 *
 * An operator is an access key with the admin permission on *. The jobs of operators
 * are limited and scheduled separately from those of all other keys. Tenants can
 * therefore neither fill the operators' slots nor delay their commands. */
#include "admin/http_dispatch.h"

#include "admin/authz.h"
#include "admin/command.h"
#include "admin/dispatch.h"
#include "admin/json_request.h"
#include "admin/stream.h"
#include "base/mem.h"
#include "replica/key_use.h"
#include "rpc/admin_request.h"

#include <string.h>

/* The maximum chunk of an ADMIN_REQUEST_LINE response. */
#define CHUNK_BYTES (256u << 10)
#define JOB_CLASSES 4 /* See class_of(). */

struct http_dispatcher {
    struct node *node;
    struct mailbox box;
    struct list jobs; /* Ordered oldest first. */
};

enum job_state {
    JOB_WAITING,
    JOB_RUNNING,
    JOB_DONE,
};

struct http_job {
    struct list_node link;
    struct http_dispatcher *http_dispatcher;
    uint64_t conn; /* The connection id, or 0 if the client has disconnected. */
    char key[ACCESS_ID_BYTES + 1];
    bool is_operator;
    enum admin_request_form form;
    enum job_state state;
    /* NULL while the network thread has the request. */
    struct admin_request *admin_request;
    unsigned status;
    struct bytes out;
    size_t sent_bytes; /* The number of bytes of `out` that have been sent. */
    /* The stream whose data is sent after `out`, or NULL. */
    struct control_stream *stream;
    struct grant grant;      /* The grant of the command that produced `stream`. */
    struct command *command; /* Valid in JOB_RUNNING. */
    bool is_revoked;         /* True once enforce() has closed the connection. */
};

static void
job_free(struct http_job *job)
{
    list_remove(&job->link);
    if (job->admin_request != NULL)
        rpc_free(&job->admin_request->rpc);
    control_stream_free(job->stream);
    bytes_fini(&job->out);
    bytes_fini(&job->grant.checks);
    mem_free(job);
}

/* --- Replies --- */

static void
return_request(struct http_dispatcher *d, struct admin_request *q)
{
    if (d->node->net == NULL) { /* The node is stopping. */
        rpc_free(&q->rpc);
        return;
    }
    net_send(d->node->net, &q->rpc);
    net_flush(d->node->net);
}

/* Returns true if more of the job's response will follow. An event stream
 * (ADMIN_REQUEST_WATCH) continues while there is no leader (status 503), but ends on
 * any other error. */
static bool
has_more(const struct http_job *job)
{
    if (job->form == ADMIN_REQUEST_WATCH)
        return job->status == 200 || job->status == 503;
    return job->state != JOB_DONE || job->stream != NULL || job->out.size > 0;
}

static control_chunk_cb chunk_cb;

/* Sends the job's buffered output to the network thread, inside job->admin_request.
 * Does nothing while the network thread still has that request. May free the job. */
static void
send_next(struct http_job *job)
{
    struct admin_request *q = job->admin_request;
    size_t size = job->out.size - job->sent_bytes;
    if (q == NULL || (size == 0 && job->state != JOB_DONE))
        return;
    if (size == 0 && job->stream != NULL) {
        control_stream_next(job->stream, chunk_cb, job);
        return;
    }
    if (job->form == ADMIN_REQUEST_LINE && size > CHUNK_BYTES)
        size = CHUNK_BYTES;
    if (size > 0)
        bytes_put(&q->reply, job->out.data + job->sent_bytes, size);
    job->sent_bytes += size;
    if (job->sent_bytes == job->out.size) {
        bytes_fini(&job->out);
        job->sent_bytes = 0;
    }
    q->status = job->status;
    q->has_more = has_more(job);
    job->admin_request = NULL;
    return_request(job->http_dispatcher, q);
    if (!has_more(job))
        job_free(job);
}

/* Receives the next chunk of a stream. A failed stream ends without the line that marks
 * it as complete, which lets the client detect the failure. */
static void
chunk_cb(void *ctx, enum status st, struct bytes *chunk)
{
    struct http_job *job = ctx;
    job->out = *chunk;
    if (st != ST_AGAIN) {
        control_stream_free(job->stream);
        job->stream = NULL;
    }
    send_next(job);
}

/* Closes the client's connection if the credential or permissions of its long command
 * or download were revoked. The job then ends as it does after any disconnect. Returns
 * false if this call or an earlier one has closed the connection. */
static bool
enforce(struct http_job *job, const struct grant *grant)
{
    struct node *n = job->http_dispatcher->node;
    if (job->is_revoked || job->conn == 0 || n->net == NULL || grant_is_valid(n, grant))
        return !job->is_revoked;
    struct rpc_msg *rpc = mem_alloc(sizeof *rpc);
    *rpc = (struct rpc_msg){.conn = job->conn, .kind = RPC_CLOSE, .end_reason = END_REVOKED};
    net_send(n->net, rpc);
    net_flush(n->net);
    job->is_revoked = true;
    return false;
}

static bool
progress_cb(void *ctx, struct slice json)
{
    struct http_job *job = ctx;
    if (!enforce(job, &job->command->grant))
        return false;
    if (json.size > 0 && job->conn != 0 && job->form == ADMIN_REQUEST_LINE && job->out.size == 0) {
        command_write_progress(json, &job->out);
        send_next(job);
    }
    return job->conn != 0;
}

static unsigned
status_of(const struct command *command)
{
    switch (command->exit) {
    case EXIT_DONE:
        return 200;
    case EXIT_USAGE:
        return 400;
    case EXIT_DENIED:
        return command->code == FAILURE_LOGIN ? 401 : 403;
    case EXIT_NOT_FOUND:
        return 404;
    case EXIT_EXISTS:
    case EXIT_REFUSED:
        if (command->code != 0 && failure_kind(command->code) == FAILURE_KIND_SERVER)
            return 503;
        return failure_is_quota(command->code) ? 429 : 409;
    case EXIT_NO_LEADER:
        return 503;
    case EXIT_FAILED:
        break;
    }
    return 500;
}

static void
done_cb(void *ctx, struct command *command)
{
    struct http_job *job = ctx;
    if (job->conn == 0) {
        job_free(job);
        return;
    }
    job->state = JOB_DONE;
    job->out.is_secret = true;
    if (job->form == ADMIN_REQUEST_LINE) {
        command_write_reply(command, &job->out);
        job->stream = command->stream;
        job->grant = command->grant;
        command->stream = NULL;
        command->grant.checks = (struct bytes){0};
    } else if (job->form == ADMIN_REQUEST_CONTROL) {
        command_find_failure(command);
        job->admin_request->code = (uint16_t)json_request_code(command);
        bytes_put_slice(&job->out, command->exit == EXIT_DONE
                                       ? command_json(command)
                                       : slice_of(command->text.data, command->text.size));
    } else {
        command_find_failure(command);
        job->status = status_of(command);
        bytes_put_slice(&job->out, command_json(command));
    }
    send_next(job);
}

/* --- Scheduling --- */

static bool
is_watch(const struct http_job *job)
{
    return job->form == ADMIN_REQUEST_WATCH;
}

/* A completed command still counts as running while its output is sent, because a
 * backup keeps a file open and a chunk in memory. */
static bool
is_running(const struct http_job *job)
{
    return !is_watch(job) && job->state != JOB_WAITING;
}

/* Returns true if requests of the forms a and b count against the same limit. Event
 * streams, commands of control connections, and ordinary requests have three separate
 * limits, so that the first two cannot cause an operator's requests to be rejected. */
static bool
shares_limit(enum admin_request_form a, enum admin_request_form b)
{
    return (a == ADMIN_REQUEST_WATCH) == (b == ADMIN_REQUEST_WATCH) &&
           (a == ADMIN_REQUEST_CONTROL) == (b == ADMIN_REQUEST_CONTROL);
}

/* Returns true if both the access key's limit and the node's limit allow a job for the
 * request q. */
static bool
has_capacity(const struct http_dispatcher *d,
             const struct admin_request *q,
             bool is_operator,
             unsigned max)
{
    unsigned all = 0;
    unsigned own = 0;
    LIST_FOREACH (node, &d->jobs) {
        const struct http_job *job = CONTAINER_OF(node, struct http_job, link);
        bool is_counted = job->is_operator == is_operator && shares_limit(job->form, q->form);
        all += is_counted;
        own += is_counted && strcmp(job->key, q->login.id) == 0;
    }
    return own < max && all < LIMIT_ADMIN_SHARES * max;
}

/* Returns the job's scheduling class, a number below JOB_CLASSES. The class depends on
 * whether the caller is an operator, and on whether it uses a control connection. Each
 * class has its own limit on running jobs. During an outage, the commands of control
 * connections all wait for a leader, and must not keep an operator from diagnosing the
 * node. */
static unsigned
class_of(const struct http_job *job)
{
    return 2u * (job->form == ADMIN_REQUEST_CONTROL) + !job->is_operator;
}

/* Returns the oldest waiting job of a class that the concurrency limits allow to run, or NULL. */
static struct http_job *
next_to_run(const struct http_dispatcher *d, unsigned job_class)
{
    const char *running[LIMIT_ADMIN_SHARES * LIMIT_ADMIN_RUNNING];
    const unsigned max = sizeof running / sizeof running[0];
    unsigned count = 0;
    LIST_FOREACH (node, &d->jobs) {
        const struct http_job *job = CONTAINER_OF(node, struct http_job, link);
        if (is_running(job) && class_of(job) == job_class && count < max)
            running[count++] = job->key;
    }
    LIST_FOREACH (node, &d->jobs) {
        struct http_job *job = CONTAINER_OF(node, struct http_job, link);
        unsigned own = 0;
        if (job->state != JOB_WAITING || class_of(job) != job_class)
            continue;
        for (unsigned i = 0; i < count; i++)
            own += strcmp(running[i], job->key) == 0;
        if (is_watch(job) || (own < LIMIT_ADMIN_RUNNING && count < max))
            return job;
    }
    return NULL;
}

static void
run(struct http_job *job)
{
    struct node *n = job->http_dispatcher->node;
    const struct admin_request *q = job->admin_request;
    struct slice text = slice_of(q->text.data, q->text.size);
    struct command *command = command_new(n, done_cb, job);
    job->state = JOB_RUNNING;
    job->command = command;
    command->progress_cb = progress_cb;
    command_set_login(command, &q->login);
    if (job->form == ADMIN_REQUEST_CONTROL)
        command->actor.via = VIA_WSS;
    command->actor.address = q->address;
    memcpy(command->actor.person, q->sign_in.person, sizeof command->actor.person);
    command->login->groups = q->sign_in.groups;
    if (job->form == ADMIN_REQUEST_LINE || job->form == ADMIN_REQUEST_MANAGEMENT)
        dispatcher_begin(control_dispatcher(n->control), command, text);
    else if (job->form == ADMIN_REQUEST_CONTROL ? json_request_read(command, text)
                                                : json_request_read_fields(command, q->name, text))
        dispatcher_run(control_dispatcher(n->control), command);
}

/* --- Mailbox --- */

static struct http_job *
find(const struct http_dispatcher *d, uint64_t conn)
{
    LIST_FOREACH (node, &d->jobs)
        if (CONTAINER_OF(node, struct http_job, link)->conn == conn)
            return CONTAINER_OF(node, struct http_job, link);
    return NULL;
}

/* Rejects a request that exceeds the limit of max requests per access key. */
static void
reject(struct http_dispatcher *d, struct admin_request *q, unsigned max)
{
    bool is_json = q->form != ADMIN_REQUEST_CONTROL;
    q->status = 429;
    q->code = FAILURE_LOGINS;
    bytes_put_text(&q->reply, is_json ? "{\"error\":\"" : "");
    bytes_printf(&q->reply, "too many %s at once: a node accepts %u per access key and %u in total",
                 q->form == ADMIN_REQUEST_WATCH ? "streams" : "requests", max,
                 LIMIT_ADMIN_SHARES * max);
    if (is_json)
        bytes_printf(&q->reply, "\",\"exit\":%d}", EXIT_REFUSED);
    return_request(d, q);
}

static void
begin(struct http_dispatcher *d, struct admin_request *q)
{
    unsigned max = q->form == ADMIN_REQUEST_WATCH ? LIMIT_ADMIN_WATCHES : LIMIT_ADMIN_REQUESTS;
    const struct access_key *key =
        access_key_find(d->node->keyring.keys, slice_from_text(q->login.id));
    bool is_operator = key != NULL && key->quotas.is_exempt;
    /* The connection counts only as a use of the person's key. */
    const struct access_key *proxy =
        access_key_find(d->node->keyring.keys, slice_from_text(q->sign_in.proxy.id));
    if (proxy != NULL)
        key_use_note(d->node->replica, proxy->number);
    if (!has_capacity(d, q, is_operator, max)) {
        reject(d, q, max);
        return;
    }
    struct http_job *job = mem_alloc(sizeof *job);
    *job = (struct http_job){.http_dispatcher = d,
                             .conn = q->rpc.conn,
                             .is_operator = is_operator,
                             .form = q->form,
                             .admin_request = q,
                             .status = 200};
    memcpy(job->key, q->login.id, sizeof job->key);
    list_push_back(&d->jobs, &job->link);
}

static void
handle_rpc(struct http_dispatcher *d, struct rpc_msg *rpc)
{
    struct http_job *job = find(d, rpc->conn);
    if (rpc->kind == RPC_CLOSED) {
        rpc_free(rpc);
        if (job != NULL && job->state == JOB_RUNNING)
            job->conn = 0;
        else if (job != NULL)
            job_free(job);
    } else if (job == NULL) {
        begin(d, CONTAINER_OF(rpc, struct admin_request, rpc));
    } else if (is_watch(job)) {
        job->admin_request = CONTAINER_OF(rpc, struct admin_request, rpc);
        job->state = JOB_WAITING;
        list_remove(&job->link);
        list_push_back(&d->jobs, &job->link);
    } else {
        job->admin_request = CONTAINER_OF(rpc, struct admin_request, rpc);
        send_next(job);
    }
}

bool
http_dispatcher_tick(struct http_dispatcher *d)
{
    for (struct mail *mail = mailbox_take(&d->box); mail != NULL;) {
        struct rpc_msg *rpc = CONTAINER_OF(mail, struct rpc_msg, mail);
        mail = mail->next;
        handle_rpc(d, rpc);
    }
    LIST_FOREACH (node, &d->jobs) {
        struct http_job *download = CONTAINER_OF(node, struct http_job, link);
        if (download->stream != NULL)
            (void)enforce(download, &download->grant);
    }
    bool has_started = false;
    for (unsigned job_class = 0; job_class < JOB_CLASSES; job_class++) {
        struct http_job *job = next_to_run(d, job_class);
        has_started = has_started || job != NULL;
        if (job != NULL)
            run(job);
    }
    return has_started;
}

void
http_dispatcher_post(void *http_dispatcher, struct mail_list *rpcs)
{
    struct http_dispatcher *d = http_dispatcher;
    if (mailbox_put(&d->box, rpcs))
        (void)uv_async_send(&d->node->wakeup);
}

struct http_dispatcher *
http_dispatcher_new(struct node *n)
{
    struct http_dispatcher *d = mem_calloc(1, sizeof *d);
    d->node = n;
    mailbox_init(&d->box);
    list_init(&d->jobs);
    return d;
}

void
http_dispatcher_free(struct http_dispatcher *d)
{
    if (d == NULL)
        return;
    rpc_list_free(&(struct mail_list){.first = mailbox_take(&d->box)});
    LIST_FOREACH_SAFE (node, &d->jobs) {
        job_free(CONTAINER_OF(node, struct http_job, link));
    }
    mem_free(d);
}
