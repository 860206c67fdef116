/* Builds declarations, and maps the arguments of queues to settings. */
#include "rpc/declaration.h"

#include "base/json/json.h"
#include "base/json/json_depth.h"
#include "base/minmax.h"
#include "base/text/text.h"
#include "queue/forward_fields.h"
#include "queue/topic/routing_fields.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* RabbitMQ's x-delivery-limit for a quorum queue that is declared without one. */
#define QUORUM_DELIVERY_LIMIT 20

static void
put_change(struct api_request *r, enum metadata_change change, const char *name, struct slice value)
{
    metadata_put_change(&r->changes, change, METADATA_ATTRIBUTE, slice_from_text(name), value);
}

struct api_request *
declaration_new(enum api_operation operation,
                uint64_t conn,
                struct slice host,
                struct slice name,
                bool is_topic)
{
    char buffer[STORED_NAME_BYTES + 1];
    bool is_generated = operation == API_DECLARE && !is_topic && name.size == 0;
    if (is_generated)
        name = slice_from_text(GENERATED_NAME_PREFIX);
    struct slice stored = virtual_host_store_name(host, name, is_topic, buffer);
    struct api_request *r = api_request_new(operation, conn, stored, 0);
    if (r != NULL && operation == API_PURGE)
        r->flags = API_SPARES_IN_FLIGHT;
    if (r == NULL || operation != API_DECLARE)
        return r;
    if (slice_begins_with(name, STANDARD_NAME_PREFIX))
        r->flags = is_generated ? API_GENERATES_NAME : API_MUST_EXIST;
    put_change(r, METADATA_DEFAULT, METADATA_IS_DECLARED, slice_from_text("true"));
    if (!slice_equal(name, virtual_host_split(stored).name))
        put_change(r, METADATA_DEFAULT, METADATA_ORIGINAL_NAME, name);
    return r;
}

void
declaration_put(struct api_request *r, const char *attribute, const struct slice *value)
{
    put_change(r, value != NULL ? METADATA_SET : METADATA_REMOVE, attribute,
               value != NULL ? *value : slice_of(NULL, 0));
}

void
declaration_put_flag(struct api_request *r, const char *attribute, bool is_set)
{
    const struct slice value = slice_from_text("true");
    declaration_put(r, attribute, is_set ? &value : NULL);
}

void
declaration_set(struct api_request *r, enum setting_id id, uint64_t value)
{
    unsigned i = 0;
    while (i < r->setting_count && r->settings[i].id != id)
        i++;
    r->settings[i] = (struct api_setting){.id = id, .is_default = true, .value = value};
    if (i == r->setting_count)
        r->setting_count++;
}

/* Returns true if the request gives the attribute a value. */
static bool
find_change(const struct api_request *r, struct slice name, struct slice *ret_value)
{
    struct reader changes = reader_of(slice_of(r->changes.data, r->changes.size));
    struct metadata_entry entry;
    enum metadata_change change;
    while (metadata_next_change(&changes, &change, &entry)) {
        if (slice_equal(entry.name, name)) {
            *ret_value = entry.value;
            return change != METADATA_REMOVE;
        }
    }
    return false;
}

bool
declaration_is_exclusive(const struct api_request *r)
{
    struct slice value;
    return find_change(r, slice_from_text(METADATA_EXCLUSIVE), &value);
}

void
declaration_put_ignored(struct api_request *r, const char *names)
{
    if (names[0] != '\0')
        put_change(r, METADATA_DEFAULT, IGNORED_ATTRIBUTE, slice_from_text(names));
}

bool
declaration_put_ignored_values(struct api_request *r, struct slice object)
{
    struct json_tree_error error;
    struct json_node tree = {0};
    bool is_valid = object.size <= IGNORED_VALUES_BYTES && utf8_is_valid(object) &&
                    json_tree_parse(object, IGNORED_VALUES_MAX, &tree, &error) == ST_OK &&
                    json_is_embeddable(&tree);
    if (is_valid && tree.count > 0)
        put_change(r, METADATA_DEFAULT, IGNORED_VALUES_ATTRIBUTE, object);
    json_tree_fini(&tree);
    return is_valid;
}

bool
declaration_put_ignored_members(struct api_request *r, const struct json_node *arguments)
{
    const bool is_topic = name_is_topic(slice_of(r->queue, r->queue_size));
    struct bytes text = {0};
    struct json_writer w;
    json_write_begin(&w, &text);
    json_object_begin(&w, NULL);
    for (uint32_t i = 0; i < arguments->count; i++) {
        const struct json_node *m = &arguments->children[i];
        const struct slice name = slice_from_text(m->key);
        struct slice stored;
        /* Only a delayed exchange stores its x-delayed-type. */
        if (!declaration_knows_argument(name, is_topic) ||
            (slice_equal_text(name, METADATA_DELAYED_TYPE) && !find_change(r, name, &stored)))
            json_put_tree(&w, m->key, m);
    }
    json_object_end(&w);
    bool fits = declaration_put_ignored_values(r, slice_of(text.data, text.size));
    bytes_fini(&text);
    return fits;
}

struct slice
declaration_ignored(const struct api_request *r)
{
    struct slice names;
    return find_change(r, slice_from_text(IGNORED_ATTRIBUTE), &names) ? names : slice_of(NULL, 0);
}

/* --- Overrides --- */

void
declaration_strip(struct slice map, struct bytes *out)
{
    static const char *const results[] = {METADATA_POLICY_NAME, METADATA_OPERATOR_POLICY_NAME,
                                          METADATA_SKIPPED_POLICY, METADATA_KEEPS_POLICY};
    struct reader r = reader_of(map);
    struct metadata_entry entry;
    while (metadata_next(&r, &entry)) {
        struct slice name = entry.name;
        bool is_dropped = slice_skip_prefix(&name, METADATA_DECLARED_PREFIX);
        for (size_t i = 0; i < sizeof results / sizeof results[0]; i++)
            is_dropped |= slice_equal_text(name, results[i]);
        if (entry.kind == METADATA_TAG || slice_equal_text(name, QUEUE_TYPE_ARGUMENT) ||
            (!is_dropped && declaration_find(map, entry.kind, entry.name, &entry.value)))
            metadata_put(out, &entry);
    }
}

bool
declaration_find(struct slice map,
                 enum metadata_kind kind,
                 struct slice name,
                 struct slice *ret_value)
{
    struct reader r = reader_of(map);
    struct metadata_entry entry;
    while (kind == METADATA_ATTRIBUTE && metadata_next(&r, &entry)) {
        if (entry.kind == kind && slice_skip_prefix(&entry.name, METADATA_DECLARED_PREFIX) &&
            slice_equal(entry.name, name)) {
            *ret_value = entry.value;
            return slice_skip_prefix(ret_value, "=");
        }
    }
    return metadata_find(map, kind, name, ret_value);
}

/* --- The arguments of a queue --- */

enum argument_id {
    QUEUE_TYPE,
    EXPIRES,
    MESSAGE_TTL,
    MAX_LENGTH,
    MAX_LENGTH_BYTES,
    MAX_PRIORITY,
    ON_OVERFLOW,
    DELIVERY_LIMIT,
    SINGLE_ACTIVE,
    DEAD_EXCHANGE,
    DEAD_KEY,
    DEAD_STRATEGY,
    CONSUMER_TIMEOUT,
    RETRY_TYPE,
    RETRY_MIN,
    RETRY_MAX,
};

#define ARGUMENT_WORDS       4
#define DISCONNECTED_TIMEOUT "x-consumer-disconnected-timeout"

/* clang-format off */
static const struct argument_info {
    const char *name;
    enum argument_type type;
    const char *rule;
    int64_t min, max;                  /* The range of an integer. */
    const char *words[ARGUMENT_WORDS]; /* The values of a text, if they are limited. */
    const char *attribute;             /* The stored name, if it differs. */
} ARGUMENTS[QUEUE_ARGUMENTS] = {
    [QUEUE_TYPE] = {QUEUE_TYPE_ARGUMENT, ARGUMENT_TEXT, "must be 'classic' or 'quorum'",
        .words = {"classic", "quorum"}},
    [EXPIRES] = {"x-expires", ARGUMENT_INTEGER, "must be an integer from 1 to 315360000000",
        .min = 1, .max = WAIT_TTL_MAX_MS, .attribute = METADATA_EXPIRES_MS},
    [MESSAGE_TTL] = {DECLARATION_MESSAGE_TTL, ARGUMENT_INTEGER,
        "must be an integer from 0 to 315360000000", .max = WAIT_TTL_MAX_MS},
    [MAX_LENGTH] = {"x-max-length", ARGUMENT_INTEGER,
        "must be an integer of at least 0", .max = INT64_MAX},
    [MAX_LENGTH_BYTES] = {"x-max-length-bytes", ARGUMENT_INTEGER,
        "must be an integer of at least 0", .max = INT64_MAX},
    [MAX_PRIORITY] = {"x-max-priority", ARGUMENT_INTEGER,
        "must be an integer from 0 to 255", .max = UINT8_MAX},
    [ON_OVERFLOW] = {DECLARATION_OVERFLOW, ARGUMENT_TEXT, "must be 'drop-head' or 'reject-publish'",
        .words = {"drop-head", "reject-publish"}},
    [DELIVERY_LIMIT] = {"x-delivery-limit", ARGUMENT_INTEGER,
        "must be an integer", .min = INT64_MIN, .max = INT64_MAX,
        .attribute = METADATA_DELIVERY_LIMIT},
    [SINGLE_ACTIVE] = {"x-single-active-consumer", ARGUMENT_BOOLEAN, .rule = "must be a boolean"},
    [DEAD_EXCHANGE] = {"x-dead-letter-exchange", ARGUMENT_TEXT,
        "must be a UTF-8 string of at most 255 bytes", .attribute = METADATA_FORWARD_EXCHANGE},
    [DEAD_KEY] = {"x-dead-letter-routing-key", ARGUMENT_TEXT,
        "must be a UTF-8 string of at most 255 bytes", .attribute = METADATA_FORWARD_KEY},
    [DEAD_STRATEGY] = {"x-dead-letter-strategy", ARGUMENT_TEXT,
        "must be 'at-most-once' or '" FORWARD_AT_LEAST_ONCE "'",
        .words = {"at-most-once", FORWARD_AT_LEAST_ONCE}, .attribute = METADATA_FORWARD_STRATEGY},
    [CONSUMER_TIMEOUT] = {"x-consumer-timeout", ARGUMENT_INTEGER,
        "must be an integer of at least 0", .max = INT64_MAX},
    [RETRY_TYPE] = {"x-delayed-retry-type", ARGUMENT_TEXT,
        "must be 'disabled', 'all', 'failed' or 'returned'",
        .words = {"disabled", "all", "failed", "returned"}},
    [RETRY_MIN] = {"x-delayed-retry-min", ARGUMENT_INTEGER,
        "must be an integer of at least 0", .max = INT64_MAX},
    [RETRY_MAX] = {"x-delayed-retry-max", ARGUMENT_INTEGER,
        "must be an integer of at least 0", .max = INT64_MAX},
};
/* clang-format on */

bool
declaration_knows_argument(struct slice name, bool is_topic)
{
    if (is_topic)
        return slice_equal_text(name, METADATA_ALTERNATE) ||
               slice_equal_text(name, METADATA_DELAYED_TYPE);
    for (unsigned i = 0; i < QUEUE_ARGUMENTS; i++)
        if (slice_equal_text(name, ARGUMENTS[i].name))
            return true;
    return false;
}

bool
declaration_add_argument(struct queue_declaration *d, struct slice name, struct argument value)
{
    for (unsigned i = 0; i < QUEUE_ARGUMENTS; i++) {
        if (slice_equal(name, slice_from_text(ARGUMENTS[i].name))) {
            d->arguments[i] = value;
            return true;
        }
    }
    d->has_disconnected_timeout |= slice_equal_text(name, DISCONNECTED_TIMEOUT);
    identity_add_name(d->ignored, sizeof d->ignored, name);
    return false;
}

struct slice
declaration_argument_name(struct slice attribute)
{
    for (unsigned i = 0; i < QUEUE_ARGUMENTS; i++)
        if (ARGUMENTS[i].attribute != NULL &&
            slice_equal(attribute, slice_from_text(ARGUMENTS[i].attribute)))
            return slice_from_text(ARGUMENTS[i].name);
    return attribute;
}

bool
declaration_affects_messages(struct slice attribute, enum setting_id *ret_setting)
{
    static const enum setting_id settings[QUEUE_ARGUMENTS] = {
        [EXPIRES] = SETTING_DELETE_UNUSED_SECS,
        [MESSAGE_TTL] = SETTING_MESSAGE_TTL_MS,
        [MAX_LENGTH] = SETTING_MAX_LENGTH,
        [MAX_LENGTH_BYTES] = SETTING_MAX_LENGTH_BYTES,
        [MAX_PRIORITY] = SETTING_MAX_PRIORITY,
        [ON_OVERFLOW] = SETTING_ON_OVERFLOW,
        [DELIVERY_LIMIT] = SETTING_MAX_DELIVERIES,
        [SINGLE_ACTIVE] = SETTING_DISPATCH,
        [CONSUMER_TIMEOUT] = SETTING_ACK_TIMEOUT_SECS,
        [RETRY_TYPE] = SETTING_RETRY_DELAY_SECS,
        [RETRY_MIN] = SETTING_RETRY_DELAY_SECS,
        [RETRY_MAX] = SETTING_RETRY_DELAY_MAX_SECS,
        /* dead-letter-queue is no equivalent, because it gets no expired or dropped messages. */
        [DEAD_EXCHANGE] = SETTING_COUNT,
        [DEAD_KEY] = SETTING_COUNT,
    };
    const struct slice name = declaration_argument_name(attribute);
    *ret_setting = SETTING_COUNT;
    for (unsigned i = 0; i < QUEUE_ARGUMENTS; i++) {
        /* A strategy has no effect without the exchange, which counts itself. */
        if (i != QUEUE_TYPE && i != DEAD_STRATEGY && slice_equal_text(name, ARGUMENTS[i].name)) {
            *ret_setting = settings[i];
            return true;
        }
    }
    return slice_equal_text(name, METADATA_ALTERNATE) ||
           slice_equal_text(name, METADATA_DELAYED_TYPE);
}

static bool
is_word(const struct argument *a, const char *word)
{
    return a->type == ARGUMENT_TEXT && slice_equal(a->text, slice_from_text(word));
}

static bool
is_valid(const struct argument_info *info, const struct argument *a)
{
    if (a->type != info->type)
        return a->type == ARGUMENT_ABSENT;
    for (unsigned i = 0; i < ARGUMENT_WORDS && info->words[i] != NULL; i++)
        if (is_word(a, info->words[i]))
            return true;
    if (a->type == ARGUMENT_TEXT)
        return info->words[0] == NULL && a->text.size <= ORIGINAL_NAME_BYTES &&
               utf8_is_valid(a->text);
    return a->type == ARGUMENT_BOOLEAN || (a->number >= info->min && a->number <= info->max);
}

static const struct argument_info *
find_argument(const char *name)
{
    for (unsigned i = 0; i < QUEUE_ARGUMENTS; i++)
        if (strcmp(name, ARGUMENTS[i].name) == 0)
            return &ARGUMENTS[i];
    return NULL;
}

const char *
declaration_check_argument(const char *name, struct argument value)
{
    /* The only other argument is the alternate exchange, which is a name too. */
    const struct argument_info *info = find_argument(name);
    info = info != NULL ? info : &ARGUMENTS[DEAD_EXCHANGE];
    return is_valid(info, &value) ? NULL : info->rule;
}

const char *
declaration_attribute_name(const char *name)
{
    const struct argument_info *info = find_argument(name);
    return info != NULL && info->attribute != NULL ? info->attribute : name;
}

bool
declaration_takes_default_type(const struct api_request *r)
{
    struct slice value, type = slice_from_text("");
    bool has_type = find_change(r, slice_from_text(QUEUE_TYPE_ARGUMENT), &type);
    return !name_is_topic(slice_of(r->queue, r->queue_size)) && !has_type && type.size == 0 &&
           find_change(r, slice_from_text(METADATA_DURABLE), &value) &&
           !find_change(r, slice_from_text(METADATA_AUTO_DELETE), &value);
}

bool
declaration_is_quorum(struct slice map)
{
    return slice_equal_text(metadata_attribute(map, QUEUE_TYPE_ARGUMENT), "quorum");
}

void
declaration_put_default_quorum(struct bytes *changes)
{
    metadata_put_change(changes, METADATA_DEFAULT, METADATA_ATTRIBUTE,
                        slice_from_text(QUEUE_TYPE_ARGUMENT), slice_from_text("quorum"));
    metadata_put_change(changes, METADATA_DEFAULT, METADATA_ATTRIBUTE,
                        slice_from_text(METADATA_DECLARED_PREFIX QUEUE_TYPE_ARGUMENT),
                        slice_from_text("=" QUEUE_TYPE_ANY));
}

/* As in RabbitMQ, an absent argument differs from its default, except for the queue type. */
static void
put_argument(struct api_request *r, enum argument_id id, const struct argument *a)
{
    char digits[24];
    struct slice value = a->text;
    if (a->type == ARGUMENT_INTEGER) {
        (void)snprintf(digits, sizeof digits, "%" PRId64, a->number);
        value = slice_from_text(digits);
    } else if (a->type == ARGUMENT_BOOLEAN) {
        value = slice_from_text(a->number != 0 ? "true" : "false");
    }
    bool is_absent = a->type == ARGUMENT_ABSENT || (id == QUEUE_TYPE && is_word(a, "classic"));
    if (id == CONSUMER_TIMEOUT) { /* RabbitMQ does not compare it. */
        if (!is_absent)
            put_change(r, METADATA_DEFAULT, ARGUMENTS[id].name, value);
        return;
    }
    /* The value of a removal shows whether the client has stated the type classic. */
    put_change(r, is_absent ? METADATA_REMOVE : METADATA_SET,
               ARGUMENTS[id].attribute != NULL ? ARGUMENTS[id].attribute : ARGUMENTS[id].name,
               a->type != ARGUMENT_ABSENT ? value : slice_of(NULL, 0));
}

static void
set_if_given(struct api_request *r, enum setting_id id, const struct argument *a)
{
    if (a->type != ARGUMENT_ABSENT)
        declaration_set(r, id, (uint64_t)a->number);
}

/* Converts an argument in milliseconds to seconds, rounding up. */
static uint64_t
seconds_of(const struct argument *a)
{
    return ((uint64_t)a->number + 999) / 1000;
}

/* Every requeue by a consumer is a failure here, so the types that enable the delay are alike.
 * With a type, the maximum defaults to the minimum, as in RabbitMQ. Without one, the delay grows,
 * as in LavinMQ. */
static void
put_back_off(struct api_request *r, const struct argument *a)
{
    bool has_max = a[RETRY_MAX].type != ARGUMENT_ABSENT;
    uint64_t max_secs = seconds_of(&a[has_max ? RETRY_MAX : RETRY_MIN]);
    uint64_t first_secs =
        is_word(&a[RETRY_TYPE], "disabled") ? 0 : min_u64(seconds_of(&a[RETRY_MIN]), max_secs);
    declaration_set(r, SETTING_RETRY_DELAY_SECS, first_secs);
    if (first_secs > 0 && (has_max || a[RETRY_TYPE].type != ARGUMENT_ABSENT))
        declaration_set(r, SETTING_RETRY_DELAY_MAX_SECS, max_secs);
}

/* The broker caps each value at the maximum of its setting. */
static void
put_settings(struct api_request *r, const struct argument *a)
{
    bool is_quorum = is_word(&a[QUEUE_TYPE], "quorum");
    declaration_set(r, SETTING_MAX_PRIORITY, is_quorum ? MAX_PRIORITY_QUORUM : 0);
    if (is_quorum)
        declaration_set(r, SETTING_MAX_DELIVERIES, QUORUM_DELIVERY_LIMIT + 1);
    set_if_given(r, SETTING_MESSAGE_TTL_MS, &a[MESSAGE_TTL]);
    set_if_given(r, SETTING_MAX_LENGTH, &a[MAX_LENGTH]);
    set_if_given(r, SETTING_MAX_LENGTH_BYTES, &a[MAX_LENGTH_BYTES]);
    set_if_given(r, SETTING_MAX_PRIORITY, &a[MAX_PRIORITY]);
    /* A length limit from the node's defaults drops no message unless the operator says so. */
    if (a[MAX_LENGTH].type != ARGUMENT_ABSENT || a[MAX_LENGTH_BYTES].type != ARGUMENT_ABSENT ||
        a[ON_OVERFLOW].type != ARGUMENT_ABSENT)
        declaration_set(r, SETTING_ON_OVERFLOW,
                        is_word(&a[ON_OVERFLOW], "reject-publish") ? ON_OVERFLOW_REJECT
                                                                   : ON_OVERFLOW_DROP_HEAD);
    if (a[DELIVERY_LIMIT].type != ARGUMENT_ABSENT)
        declaration_set(r, SETTING_MAX_DELIVERIES,
                        a[DELIVERY_LIMIT].number < 0 ? SETTING_NO_LIMIT
                                                     : (uint64_t)a[DELIVERY_LIMIT].number + 1);
    declaration_set(r, SETTING_EXHAUST_ON, EXHAUST_ON_FAILURE);
    put_back_off(r, a);
    /* The client's exchange takes precedence over a `discard` in the node's defaults. */
    if (a[DEAD_EXCHANGE].type != ARGUMENT_ABSENT) {
        declaration_set(r, SETTING_ON_REJECT, POLICY_AUTO);
        declaration_set(r, SETTING_ON_EXHAUSTED, POLICY_AUTO);
    }
    if (a[CONSUMER_TIMEOUT].type != ARGUMENT_ABSENT)
        declaration_set(r, SETTING_ACK_TIMEOUT_SECS, max_u64(seconds_of(&a[CONSUMER_TIMEOUT]), 1));
    if (a[SINGLE_ACTIVE].number != 0)
        declaration_set(r, SETTING_DISPATCH, DISPATCH_SINGLE_ACTIVE);
}

/* RabbitMQ removes line breaks from a name. Keeping them would lose the messages of the publishers that
 * use the name without them. A stored name has none, so such a name is in METADATA_ORIGINAL_NAME. */
struct argument_error
declaration_check_name(const struct api_request *r)
{
    struct reader changes = reader_of(slice_of(r->changes.data, r->changes.size));
    enum metadata_change change;
    struct metadata_entry e;
    while (metadata_next_change(&changes, &change, &e))
        if (slice_equal_text(e.name, METADATA_ORIGINAL_NAME) && e.kind == METADATA_ATTRIBUTE &&
            (memchr(e.value.data, '\n', e.value.size) || memchr(e.value.data, '\r', e.value.size)))
            return (struct argument_error){"name", "must not contain a line break"};
    return (struct argument_error){NULL, NULL};
}

struct argument_error
declaration_put_queue(struct api_request *r, const struct queue_declaration *d)
{
    const struct argument *a = d->arguments;
    const struct argument_error error = declaration_check_name(r);
    if (error.name != NULL)
        return error;
    for (unsigned i = 0; i < QUEUE_ARGUMENTS; i++)
        if (!is_valid(&ARGUMENTS[i], &a[i]))
            return (struct argument_error){ARGUMENTS[i].name, ARGUMENTS[i].rule};
    if (d->has_disconnected_timeout)
        return (struct argument_error){DISCONNECTED_TIMEOUT, "is not supported: remove it"};
    if (a[DEAD_KEY].type != ARGUMENT_ABSENT && a[DEAD_EXCHANGE].type == ARGUMENT_ABSENT)
        return (struct argument_error){ARGUMENTS[DEAD_KEY].name, "needs x-dead-letter-exchange"};
    declaration_put_flag(r, METADATA_DURABLE, d->is_durable && !d->is_exclusive);
    declaration_put_flag(r, METADATA_EXCLUSIVE, d->is_exclusive);
    declaration_put_flag(r, METADATA_AUTO_DELETE, d->is_auto_delete);
    for (enum argument_id id = 0; id < QUEUE_ARGUMENTS; id++)
        if (id != QUEUE_TYPE || !d->has_any_type)
            put_argument(r, id, &a[id]);
        else if (is_word(&a[id], "quorum"))
            declaration_put_default_quorum(&r->changes);
        else
            put_change(r, METADATA_DEFAULT, QUEUE_TYPE_ARGUMENT, slice_from_text(QUEUE_TYPE_ANY));
    declaration_put_ignored(r, d->ignored);
    put_settings(r, a);
    return (struct argument_error){NULL, NULL};
}

const char *
declaration_read_argument(struct slice map, unsigned index, struct argument *ret_value)
{
    const struct argument_info *info = &ARGUMENTS[index];
    struct slice name = slice_from_text(info->attribute != NULL ? info->attribute : info->name);
    *ret_value = (struct argument){.type = ARGUMENT_ABSENT};
    if (!metadata_find(map, METADATA_ATTRIBUTE, name, &ret_value->text))
        return info->name;
    ret_value->type = info->type;
    if (info->type != ARGUMENT_INTEGER ||
        json_plain_integer(ret_value->text, &ret_value->number) != ST_OK)
        ret_value->number = slice_equal_text(ret_value->text, "true");
    return info->name;
}

void
declaration_read_settings(struct slice map, struct api_request *r)
{
    struct argument arguments[QUEUE_ARGUMENTS];
    for (unsigned i = 0; i < QUEUE_ARGUMENTS; i++)
        (void)declaration_read_argument(map, i, &arguments[i]);
    put_settings(r, arguments);
}

bool
declaration_expects_rejections(struct slice map)
{
    struct argument a;
    (void)declaration_read_argument(map, ON_OVERFLOW, &a);
    return is_word(&a, "reject-publish");
}
