/* Only an administrator may read permissions, and their list lacks the users of a plugin such as LDAP's.
 * Without a complete list, only the messages that keep their exchange move, unless --force is given. */
#include "ctl/commands/migrate/rabbit_retries.h"

#include "base/mem.h"
#include "base/now.h"
#include "base/text/pattern.h"
#include "ctl/commands/migrate/rabbit_lists.h"
#include "encoding/amqp091_block.h"

#include <string.h>

#define READ_EVERY_MS 10000
#define STARTING_MS   20000 /* How long a node that has started may lack its statistics. */
#define LOGIN_PLUGINS "rabbitmq_auth_backend_"

struct user {
    const char *name;
    struct pattern *read; /* A pattern is NULL if it cannot be compiled. */
    struct pattern *write;
};

struct rabbit_retries {
    const struct options *o;
    const struct foreign_broker *broker;
    uint64_t read_ms;
    uint64_t blank_ms;            /* Since when the nodes have shown no plugins, or 0. */
    const char *doubt;            /* The reason why `permissions` may be incomplete, or NULL. */
    struct json_node permissions; /* Has a child for each element of `users`. */
    struct user *users;
    /* The last choice, which the next message probably shares: */
    char queue[FOREIGN_TEXT_BYTES];
    char exchange[FOREIGN_TEXT_BYTES];
    bool may_be_default;
    bool is_default;
};

struct rabbit_retries *
rabbit_retries_new(const struct options *o, const struct foreign_broker *b)
{
    return mem_copy(&(struct rabbit_retries){.o = o, .broker = b}, sizeof(struct rabbit_retries));
}

static void
forget(struct rabbit_retries *r)
{
    for (uint32_t i = 0; r->users != NULL && i < r->permissions.count; i++) {
        pattern_free(r->users[i].read);
        pattern_free(r->users[i].write);
    }
    mem_free(r->users);
    json_tree_fini(&r->permissions);
    *r = (struct rabbit_retries){.o = r->o, .broker = r->broker, .blank_ms = r->blank_ms};
}

void
rabbit_retries_free(struct rabbit_retries *r)
{
    forget(r);
    mem_free(r);
}

static struct pattern *
pattern_of(const struct json_node *row, const char *permission)
{
    const char *text = json_tree_get(row, permission)->text;
    return pattern_new(text[0] != '\0' ? text : "^$");
}

/* Sets r->doubt unless the nodes show that only RabbitMQ's own users can log in. */
static enum ctl_exit
examine_plugins(struct rabbit_retries *r)
{
    struct json_node nodes = {};
    bool has_list = false;
    const enum ctl_exit code =
        rabbit_tree_read(r->o, r->broker, "/api/nodes?columns=enabled_plugins", &nodes);
    for (uint32_t i = 0; i < nodes.count; i++) {
        const struct json_node *plugins = json_tree_get(&nodes.children[i], "enabled_plugins");
        has_list |= plugins->count > 0;
        for (uint32_t k = 0; k < plugins->count; k++)
            if (slice_begins_with(slice_from_text(plugins->children[k].text), LOGIN_PLUGINS))
                r->doubt = "RabbitMQ does not list the users of its plugin for OAuth, LDAP or HTTP";
    }
    json_tree_fini(&nodes);
    r->blank_ms = code == CTL_DONE && !has_list ? r->blank_ms ?: now_monotonic_ms() : 0;
    if (r->blank_ms != 0 && now_monotonic_ms() < r->blank_ms + STARTING_MS)
        return ctl_fail(r->o, CTL_UNREACHABLE, "it does not show its plugins yet");
    if (!has_list)
        r->doubt = "RabbitMQ does not show whether it has users from OAuth or LDAP";
    return code == CTL_UNREACHABLE ? code : CTL_DONE;
}

/* Another cluster of Holdfast has no such list. */
static enum ctl_exit
read_if_due(struct rabbit_retries *r)
{
    if (r->read_ms != 0 && now_monotonic_ms() < r->read_ms + READ_EVERY_MS)
        return CTL_DONE;
    forget(r);
    enum ctl_exit code =
        rabbit_tree_read(r->o, r->broker, "/api/vhosts/%s/permissions", &r->permissions);
    if (code == CTL_DONE && !r->o->is_forced)
        code = examine_plugins(r);
    if (code != CTL_DONE && code != CTL_DENIED && code != CTL_NOT_FOUND)
        return code;
    if (code == CTL_DENIED)
        r->doubt = "only a user with the tag administrator sees their permissions";
    r->read_ms = now_monotonic_ms();
    r->users = mem_calloc(r->permissions.count + 1, sizeof *r->users);
    for (uint32_t i = 0; i < r->permissions.count; i++) {
        const struct json_node *row = &r->permissions.children[i];
        r->users[i] = (struct user){json_tree_get(row, "user")->text, pattern_of(row, "read"),
                                    pattern_of(row, "write")};
    }
    return CTL_DONE;
}

static enum pattern_result
search(const struct pattern *p, const char *name)
{
    const struct slice resource = slice_from_text(name[0] != '\0' ? name : "amq.default");
    return p != NULL ? pattern_search(p, resource, NULL) : PATTERN_UNKNOWN;
}

/* Returns a user who could retry through r->exchange but not through `chosen`, or NULL. */
static const char *
find_hindered(const struct rabbit_retries *r, const char *queue, const char *chosen)
{
    for (const struct user *u = r->users; u < r->users + r->permissions.count; u++)
        if (search(u->write, chosen) != PATTERN_MATCHES &&
            search(u->write, r->exchange) != PATTERN_DIFFERS &&
            search(u->read, queue) != PATTERN_DIFFERS)
            return u->name;
    return NULL;
}

/* Returns true if the default exchange would route the message to the queue, and to no other one. */
static bool
is_addressed_to(const struct moved_message *m, const char *queue)
{
    struct amqp091_properties p;
    struct amqp091_field header;
    const struct slice *headers = &p.values[AMQP091_PROPERTY_HEADERS];
    return slice_equal_text(m->routing_key, queue) && amqp091_properties_read(m->properties, &p) &&
           !amqp091_table_find(*headers, slice_from_text("CC"), &header) &&
           !amqp091_table_find(*headers, slice_from_text("BCC"), &header);
}

/* Sets r->is_default for r->exchange and r->may_be_default. */
static enum ctl_exit
decide(struct rabbit_retries *r, const char *queue, const char *fanout)
{
    r->is_default = r->may_be_default && find_hindered(r, queue, "") == NULL;
    const char *user = r->is_default ? NULL : find_hindered(r, queue, fanout);
    if (user != NULL)
        return ctl_fail(r->o, CTL_DENIED,
                        "RabbitMQ's user '%s' could not retry the messages of the queue '%s': give "
                        "it write permission on the exchange '%s'",
                        user, queue, fanout);
    if (r->doubt != NULL && !r->o->is_forced)
        return ctl_fail(r->o, CTL_DENIED,
                        "cannot check that the workers may retry the messages of the queue '%s', "
                        "because %s: if they may write to the exchange '%s', add --force",
                        queue, r->doubt, r->is_default ? "amq.default" : fanout);
    return CTL_DONE;
}

enum ctl_exit
rabbit_retries_choose(struct rabbit_retries *r,
                      const char *queue,
                      const char *fanout,
                      const struct moved_message *m,
                      bool *ret_is_default)
{
    const bool may_be_default = is_addressed_to(m, queue);
    *ret_is_default = may_be_default && m->exchange.size == 0;
    if (*ret_is_default)
        return CTL_DONE;
    enum ctl_exit code = read_if_due(r);
    if (code == CTL_DONE && (strcmp(r->queue, queue) != 0 || r->may_be_default != may_be_default ||
                             !slice_equal_text(m->exchange, r->exchange))) {
        (void)snprintf(r->exchange, sizeof r->exchange, "%.*s", (int)m->exchange.size,
                       m->exchange.size > 0 ? (const char *)m->exchange.data : "");
        r->may_be_default = may_be_default;
        code = decide(r, queue, fanout);
        (void)snprintf(r->queue, sizeof r->queue, "%s", code == CTL_DONE ? queue : "");
    }
    *ret_is_default = r->is_default;
    return code;
}
