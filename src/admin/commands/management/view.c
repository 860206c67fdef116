/* Parses a request of RabbitMQ's management API, selects its view, and applies the query
 * parameters to the rows that the view writes. */
#include "admin/commands/management/view.h"

#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/table.h"
#include "base/minmax.h"
#include "base/text/pattern.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "broker/core/work.h"
#include "protocol/http/exchange.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define PART_STEPS        (WORK_TURN_STEPS / 2)
#define ROW_BYTE_STEPS    4
#define PATTERN_STEP_COST 8
#define REGEX_STEPS       WORK_TURN_STEPS /* The worst case of a compilation. */
#define PAGE_SIZE_DEFAULT 100
#define PAGE_SIZE_MAX     500
#define BODY_VALUES_MAX   4096

/* --- Rows --- */

bool
view_fail(struct view *v, enum control_exit exit, const char *format, ...)
{
    va_list args;
    if (v->exit != EXIT_DONE)
        return false;
    v->exit = exit;
    va_start(args, format);
    (void)vsnprintf(v->error, sizeof v->error, format, args);
    va_end(args);
    return false;
}

bool
view_may_see(const struct view *v, const char *name)
{
    return caller_has(v->command, ACCESS_ANY, name);
}

bool
view_may_see_cluster(const struct view *v)
{
    return caller_has(v->command, ACCESS_TO_SEE, ALL_NAMES);
}

bool
view_require_cluster(struct view *v)
{
    return view_may_see_cluster(v) ||
           view_fail(v, EXIT_DENIED, "the request requires the monitor permission on *");
}

struct host_spelling
view_spell_host(const struct view *v, struct slice host)
{
    return policy_spell_host(v->state, host, v->has_slash && slice_equal(host, v->host));
}

void
view_put_host(struct view *v, const char *key, struct slice host)
{
    json_put_string(&v->w, key, view_spell_host(v, host).text);
}

bool
view_must_stop(const struct view *v)
{
    return v->exit != EXIT_DONE || work_turn_steps(v->broker) >= v->end_steps;
}

bool
view_matches_name(struct view *v, struct slice name)
{
    uint64_t steps = 0;
    if (v->pattern == NULL)
        return true;
    enum pattern_result result = pattern_search(v->pattern, name, &steps);
    work_charge(v->broker, WORK_DECISION_STEPS + PATTERN_STEP_COST * steps);
    if (result == PATTERN_UNKNOWN)
        return view_fail(v, EXIT_USAGE,
                         "the regular expression in 'name' needs too many steps, or depends on "
                         "the class of a character outside ASCII: simplify it");
    return result == PATTERN_MATCHES;
}

void
view_begin_object(struct view *v)
{
    json_write_begin(&v->w, &v->body);
    json_object_begin(&v->w, NULL);
    v->object_offset = v->body.size;
}

void
view_end_object(struct view *v)
{
    json_object_end(&v->w);
    work_charge(v->broker, ROW_BYTE_STEPS * (v->body.size - v->object_offset));
}

/* A list is opened only by its first row or its end. Until then, it can fail with an HTTP status. */
static const char *
opening(const struct view *v)
{
    return v->page != 0 ? "{\"items\":[" : "[";
}

bool
view_begin_row(struct view *v, struct slice name)
{
    return view_begin_matched_row(v, view_matches_name(v, name));
}

bool
view_begin_matched_row(struct view *v, bool matches)
{
    v->at.numbers[VIEW_ROWS]++;
    if (!matches)
        return false;
    uint64_t index = v->at.numbers[VIEW_MATCHING_ROWS]++;
    if (v->page != 0 && index / v->page_size != v->page - 1)
        return false;
    bytes_put_text(&v->body, v->at.numbers[VIEW_WRITTEN_ROWS]++ == 0 ? opening(v) : ",");
    view_begin_object(v);
    return true;
}

void
view_end_list(struct view *v)
{
    const uint64_t *n = v->at.numbers;
    uint64_t pages = (n[VIEW_MATCHING_ROWS] + v->page_size - 1) / v->page_size;
    if (v->has_more)
        return;
    if (v->page > max_u64(pages, 1))
        view_fail(v, EXIT_USAGE, "page %" PRIu64 " is out of range: the list has %" PRIu64, v->page,
                  pages);
    bytes_printf(&v->body, "%s]", n[VIEW_WRITTEN_ROWS] == 0 ? opening(v) : "");
    if (v->page != 0)
        bytes_printf(&v->body,
                     ",\"item_count\":%" PRIu64 ",\"filtered_count\":%" PRIu64
                     ",\"total_count\":%" PRIu64 ",\"page\":%" PRIu64 ",\"page_size\":%" PRIu64
                     ",\"page_count\":%" PRIu64 "}",
                     n[VIEW_WRITTEN_ROWS], n[VIEW_MATCHING_ROWS], n[VIEW_ROWS], v->page,
                     v->page_size, pages);
}

/* --- Paths --- */

static void
view_aliveness(struct view *v)
{
    v->needs_commit = true;
    bytes_put_text(&v->body, "{\"status\":\"ok\"}");
}

/* In a path, "%" stands for a virtual host, and "*" for an element of view.args. The path of a
 * change begins with its method. */
struct route {
    const char *path;
    view_cb *view_cb;
    enum route_flag {
        ROUTE_PLAIN,
        ROUTE_ANY_KEY,     /* The key needs no permission on the host. */
        ROUTE_TO_EXCHANGE, /* Sets view.is_to_exchange. */
        ROUTE_OF_OPERATOR, /* Sets view.is_of_operator. */
    } flag;
};

static const struct route LEADER_ROUTES[] = {
    {"overview", view_overview, ROUTE_PLAIN},
    {"whoami", view_whoami, ROUTE_ANY_KEY},
    {"nodes", view_nodes, ROUTE_PLAIN},
    {"nodes/*", view_node, ROUTE_PLAIN},
    {"nodes/*/memory", view_node_memory, ROUTE_PLAIN},
    {"vhosts", view_hosts, ROUTE_PLAIN},
    {"vhosts/%", view_host, ROUTE_PLAIN},
    {"vhosts/%/connections", view_connections, ROUTE_PLAIN},
    {"vhosts/%/channels", view_channels, ROUTE_PLAIN},
    {"connections", view_connections, ROUTE_PLAIN},
    {"channels", view_channels, ROUTE_PLAIN},
    {"consumers", view_consumers, ROUTE_PLAIN},
    {"consumers/%", view_consumers, ROUTE_PLAIN},
    {"queues", view_queues, ROUTE_PLAIN},
    {"queues/%", view_queues, ROUTE_PLAIN},
    {"queues/%/*", view_queue, ROUTE_PLAIN},
    {"queues/%/*/bindings", view_destination_bindings, ROUTE_PLAIN},
    {"exchanges", view_exchanges, ROUTE_PLAIN},
    {"exchanges/%", view_exchanges, ROUTE_PLAIN},
    {"exchanges/%/*", view_exchange, ROUTE_PLAIN},
    {"exchanges/%/*/bindings/source", view_source_bindings, ROUTE_PLAIN},
    {"exchanges/%/*/bindings/destination", view_destination_bindings, ROUTE_TO_EXCHANGE},
    {"bindings", view_bindings, ROUTE_PLAIN},
    {"bindings/%", view_bindings, ROUTE_PLAIN},
    {"bindings/%/e/*/q/*", view_bindings_between, ROUTE_PLAIN},
    {"bindings/%/e/*/e/*", view_bindings_between, ROUTE_TO_EXCHANGE},
    {"bindings/%/e/*/q/*/*", view_binding, ROUTE_PLAIN},
    {"bindings/%/e/*/e/*/*", view_binding, ROUTE_TO_EXCHANGE},
    {"policies", view_policies, ROUTE_PLAIN},
    {"policies/%", view_policies, ROUTE_PLAIN},
    {"policies/%/*", view_policy, ROUTE_PLAIN},
    {"operator-policies", view_policies, ROUTE_OF_OPERATOR},
    {"operator-policies/%", view_policies, ROUTE_OF_OPERATOR},
    {"operator-policies/%/*", view_policy, ROUTE_OF_OPERATOR},
    {"aliveness-test/%", view_aliveness, ROUTE_ANY_KEY},
    {"health/checks/alarms", view_alarms, ROUTE_ANY_KEY},
    /* Holdfast has none of these objects, but Telegraf and Terraform always list them. */
    {"federation-links", view_end_list, ROUTE_PLAIN},
    {"vhost-limits", view_end_list, ROUTE_PLAIN},
    {"vhost-limits/%", view_end_list, ROUTE_PLAIN},
    {NULL, NULL, ROUTE_PLAIN},
};

static const struct route CHANGE_ROUTES[] = {
    {"PUT queues/%/*", view_declare_queue, ROUTE_PLAIN},
    {"DELETE queues/%/*", view_delete_queue, ROUTE_PLAIN},
    {"DELETE queues/%/*/contents", view_purge_queue, ROUTE_PLAIN},
    {"PUT exchanges/%/*", view_declare_exchange, ROUTE_PLAIN},
    {"DELETE exchanges/%/*", view_delete_exchange, ROUTE_PLAIN},
    {"POST exchanges/%/*/publish", view_publish, ROUTE_PLAIN},
    {"POST bindings/%/e/*/q/*", view_bind, ROUTE_PLAIN},
    {"POST bindings/%/e/*/e/*", view_bind, ROUTE_TO_EXCHANGE},
    {"DELETE bindings/%/e/*/q/*/*", view_unbind, ROUTE_PLAIN},
    {"DELETE bindings/%/e/*/e/*/*", view_unbind, ROUTE_TO_EXCHANGE},
    {"PUT policies/%/*", view_set_policy, ROUTE_PLAIN},
    {"DELETE policies/%/*", view_delete_policy, ROUTE_PLAIN},
    {"PUT operator-policies/%/*", view_set_policy, ROUTE_OF_OPERATOR},
    {"DELETE operator-policies/%/*", view_delete_policy, ROUTE_OF_OPERATOR},
    {"PUT vhosts/%", view_set_host, ROUTE_PLAIN},
    {"DELETE vhosts/%", view_delete_host, ROUTE_PLAIN},
    {"DELETE connections/*", view_close_connection, ROUTE_PLAIN},
    {NULL, NULL, ROUTE_PLAIN},
};

static const struct route LOCAL_ROUTES[] = {
    {"health/checks/local-alarms", view_local_alarms, ROUTE_ANY_KEY},
    {"health/checks/virtual-hosts", view_readiness, ROUTE_ANY_KEY},
    {"health/checks/is-in-service", view_readiness, ROUTE_ANY_KEY},
    {"health/checks/ready-to-serve-clients", view_readiness, ROUTE_ANY_KEY},
    {"health/checks/node-is-quorum-critical", view_quorum, ROUTE_ANY_KEY},
    {"health/checks/port-listener/*", view_port, ROUTE_ANY_KEY},
    {"health/checks/protocol-listener/*", view_protocol, ROUTE_ANY_KEY},
    {"health/checks/certificate-expiration/*/*", view_certificates, ROUTE_ANY_KEY},
    {NULL, NULL, ROUTE_PLAIN},
};

#define USE_KEYS                                                                                   \
    "Holdfast has access keys in place of users and permissions: use 'holdfastctl key create', "   \
    "'key set' and 'key list'"
#define USE_DEFINITIONS "use 'holdfastctl definitions export' and 'definitions apply'"

/* The parts of the API that Holdfast provides in another way, with any method. A path that ends
 * with a slash is a prefix. */
static const struct {
    const char *path;
    const char *advice;
} LEFT_OUT[] = {
    {"users/", USE_KEYS},
    {"permissions/", USE_KEYS},
    {"topic-permissions/", USE_KEYS},
    {"vhosts/%/permissions", USE_KEYS},
    {"vhosts/%/topic-permissions", USE_KEYS},
    {"definitions/", USE_DEFINITIONS},
    {"queues/%/*/get",
     "read messages with 'holdfastctl msg list' and 'msg get', or in the console"},
};

/* Returns the decoded text, which borrows from v->decoded. */
static struct slice
decode(struct view *v, struct slice text, bool is_form)
{
    size_t start = v->decoded.size;
    if (http_decode(text, is_form, &v->decoded) != ST_OK)
        view_fail(v, EXIT_USAGE, "the URL has a '%%' without two hexadecimal digits");
    return slice_of(v->decoded.data + start, v->decoded.size - start);
}

/* Returns true if the path has the form, and stores its encoded variables in that case. */
static bool
match_path(struct view *v, struct slice form, struct slice path)
{
    struct slice *arg = v->args;
    bool is_prefix = form.data[form.size - 1] == '/';
    v->has_host = false;
    memset(v->args, 0, sizeof v->args);
    while (form.size > 0 && path.size > 0) {
        struct slice expected = split_next(&form, '/'), given = split_next(&path, '/');
        if (slice_equal_text(expected, "%")) {
            v->has_host = true;
            v->host = given;
        } else if (slice_equal_text(expected, "*")) {
            *arg++ = given;
        } else if (!slice_equal(expected, given)) {
            return false;
        }
    }
    return form.size == 0 && (path.size == 0 || is_prefix);
}

static bool
match_route(struct view *v, const struct route *route, const char *method, struct slice path)
{
    struct slice form = slice_from_text(route->path);
    return (method == NULL || slice_equal_text(split_next(&form, ' '), method)) &&
           match_path(v, form, path);
}

static void
refuse_path(struct view *v, const char *method, struct slice path)
{
    const char *advice = method != NULL ? "holdfast-management(7) lists the changes" : NULL;
    for (size_t i = 0; i < sizeof LEFT_OUT / sizeof LEFT_OUT[0]; i++)
        if (match_path(v, slice_from_text(LEFT_OUT[i].path), path))
            advice = LEFT_OUT[i].advice;
    v->is_left_out = advice != NULL;
    view_fail(v, EXIT_NOT_FOUND,
              "Holdfast does not implement this part of RabbitMQ's management API: %s",
              advice != NULL ? advice : "holdfast-management(7) lists the paths");
}

/* `method` is NULL unless the request is a change. */
static const struct route *
read_path(struct view *v, const struct route *route, const char *method, struct slice path)
{
    enum control_exit exit = method != NULL ? EXIT_USAGE : EXIT_NOT_FOUND;
    /* Flower appends the host "/" without encoding it. */
    while (path.size > 0 && path.data[path.size - 1] == '/')
        path.size--;
    while (route->path != NULL && !match_route(v, route, method, path))
        route++;
    if (route->path == NULL) {
        refuse_path(v, method, path);
        return NULL;
    }
    /* An unset variable in a script must not select the default host. */
    if (method != NULL && v->has_host && v->host.size == 0)
        view_fail(v, EXIT_NOT_FOUND, "the path has an empty vhost: write the default one as %%2F");
    v->is_to_exchange = route->flag == ROUTE_TO_EXCHANGE;
    v->is_of_operator = route->flag == ROUTE_OF_OPERATOR;
    const struct slice host = v->has_host ? decode(v, v->host, false) : slice_of("", 0);
    v->has_slash = slice_begins_with(host, "/");
    if (!virtual_host_parse(host, &v->host))
        view_fail(v, exit, VIRTUAL_HOST_RULE);
    for (size_t i = 0; i < VIEW_ARGS_MAX; i++) {
        v->args[i] = decode(v, v->args[i], false);
        /* The last variable is a "properties_key", which is longer than its routing key. */
        if (v->args[i].size > ORIGINAL_NAME_BYTES && i < VIEW_ARGS_MAX - 1)
            view_fail(v, exit, "a name has at most %d bytes", ORIGINAL_NAME_BYTES);
    }
    return route;
}

/* Returns true if the caller may see any name in the host of the path. An empty list would hide a
 * missing permission from an autoscaler. */
static bool
may_see_host(const struct view *v)
{
    const struct access_key *key = v->command->caller;
    if (key == NULL || v->has_host)
        return key == NULL || access_has_rule_in_host(key, v->host, ACCESS_ANY);
    for (size_t i = 0; i < key->rule_count; i++)
        if ((key->rules[i].permissions & ACCESS_ANY) != 0)
            return true;
    return false;
}

/* --- Query parameters and positions --- */

/* As in RabbitMQ, both forms of the filter ignore case. */
static void
compile_name(struct view *v, bool is_regex)
{
    struct bytes text = {0};
    /* Each step of a search copies all capture groups, so this limit also bounds a step. */
    if (v->name.size > ORIGINAL_NAME_BYTES) {
        view_fail(v, EXIT_USAGE, "'name' must have at most %d bytes", ORIGINAL_NAME_BYTES);
        return;
    }
    if (is_regex && memchr(v->name.data, 0, v->name.size) != NULL) {
        view_fail(v, EXIT_USAGE, "a regular expression in 'name' must write a NUL byte as \\x00");
        return;
    }
    bytes_put_text(&text, "(?i)");
    for (size_t i = 0; i < v->name.size; i++)
        bytes_printf(&text, is_regex ? "%c" : "\\x%02x", v->name.data[i]);
    bytes_put_u8(&text, 0);
    v->pattern = pattern_new((const char *)text.data);
    work_charge(v->broker, is_regex ? REGEX_STEPS : WORK_DECISION_STEPS * v->name.size);
    if (v->pattern == NULL)
        view_fail(v, EXIT_USAGE,
                  "'name' is not a valid regular expression, or repeats groups too often");
    bytes_fini(&text);
}

/* Ignores unknown parameters, as RabbitMQ does. Most of them select columns or statistics. */
static void
read_query(struct view *v, struct slice query)
{
    struct slice key, value;
    bool is_regex = false;
    while (http_next_item(&query, &key, &value)) {
        uint64_t *number = slice_equal_text(key, "page")        ? &v->page
                           : slice_equal_text(key, "page_size") ? &v->page_size
                                                                : NULL;
        uint64_t max = number == &v->page ? UINT32_MAX : PAGE_SIZE_MAX;
        value = decode(v, value, true);
        if (number != NULL && (!decimal_parse(value, max, number) || *number == 0)) {
            view_fail(v, EXIT_USAGE, "'page' must be at least 1, and 'page_size' from 1 to %d",
                      PAGE_SIZE_MAX);
            return;
        }
        if (slice_equal_text(key, "name"))
            v->name = value;
        else if (slice_equal_text(key, "use_regex"))
            is_regex = slice_equal_text(value, "true");
        else if (slice_equal_text(key, "if-unused") || slice_equal_text(key, "if_unused"))
            v->if_unused = !slice_equal_text(value, "false");
        else if (slice_equal_text(key, "if-empty") || slice_equal_text(key, "if_empty"))
            v->if_empty = !slice_equal_text(value, "false");
        else if ((slice_equal_text(key, "sort") && value.size > 0 &&
                  !slice_equal_text(value, "name")) ||
                 (slice_equal_text(key, "sort_reverse") && slice_equal_text(value, "true")))
            view_fail(v, EXIT_USAGE,
                      "lists are only in the order of names: sort them in the client");
    }
    if (v->exit == EXIT_DONE && v->page != 0 && v->name.size > 0)
        compile_name(v, is_regex);
}

static void
read_position(struct view *v, struct slice text)
{
    for (size_t i = 0; i < VIEW_NUMBERS; i++)
        if (!decimal_parse(split_next(&text, ','), UINT64_MAX, &v->at.numbers[i]))
            view_fail(v, EXIT_USAGE, "the position must come from the previous part");
    memcpy(v->at.name, text.data, min_u64(text.size, sizeof v->at.name - 1));
}

static void
put_next(const struct view *v, struct json_writer *w)
{
    struct bytes text = {0};
    for (size_t i = 0; i < VIEW_NUMBERS; i++)
        bytes_printf(&text, "%" PRIu64 ",", v->at.numbers[i]);
    bytes_put_text(&text, v->at.name);
    json_array_begin(w, "next");
    json_put_string(w, NULL, v->command->argv[0]);
    json_put_string(w, NULL, v->command->argv[1]);
    json_put_string(w, NULL, v->command->args[0]);
    json_put_text(w, NULL, utf8_prefix(slice_of(text.data, text.size), text.size));
    json_array_end(w);
    bytes_fini(&text);
}

/* An empty body stands for an empty object. */
static void
read_body(struct view *v, const char *body)
{
    struct json_tree_error error;
    struct slice text = slice_from_text(body[0] != '\0' ? body : "{}");
    work_charge(v->broker, ROW_BYTE_STEPS * text.size);
    if (json_tree_parse(text, BODY_VALUES_MAX, &v->fields, &error) != ST_OK)
        view_fail(v, EXIT_USAGE, "the body is not valid JSON: %s", error.text);
    else if (v->fields.type != JSON_OBJECT)
        view_fail(v, EXIT_USAGE, "the body must be a JSON object");
}

/* --- The commands --- */

static void
reply_status(struct command *command, unsigned status, const char *key, const char *text)
{
    struct json_writer w = command_begin_json(command);
    json_put_u64(&w, "status", status);
    if (text[0] != '\0')
        json_put_string(&w, key, text);
    json_object_end(&w);
    command_done(command);
}

void
view_reply_status(struct command *command, unsigned status, const char *location)
{
    reply_status(command, status, "location", location);
}

static void
reply(const struct view *v)
{
    if (v->is_left_out) {
        reply_status(v->command, 405, "error", v->error);
        return;
    }
    if (v->exit != EXIT_DONE) {
        command_fail(v->command, v->exit, "%s", v->error);
        return;
    }
    struct json_writer w = command_begin_json(v->command);
    json_put_text(&w, "body", slice_of(v->body.data, v->body.size));
    if (v->has_more)
        put_next(v, &w);
    json_object_end(&w);
    if (v->needs_commit)
        command_reply(v->command);
    else
        command_done(v->command);
}

/* `result` is the reply to view_call(), or NULL. */
static void
run(struct command *command, const struct command *result)
{
    struct view v = {.command = command,
                     .state = command_state(command),
                     .broker = command_broker(command),
                     .monitor = diagnostics_monitor(command->node),
                     .result = result,
                     .page_size = PAGE_SIZE_DEFAULT};
    const char *method = strcmp(command->argv[1], "change") == 0 ? command->args[0] : NULL;
    const struct route *routes = method != NULL                           ? CHANGE_ROUTES
                                 : strcmp(command->argv[1], "check") == 0 ? LOCAL_ROUTES
                                                                          : LEADER_ROUTES;
    struct slice target = slice_from_text(command->args[method != NULL]);
    /* Decoding never lengthens a text, so the buffer does not move under the slices. */
    (void)bytes_extend(&v.decoded, 2 * target.size + 1);
    v.decoded.size = 0;
    (void)slice_skip_prefix(&target, "/api/");
    const struct route *route = read_path(&v, routes, method, split_next(&target, '?'));
    if (v.exit == EXIT_DONE && route->flag != ROUTE_ANY_KEY && !may_see_host(&v))
        view_fail(&v, EXIT_DENIED, "the request requires %s permission on this vhost",
                  method != NULL ? "a" : "the monitor");
    read_query(&v, target);
    if (method != NULL)
        read_body(&v, command->args[2]);
    else if (command->arg_count > 1)
        read_position(&v, slice_from_text(command->args[1]));
    v.end_steps = work_turn_steps(v.broker) + PART_STEPS;
    if (route != NULL && v.exit == EXIT_DONE)
        route->view_cb(&v);
    if (!v.is_detached)
        reply(&v);
    pattern_free(v.pattern);
    json_tree_fini(&v.fields);
    bytes_fini(&v.decoded);
    bytes_fini(&v.body);
}

/* A node that is stopping fails the called command, and then has no state to run a view on. */
static void
called_cb(void *ctx, struct command *result)
{
    struct command *command = ctx;
    if (result->exit == EXIT_NO_LEADER)
        command_fail(command, EXIT_NO_LEADER, "%.*s", (int)result->text.size,
                     (const char *)result->text.data);
    else
        run(command, result);
}

void
view_call(struct view *v, const char *const *argv)
{
    v->is_detached = true;
    command_request_leader(v->command, argv, called_cb, v->command);
}

bool
view_has_succeeded(struct view *v)
{
    const struct command *result = v->result;
    if (result->exit == EXIT_DONE)
        return true;
    v->command->code = result->code;
    return view_fail(v, result->exit, "%.*s", (int)result->text.size,
                     (const char *)result->text.data);
}

void
handle_management_page(struct command *command)
{
    run(command, NULL);
}

void
handle_management_change(struct command *command)
{
    run(command, NULL);
}

void
handle_management_check(struct command *command)
{
    run(command, NULL);
}
