/* Implements the login commands, which manage the publisher, subscriber and admin
 * credentials of each queue.
 *
 * After a rotation, the old password becomes
 * invalid when the record is applied, or later with --keep. Authenticated connections
 * stay open, so a rotation causes no outage. If a password has leaked, --close also
 * ends those connections and their sessions and tasks. */
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/table.h"
#include "admin/page.h"
#include "auth/auth.h"
#include "base/json/json.h"
#include "base/mem.h"
#include "broker/operator/operate.h"
#include "queue/tenant/access.h"

#include <stdio.h>
#include <string.h>

struct rotation {
    struct command *command;
    enum login_role role;
    bool is_close;
    uint32_t keep_secs;
    struct record_login_set set;
    char queue[STORED_NAME_BYTES + 1];
    char username[LIMIT_USERNAME_BYTES + 1];
    char password[AUTH_PASSWORD_BYTES];
};

static void
list_of_queue(struct page *p, const struct name_entry *e)
{
    struct command *command = p->command;
    const struct queue *q = e->queue;
    struct json_writer *w = &p->w;
    for (int i = 0; i < ROLE_COUNT; i++) {
        if (!page_add(p, (uint64_t)i + 1))
            continue;
        const struct login_secret login = queue_login(q, (enum login_role)i);
        uint64_t connected = broker_logged_in(q, (enum login_role)i);
        struct slice name = slice_of(login.username, login.username_size);
        json_object_begin(w, NULL);
        json_put_string(w, "queue", q->name);
        json_put_string(w, "role", command_role_name((enum login_role)i));
        json_put_text(w, "username", name);
        json_put_u64(w, "connections", connected);
        const struct stored_access *issuer = access_find_number(q->state, login.issuer);
        if (login.issuer != KEY_NONE)
            json_put_text(w, "issuer",
                          issuer != NULL ? issuer->fields.id : slice_from_text("(deleted)"));
        json_object_end(w);
        bytes_printf(&command->text, "%s%-24s %-10s  %.*s  connections %llu",
                     command->text.size > 0 ? "\n" : "", q->name,
                     command_role_name((enum login_role)i), (int)name.size, (const char *)name.data,
                     (unsigned long long)connected);
    }
}

void
handle_login_list(struct command *command)
{
    page_reply_for_queues(&(struct page){.command = command, .rows_cb = list_of_queue}, "logins");
}

static void
describe(const struct rotation *r, uint32_t closed)
{
    struct command *command = r->command;
    struct json_writer w = command_begin_json(command);
    json_put_string(&w, "queue", r->queue);
    json_put_string(&w, "role", command_role_name(r->role));
    json_put_string(&w, "username", r->username);
    json_put_string(&w, "password", r->password);
    json_put_u64(&w, "closed", closed);
    json_put_u64(&w, "keep_secs", r->keep_secs);
    json_object_end(&w);
    char old[64] = "is no longer valid";
    if (r->keep_secs > 0)
        (void)snprintf(old, sizeof old, "remains valid for %u s", r->keep_secs);
    bytes_printf(&command->text,
                 "queue %s, %s: the old password %s, connections closed: %u\n"
                 "This login is shown once, and cannot be shown again:\n"
                 "  %s  username %s  password %s",
                 r->queue, command_role_name(r->role), old, closed, command_role_name(r->role),
                 r->username, r->password);
}

static void
rotate(struct rotation *r)
{
    struct command *command = r->command;
    struct node *n = command->node;
    uint64_t batch = 0;
    enum status st = auth_make_login(slice_from_text(r->username), r->password, &r->set.login);
    r->set.login.issuer = caller_issuer(command);
    if (st == ST_OK && r->keep_secs > 0)
        r->set.keep_until_ms =
            broker_cluster_time_ms(replica_broker(n->replica)) + r->keep_secs * 1000ull;
    uint32_t closed = 0;
    if (st == ST_OK)
        st = broker_set_login(replica_broker(n->replica), slice_from_text(r->queue), &r->set,
                              &batch, r->is_close ? &closed : NULL);
    if (st == ST_OK) {
        describe(r, closed);
        command_wait_batch(command, batch);
    } else {
        command_fail_status(command, st, "the queue no longer exists");
    }
}

void
handle_login_rotate(struct command *command)
{
    const struct options *o = &command->options;
    int role = 0;
    if (o->is_close && o->keep_secs > 0) {
        command_fail(command, EXIT_USAGE, "--close and --keep cannot be combined");
        return;
    }
    while (role + 1 < ROLE_COUNT &&
           strcmp(command->args[0], command_role_name((enum login_role)role)) != 0)
        role++;
    const struct queue *q = command_find_queue(command);
    if (q == NULL)
        return;
    if (!caller_may_get_passwords(command)) {
        command_refuse(
            command, FAILURE_DENIED,
            "a person or an access key that expires cannot generate a password, "
            "which would outlast their access: use a key without an expiry or with admin on *");
        return;
    }
    struct rotation *r = mem_calloc(1, sizeof *r);
    const struct login_secret old = queue_login(q, (enum login_role)role);
    r->command = command;
    r->role = r->set.role = (enum login_role)role;
    r->is_close = o->is_close;
    r->keep_secs = login_is_revoked(q, &old) ? 0 : (uint32_t)o->keep_secs;
    (void)snprintf(r->queue, sizeof r->queue, "%s", q->name);
    if (old.username_size > 0)
        memcpy(r->username, old.username, old.username_size);
    else /* A queue created through SQS or SMQ has no credentials yet. */
        command_login_name(q->name, r->role, r->username);
    rotate(r);
    mem_free_secret(r);
}
