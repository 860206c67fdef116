/* A row is parsed without its nested values, which are examined only on request. */
#include "ctl/commands/migrate/rabbit_lists.h"

#include "base/minmax.h"
#include "ctl/cli/answer.h"

#include <string.h>

#define QUEUES                                                                                     \
    "/api/queues/%s?enable_queue_totals=true&columns=name,type,exclusive,auto_delete,arguments,"   \
    "policy,effective_policy_definition,messages,messages_unacknowledged,message_bytes_ready"
#define POLICIES   "/api/policies/%s"
#define DEFINITION "effective_policy_definition"

static enum ctl_exit
get(const struct options *o, const struct foreign_broker *b, const char *path, struct bytes *list)
{
    const char *gap = strstr(path, "%s");
    struct bytes target = {};
    struct json_object none = {};
    bytes_put(&target, path, (size_t)(gap - path));
    foreign_broker_put_escaped(&target, b->vhost);
    bytes_printf(&target, "%s%c", gap + 2, 0);
    enum ctl_exit code = foreign_broker_get(o, b, (const char *)target.data, list);
    const struct slice text = slice_of(list->data, list->size);
    if (code == CTL_DONE &&
        !(slice_begins_with(text, "[") && json_parse(&none, text) == JSON_IS_OTHER))
        code = ctl_fail(o, CTL_FAILED,
                        "%s%s is not a list of RabbitMQ's management API: check --management",
                        b->management, (const char *)target.data);
    json_object_fini(&none);
    bytes_fini(&target);
    return code;
}

/* The row of a classic queue has the definition of its policy only together with its statistics, which
 * come late and can be turned off. This function then adds it from `policies`, which it reads once.
 * A user who may not list the policies has only the statistics. */
static void
add_policy(const struct options *o,
           const struct foreign_broker *b,
           struct bytes *policies,
           struct json_object *row)
{
    const struct slice name = reply_text(row, "policy");
    struct json_object policy = {};
    struct slice element;
    if (name.size == 0 || json_find(row, DEFINITION) != NULL || json_find(row, "exclusive") == NULL)
        return;
    const bool was_silenced = o->state->is_silenced;
    o->state->is_silenced = true;
    if (policies->size == 0 && get(o, b, POLICIES, policies) != CTL_DONE) {
        bytes_clear(policies);
        bytes_put_text(policies, "[]");
    }
    o->state->is_silenced = was_silenced;
    struct slice rest = slice_of(policies->data, policies->size);
    while (row->count < JSON_MEMBERS_MAX && reply_next(&rest, &element))
        if (reply_parse(element, &policy) && slice_equal(reply_text(&policy, "name"), name) &&
            json_find(&policy, "definition") != NULL)
            row->members[row->count++] = (struct json_member){
                slice_from_text(DEFINITION), json_find(&policy, "definition")->value, JSON_OBJECT};
    json_object_fini(&policy);
}

enum ctl_exit
rabbit_list_read(const struct options *o,
                 const struct foreign_broker *b,
                 const char *path,
                 rabbit_row_cb *row_cb,
                 void *ctx)
{
    struct bytes list = {}, policies = {};
    struct json_object row = {};
    struct slice element;
    enum ctl_exit code = get(o, b, path, &list);
    struct slice rest = slice_of(list.data, list.size);
    while (code == CTL_DONE && reply_next(&rest, &element)) {
        char name[FOREIGN_TEXT_BYTES] = "";
        if (!reply_parse(element, &row) || !reply_copy_text(&row, "name", name, sizeof name)) {
            code = ctl_fail(o, CTL_FAILED, "cannot parse a row from %s", b->management);
        } else if (name[0] != '\0') {
            add_policy(o, b, &policies, &row);
            row_cb(ctx, name, &row);
        }
    }
    json_object_fini(&row);
    bytes_fini(&policies);
    bytes_fini(&list);
    return code;
}

enum ctl_exit
rabbit_queues_read(const struct options *o,
                   const struct foreign_broker *b,
                   rabbit_row_cb *row_cb,
                   void *ctx)
{
    const enum ctl_exit code = rabbit_list_read(o, b, QUEUES, row_cb, ctx);
    return code != CTL_DONE ? code
                            : rabbit_list_read(o, b, QUEUES "&disable_stats=true", row_cb, ctx);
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
