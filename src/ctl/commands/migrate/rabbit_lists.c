/* A row is parsed without its nested values, which are examined only on request. */
#include "ctl/commands/migrate/rabbit_lists.h"

#include "base/minmax.h"
#include "base/text/pattern.h"
#include "ctl/cli/answer.h"

#include <string.h>

#define QUEUES                                                                                     \
    "/api/queues/%s?enable_queue_totals=true&columns=name,type,exclusive,auto_delete,arguments,"   \
    "policy,effective_policy_definition,messages,messages_unacknowledged,message_bytes_ready"
#define DEFINITION    "effective_policy_definition"
#define VALUES_MAX    (1u << 20)
#define PATTERN_BYTES 4096

static enum ctl_exit
get(const struct options *o, const struct foreign_broker *b, const char *path, struct bytes *body)
{
    const char *gap = strstr(path, "%s");
    if (gap == NULL)
        return foreign_broker_get(o, b, path, body);
    struct bytes target = {};
    bytes_put(&target, path, (size_t)(gap - path));
    foreign_broker_put_escaped(&target, b->vhost);
    bytes_printf(&target, "%s%c", gap + 2, 0);
    const enum ctl_exit code = foreign_broker_get(o, b, (const char *)target.data, body);
    bytes_fini(&target);
    return code;
}

static enum ctl_exit
fail_malformed(const struct options *o, const struct foreign_broker *b)
{
    return ctl_fail(o, CTL_FAILED,
                    "the reply of %s is not from RabbitMQ's management API: check --management",
                    b->management);
}

static enum ctl_exit
get_list(const struct options *o,
         const struct foreign_broker *b,
         const char *path,
         struct bytes *list)
{
    struct json_object none = {};
    enum ctl_exit code = get(o, b, path, list);
    const struct slice text = slice_of(list->data, list->size);
    if (code == CTL_DONE &&
        !(slice_begins_with(text, "[") && json_parse(&none, text) == JSON_IS_OTHER))
        code = fail_malformed(o, b);
    json_object_fini(&none);
    return code;
}

enum ctl_exit
rabbit_tree_read(const struct options *o,
                 const struct foreign_broker *b,
                 const char *path,
                 struct json_node *ret_tree)
{
    struct bytes body = {};
    struct json_tree_error error;
    enum ctl_exit code = get(o, b, path, &body);
    if (code == CTL_DONE &&
        json_tree_parse(slice_of(body.data, body.size), VALUES_MAX, ret_tree, &error) != ST_OK)
        code = fail_malformed(o, b);
    bytes_fini(&body);
    return code;
}

enum ctl_exit
rabbit_list_read(const struct options *o,
                 const struct foreign_broker *b,
                 const char *path,
                 rabbit_row_cb *row_cb,
                 void *ctx)
{
    struct bytes list = {};
    struct json_object row = {};
    struct slice element;
    enum ctl_exit code = get_list(o, b, path, &list);
    struct slice rest = slice_of(list.data, list.size);
    while (code == CTL_DONE && reply_next(&rest, &element)) {
        char name[FOREIGN_TEXT_BYTES] = "";
        if (!reply_parse(element, &row) || !reply_copy_text(&row, "name", name, sizeof name))
            code = ctl_fail(o, CTL_FAILED, "cannot parse a row from %s", b->management);
        else if (name[0] != '\0')
            row_cb(ctx, name, &row);
    }
    json_object_fini(&row);
    bytes_fini(&list);
    return code;
}

/* --- Queues and their policies --- */

enum policy_list { OF_USERS, OF_OPERATORS, POLICY_LISTS };

static const char *const policy_paths[] = {[OF_USERS] = "/api/policies/%s",
                                           [OF_OPERATORS] = "/api/operator-policies/%s"};

struct policy {
    struct slice name;
    struct pattern *pattern; /* NULL if it cannot be compiled. */
    struct slice apply_to;
    struct slice definition;
    int64_t priority;
};

struct queue_reader {
    const struct options *o;
    const struct foreign_broker *broker;
    rabbit_row_cb *row_cb;
    void *ctx;
    enum ctl_exit code;
    struct bytes lists[POLICY_LISTS];    /* Empty until a row needs them. */
    struct bytes policies[POLICY_LISTS]; /* Arrays of struct policy, which borrow from `lists`. */
};

static enum ctl_exit
read_policies(struct queue_reader *r, enum policy_list kind)
{
    struct json_object row = {};
    struct slice element;
    const enum ctl_exit code = get_list(r->o, r->broker, policy_paths[kind], &r->lists[kind]);
    struct slice rest = slice_of(r->lists[kind].data, r->lists[kind].size);
    while (code == CTL_DONE && reply_next(&rest, &element)) {
        char text[PATTERN_BYTES] = "";
        if (!reply_parse(element, &row) || json_find(&row, "definition") == NULL)
            continue;
        const struct json_member *priority = json_find(&row, "priority");
        struct policy p = {.name = reply_text(&row, "name"),
                           .apply_to = reply_text(&row, "apply-to"),
                           .definition = json_find(&row, "definition")->value};
        if (kind == OF_OPERATORS && reply_copy_text(&row, "pattern", text, sizeof text))
            p.pattern = pattern_new(text);
        if (priority == NULL || json_integer(priority->value, &p.priority) != ST_OK)
            p.priority = 0;
        bytes_put(&r->policies[kind], &p, sizeof p);
    }
    json_object_fini(&row);
    return code;
}

/* Evaluates an operator policy. RabbitMQ passes over a policy with a key that the queue's type lacks. */
static enum pattern_result
match(const struct policy *p, const char *name, struct slice type)
{
    const bool is_of_type = /* For example, "classic_queues" begins with the type "classic". */
        slice_equal(slice_of(p->apply_to.data, min_u64(p->apply_to.size, type.size)), type);
    if (!is_of_type && !slice_equal_text(p->apply_to, "all") &&
        !slice_equal_text(p->apply_to, "queues"))
        return PATTERN_DIFFERS;
    if (p->pattern == NULL)
        return PATTERN_UNKNOWN;
    const enum pattern_result result = pattern_search(p->pattern, slice_from_text(name), NULL);
    for (const char *const *key = (const char *const[]){"delivery-limit", "max-in-memory",
                                                        "queue-version", "target-group-size", NULL};
         result == PATTERN_MATCHES && *key != NULL; key++)
        if (slice_contains(p->definition, slice_from_text(*key)))
            return PATTERN_UNKNOWN;
    return result;
}

/* Repeats the row with the definition of each policy that may apply. A row names only the policy of a
 * user. Among the operator policies, the matching one with the highest priority applies. */
static void
repeat_row(const struct queue_reader *r,
           enum policy_list kind,
           const char *name,
           const struct json_object *row)
{
    const struct policy *all = (const void *)r->policies[kind].data;
    const size_t count = r->policies[kind].size / sizeof *all;
    const struct slice type = reply_text(row, "type");
    int64_t highest = INT64_MIN;
    for (size_t i = 0; i < count; i++)
        if (all[i].priority > highest && match(&all[i], name, type) == PATTERN_MATCHES)
            highest = all[i].priority;
    for (size_t i = 0; i < count && row->count < JSON_MEMBERS_MAX; i++) {
        if (kind == OF_USERS
                ? !slice_equal(all[i].name, reply_text(row, "policy"))
                : all[i].priority < highest || match(&all[i], name, type) == PATTERN_DIFFERS)
            continue;
        struct json_object copy = *row;
        copy.members[copy.count++] =
            (struct json_member){slice_from_text(DEFINITION), all[i].definition, JSON_OBJECT};
        r->row_cb(r->ctx, name, &copy);
    }
}

/* The row of a classic queue has the definitions of its policies only together with its statistics,
 * which come late and can be turned off. */
static void
current_row_cb(void *ctx, const char *name, const struct json_object *row)
{
    struct queue_reader *r = ctx;
    r->row_cb(r->ctx, name, row);
    for (enum policy_list kind = 0; kind < POLICY_LISTS && json_find(row, DEFINITION) == NULL;
         kind++) {
        if (r->code == CTL_DONE && r->lists[kind].size == 0)
            r->code = read_policies(r, kind);
        repeat_row(r, kind, name, row);
    }
}

enum ctl_exit
rabbit_queues_read(const struct options *o,
                   const struct foreign_broker *b,
                   rabbit_row_cb *row_cb,
                   void *ctx)
{
    struct queue_reader r = {.o = o, .broker = b, .row_cb = row_cb, .ctx = ctx};
    enum ctl_exit code = rabbit_list_read(o, b, QUEUES, row_cb, ctx);
    if (code == CTL_DONE)
        code = rabbit_list_read(o, b, QUEUES "&disable_stats=true", current_row_cb, &r);
    for (enum policy_list kind = 0; kind < POLICY_LISTS; kind++) {
        struct policy *all = (void *)r.policies[kind].data;
        for (size_t i = 0; i < r.policies[kind].size / sizeof *all; i++)
            pattern_free(all[i].pattern);
        bytes_fini(&r.policies[kind]);
        bytes_fini(&r.lists[kind]);
    }
    return code ?: r.code;
}

bool
rabbit_policies_are_unchanged(const struct options *o,
                              const struct foreign_broker *b,
                              struct bytes *known)
{
    struct bytes current = {}, list = {};
    bool is_read = true;
    for (enum policy_list kind = 0; is_read && kind < POLICY_LISTS; kind++) {
        is_read = get_list(o, b, policy_paths[kind], &list) == CTL_DONE;
        bytes_put(&current, list.data, list.size);
    }
    const bool is_unchanged = is_read && slice_equal(slice_of(current.data, current.size),
                                                     slice_of(known->data, known->size));
    bytes_fini(&list);
    bytes_fini(known);
    *known = current;
    return is_unchanged;
}

struct slice
rabbit_row_find(const struct json_object *row, const char *member, const char *key)
{
    const struct json_member *outer = json_find(row, member);
    struct json_object object = {};
    const struct json_member *inner =
        outer != NULL && reply_parse(outer->value, &object) ? json_find(&object, key) : NULL;
    const struct slice value = inner != NULL ? inner->value : (struct slice){};
    json_object_fini(&object);
    return value;
}

static void
find_setting(const struct json_object *row, const char *key, struct slice ret_values[2])
{
    char argument[64];
    (void)snprintf(argument, sizeof argument, "x-%s", key);
    ret_values[0] = rabbit_row_find(row, "arguments", argument);
    ret_values[1] = rabbit_row_find(row, DEFINITION, key);
}

bool
rabbit_row_has_setting(const struct json_object *row, const char *key)
{
    struct slice values[2];
    find_setting(row, key, values);
    return values[0].data != NULL || values[1].data != NULL;
}

uint64_t
rabbit_row_limit(const struct json_object *row, const char *key)
{
    struct slice values[2];
    uint64_t limit = UINT64_MAX;
    int64_t number;
    find_setting(row, key, values);
    for (size_t i = 0; i < 2; i++)
        if (values[i].size > 0 && json_integer(values[i], &number) == ST_OK && number >= 0)
            limit = min_u64(limit, (uint64_t)number);
    return limit;
}
