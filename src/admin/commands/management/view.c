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
#include "broker/work.h"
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
view_must_stop(const struct view *v)
{
    return v->exit != EXIT_DONE || work_turn_steps(v->broker) >= v->end_steps;
}

static bool
matches_name(struct view *v, struct slice name)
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
    v->at.numbers[VIEW_ROWS]++;
    if (!matches_name(v, name))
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

/* In a path, "%" stands for a virtual host, and "*" for an element of view.args. */
struct route {
    const char *path;
    view_cb *view_cb;
    bool allows_any_key;
};

static const struct route LEADER_ROUTES[] = {
    {"overview", view_overview, false},
    {"nodes", view_nodes, false},
    {"queues", view_queues, false},
    {"queues/%", view_queues, false},
    {"queues/%/*", view_queue, false},
    {"queues/%/*/bindings", view_queue_bindings, false},
    {"exchanges", view_exchanges, false},
    {"exchanges/%", view_exchanges, false},
    {"exchanges/%/*", view_exchange, false},
    {"exchanges/%/*/bindings/source", view_source_bindings, false},
    {"bindings", view_bindings, false},
    {"bindings/%", view_bindings, false},
    {"bindings/%/e/*/q/*", view_bindings_to_queue, false},
    {"aliveness-test/%", view_aliveness, true},
    {"health/checks/alarms", view_alarms, true},
    {NULL, NULL, false},
};

static const struct route LOCAL_ROUTES[] = {
    {"health/checks/local-alarms", view_local_alarms, true},
    {"health/checks/virtual-hosts", view_readiness, true},
    {"health/checks/is-in-service", view_readiness, true},
    {"health/checks/ready-to-serve-clients", view_readiness, true},
    {"health/checks/node-is-quorum-critical", view_quorum, true},
    {"health/checks/port-listener/*", view_port, true},
    {"health/checks/protocol-listener/*", view_protocol, true},
    {"health/checks/certificate-expiration/*/*", view_certificates, true},
    {NULL, NULL, false},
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

/* Returns true if the path has the route's form, and stores its encoded variables in that case. */
static bool
match_route(struct view *v, const struct route *route, struct slice path)
{
    struct slice form = slice_from_text(route->path), *arg = v->args;
    v->has_host = false;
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
    return form.size == 0 && path.size == 0;
}

static const struct route *
read_path(struct view *v, const struct route *route, struct slice path)
{
    /* Flower appends the host "/" without encoding it. */
    while (path.size > 0 && path.data[path.size - 1] == '/')
        path.size--;
    while (route->path != NULL && !match_route(v, route, path))
        route++;
    if (route->path == NULL) {
        view_fail(v, EXIT_NOT_FOUND,
                  "Holdfast does not implement this part of RabbitMQ's management API: it has "
                  "overview, nodes, queues, exchanges, bindings, aliveness-test and the health "
                  "checks that holdfast-management(7) lists");
        return NULL;
    }
    if (!virtual_host_parse(v->has_host ? decode(v, v->host, false) : slice_of("", 0), &v->host))
        view_fail(v, EXIT_NOT_FOUND, VIRTUAL_HOST_RULE);
    for (size_t i = 0; i < VIEW_ARGS_MAX; i++) {
        v->args[i] = decode(v, v->args[i], false);
        if (v->args[i].size > ORIGINAL_NAME_BYTES)
            view_fail(v, EXIT_NOT_FOUND, "a name has at most %d bytes", ORIGINAL_NAME_BYTES);
    }
    return route;
}

/* Returns true if the caller may see any name that can belong to the host of the path. An empty
 * list would hide a missing permission from an autoscaler. */
static bool
may_see_host(const struct view *v)
{
    const struct access_key *key = v->command->caller;
    char prefix[VIRTUAL_HOST_BYTES + 2];
    size_t size = (size_t)snprintf(prefix, sizeof prefix, "%.*s%s", (int)v->host.size,
                                   (const char *)v->host.data, v->host.size > 0 ? "." : "");
    for (size_t i = 0; key != NULL && i < key->rule_count; i++) {
        const struct access_rule *r = &key->rules[i];
        if ((r->permissions & ACCESS_ANY) != 0 && (r->is_prefix || r->pattern_size >= size) &&
            memcmp(key->patterns + r->pattern_offset, prefix, min_u64(size, r->pattern_size)) == 0)
            return true;
    }
    return key == NULL;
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
        else if ((slice_equal_text(key, "sort") && !slice_equal_text(value, "name")) ||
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

/* --- The commands --- */

static void
reply(const struct view *v)
{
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

static void
run(struct command *command, const struct route *routes)
{
    struct view v = {.command = command,
                     .state = command_state(command),
                     .broker = command_broker(command),
                     .monitor = diagnostics_monitor(command->node),
                     .page_size = PAGE_SIZE_DEFAULT};
    struct slice target = slice_from_text(command->args[0]);
    /* Decoding never lengthens a text, so the buffer does not move under the slices. */
    (void)bytes_extend(&v.decoded, 2 * target.size + 1);
    v.decoded.size = 0;
    (void)slice_skip_prefix(&target, "/api/");
    const struct route *route = read_path(&v, routes, split_next(&target, '?'));
    if (v.exit == EXIT_DONE && !route->allows_any_key && !may_see_host(&v))
        view_fail(&v, EXIT_DENIED, "the request requires the monitor permission on this vhost");
    read_query(&v, target);
    if (command->arg_count > 1)
        read_position(&v, slice_from_text(command->args[1]));
    v.end_steps = work_turn_steps(v.broker) + PART_STEPS;
    if (route != NULL && v.exit == EXIT_DONE)
        route->view_cb(&v);
    reply(&v);
    pattern_free(v.pattern);
    bytes_fini(&v.decoded);
    bytes_fini(&v.body);
}

void
handle_management_page(struct command *command)
{
    run(command, LEADER_ROUTES);
}

void
handle_management_check(struct command *command)
{
    run(command, LOCAL_ROUTES);
}
