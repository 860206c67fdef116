/* Follows the objects, settings, bindings, access keys and schedules, and checks who may change them. */
#include "tests/model/spec/state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DAY_MS UINT64_C(86400000)

#define SET_TEXT(array, text)                                                                      \
    (void)snprintf(array, sizeof(array), "%s", (text) != NULL ? (text) : "")

static const struct {
    const char *name;
    const char *alias; /* The argument of AMQP 0-9-1 or the attribute of SQS. */
    uint64_t scale, standard;
    bool zero_is_unlimited;
} SETTING_TABLE[SETTINGS] = {
    [MAX_MESSAGES] = {"max-messages", NULL, 1, UNLIMITED, false},
    [MAX_MESSAGE_BYTES] = {"max-message-bytes", "MaximumMessageSize", 1, UNLIMITED, false},
    [MAX_LENGTH] = {"max-length", "x-max-length", 1, UNLIMITED, false},
    [MAX_LENGTH_BYTES] = {"max-length-bytes", "x-max-length-bytes", 1, UNLIMITED, false},
    [ON_OVERFLOW] = {"on-overflow", "x-overflow", 1, OTHER_WORD, false},
    [MAX_DELIVERIES] = {"max-deliveries", NULL, 1, AUTO, true},
    [EXHAUST_ON] = {"exhaust-on", NULL, 1, OTHER_WORD, false},
    [ON_EXHAUSTED] = {"on-exhausted", NULL, 1, AUTO, false},
    [ON_REJECT] = {"on-reject", NULL, 1, AUTO, false},
    [RETRY_DELAY] = {"retry-delay-secs", NULL, 1000, 0, false},
    [RETRY_DELAY_MAX] = {"retry-delay-max-secs", NULL, 1000, 3600000, false},
    [DELAY] = {"delay-secs", "DelaySeconds", 1000, 0, false},
    [RETENTION] = {"retention-secs", "MessageRetentionPeriod", 1000, UNLIMITED, true},
    [DLQ_RETENTION] = {"dlq-retention-secs", NULL, 1000, UNLIMITED, true},
    [MESSAGE_TTL] = {"message-ttl-ms", "x-message-ttl", 1, UNLIMITED, false},
    [DELETE_UNUSED] = {"delete-unused-secs", NULL, 1000, UNLIMITED, true},
    [X_EXPIRES] = {"x-expires", NULL, 1, UNLIMITED, false},
    [LEASE] = {"lease-secs", "VisibilityTimeout", 1000, 30000, false},
    [ACK_TIMEOUT] = {"ack-timeout-secs", NULL, 1000, UNLIMITED, true},
    [SESSION_TIMEOUT] = {"saved-session-timeout-secs", NULL, 1000, 10000, false},
    [MAX_CAPACITY] = {"max-subscriber-capacity", NULL, 1, UNLIMITED, false},
    [DISPATCH] = {"dispatch", NULL, 1, AUTO, false},
    [KEY_MODE] = {"key-mode", NULL, 1, OTHER_WORD, false},
    [KEY_LIMIT] = {"key-limit", NULL, 1, AUTO, false},
    [MAX_PRIORITY] = {"max-priority", "x-max-priority", 1, UNLIMITED, false},
    [RATE] = {"delivery-rate", NULL, 1, UNLIMITED, false},
    [BURST] = {"delivery-burst", NULL, 1, 0, false},
    [KEY_RATE] = {"key-delivery-rate", NULL, 1, UNLIMITED, false},
    [KEY_BURST] = {"key-delivery-burst", NULL, 1, 0, false},
    [DEDUP_WINDOW] = {"dedup-window-secs", NULL, 1000, 300000, false},
    [DEDUP_SCOPE] = {"dedup-scope", NULL, 1, OTHER_WORD, false},
    [DEFAULT_DURABILITY] = {"default-durability", NULL, 1, 2, false},
    [ARCHIVE_DAYS] = {"archive-days", NULL, DAY_MS, 7 * DAY_MS, false},
    [ARCHIVE_MAX_BYTES] = {"archive-max-bytes", NULL, 1, UNLIMITED, false},
    [EXPECT_DROPS] = {"expect-drops", NULL, 1, OTHER_WORD, false},
};

/* --- Access keys --- */

struct key *
key_named(const char *name)
{
    struct key *k = model.keys;
    if (name == NULL)
        return NULL;
    while (k->name[0] != '\0' && strcmp(k->name, name) != 0)
        k++;
    SET_TEXT(k->name, name);
    return k;
}

bool
has_permission(const struct object *o, unsigned permissions)
{
    return key_has_permission(key_named(model.line->key), o, permissions);
}

bool
key_has_permission(const struct key *k, const struct object *o, unsigned permissions)
{
    unsigned inherited = k != NULL && o->owner != NULL ? k->on[o->owner - model.objects] : 0;
    inherited &= ~(unsigned)MAY_PUBLISH;
    return k == NULL ||
           (k->exists && ((k->on_all | k->on[o - model.objects] | inherited) & permissions));
}

void
require_permission(const struct object *o, unsigned permissions)
{
    REQUIRE(has_permission(o, permissions), "Permitted", "the key lacks a permission on %s",
            o->name);
}

static void
set_key(struct key *k, const struct line *l)
{
    k->is_changed |= k->was_created;
    k->exists = k->was_created = true;
    k->has_quota = k->has_quota || strstr(l->text, " max-") != NULL;
    if (line_has(l, "--allow")) {
        k->on_all = 0;
        memset(k->on, 0, sizeof k->on);
    }
    for (unsigned i = 0; i < l->count; i++) {
        char name[NAME_BYTES];
        const char *rule = l->words[i + 1];
        if (strcmp(l->words[i], "--allow") != 0)
            continue;
        rule += strncmp(rule, "topics/", 7) == 0 ? 7 : 0;
        (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(rule, ":"), rule);
        *(name[0] == '*' ? &k->on_all : &k->on[object_named(name) - model.objects]) |=
            (strstr(rule, "publish") ? MAY_PUBLISH : 0) |
            (strstr(rule, "consume") ? MAY_CONSUME : 0) |
            (strstr(rule, "manage") ? MAY_MANAGE : 0) | (strstr(rule, "admin") ? MAY_ADMIN : 0);
    }
}

/* --- Objects and settings --- */

struct object *
object_named(const char *name)
{
    EACH_OBJECT (o)
        if (strcmp(o->name, name) == 0)
            return o;
    REQUIRE(model.object_count < OBJECT_MAX, "Script", "it has too many names");
    struct object *o = &model.objects[model.object_count];
    SET_TEXT(o->name, name);
    o->bit = UINT32_C(1) << model.object_count++;
    return o;
}

static uint64_t
parse_value(enum setting id, const char *text)
{
    static const char *const words[] = {"unlimited", "auto",    "discard", "drop-head",
                                        "delivery",  "ordered", "limit",   "single-active",
                                        "key",       "quorum",  "fair",    "yes"};
    uint64_t number = strtoull(text, NULL, 10);
    if (text[0] >= '0' && text[0] <= '9')
        return number == 0 && SETTING_TABLE[id].zero_is_unlimited
                   ? UNLIMITED
                   : number * SETTING_TABLE[id].scale;
    for (unsigned i = 0; i < COUNT_OF(words); i++)
        if (strcmp(text, words[i]) == 0)
            return WORD(i);
    return OTHER_WORD;
}

static struct object *
dead_letter_queue_in(const char *value)
{
    char name[NAME_BYTES];
    (void)snprintf(name, sizeof name, "%.*s", (int)strcspn(value, ":"), value);
    return name[0] != '\0' ? object_named(name) : NULL;
}

static void
set_dead_letter_queue(struct object *q, const char *value)
{
    q->dead_letter_queue = dead_letter_queue_in(value);
    q->has_lost_destination = false;
    q->target_creator = q->exchange == NULL ? key_named(model.line->key) : q->target_creator;
    const struct object *to = q->dead_letter_queue;
    if (to == NULL)
        return;
    require_permission(to, MAY_PUBLISH);
    REQUIRE(to->owner == NULL || to->owner == q || to == q, "Permitted",
            "%s is the dead-letter queue of a dedicated queue", to->name);
}

static void
change_settings(struct object *o, const struct line *l)
{
    const char *text;
    for (enum setting id = 0; id < SETTINGS; id++)
        if ((text = line_text(l, SETTING_TABLE[id].name)) != NULL ||
            (SETTING_TABLE[id].alias != NULL &&
             (text = line_text(l, SETTING_TABLE[id].alias)) != NULL))
            o->settings[id] = parse_value(id, text);
    /* Format version 1 stores key-limit=1 as the default. */
    if (!model.has_trash && o->settings[KEY_LIMIT] == 1)
        o->settings[KEY_LIMIT] = AUTO;
    if ((text = line_text(l, "dead-letter-queue")) != NULL)
        set_dead_letter_queue(o, text);
    if ((text = line_text(l, "RedrivePolicy")) != NULL) {
        set_dead_letter_queue(o, text);
        bool has_limit = text[0] != '\0' && o->dead_letter_queue != o;
        o->dead_letter_queue = has_limit ? o->dead_letter_queue : NULL;
        o->settings[MAX_DELIVERIES] = has_limit ? strtoull(strchr(text, ':') + 1, NULL, 10) : AUTO;
        o->settings[EXHAUST_ON] = has_limit ? ON_DELIVERY : OTHER_WORD;
    }
    if ((text = line_text(l, "RedriveAllowPolicy")) != NULL)
        o->allowed_source = object_named(text);
    o->ttl_set_ms = line_has(l, "message-ttl-ms") ? model.now_ms : o->ttl_set_ms;
    o->earlier_ttl_count = line_has(l, "message-ttl-ms") ? 0 : o->earlier_ttl_count;
    if (line_has(l, "on-overflow"))
        o->keeps_rejecting = o->settings[ON_OVERFLOW] != DROP_HEAD;
    o->has_changed_dedup_scope |= line_is(l, "queue set") && line_has(l, "dedup-scope");
    o->operator_ms = 0;
    if (o->settings[KEY_MODE] == OTHER_WORD && o->settings[KEY_RATE] != UNLIMITED)
        o->settings[KEY_MODE] = AUTO;
    o->has_used_keys |= (line_has(l, "key-mode") && strstr(l->text, "key-mode=none") == NULL) ||
                        o->settings[KEY_RATE] != UNLIMITED;
    memset(o->buckets, 0, sizeof o->buckets);
    EACH_COPY (c, o)
        c->is_unordered |= line_has(l, "max-priority");
}

static void
create(struct object *o)
{
    struct object fresh = {.bit = o->bit,
                           .exists = true,
                           .creator = key_named(model.line->key),
                           .created_ms = model.now_ms,
                           .used_ms = model.now_ms};
    memcpy(fresh.name, o->name, sizeof fresh.name);
    for (enum setting id = 0; id < SETTINGS; id++)
        fresh.settings[id] = SETTING_TABLE[id].standard;
    if (strstr(o->name, ".fifo") != NULL)
        fresh.settings[KEY_MODE] = ORDERED;
    *o = fresh;
}

/* A key that connects an object to an exchange can read its messages and publish there. The default
 * exchange without a routing key stands for all queues, and only a rule for all matches its name. */
static bool
may_connect(const struct object *o)
{
    const char *route = line_text(model.line, "x-dead-letter-routing-key");
    return has_permission(o, MAY_CONSUME) &&
           has_permission(o->exchange->name[0] != '\0' ? o->exchange
                                                       : object_named(route != NULL ? route : ""),
                          MAY_PUBLISH);
}

/* The server may delete and create a holding queue whenever it is empty, so the model keeps it. */
static struct object *
holding_queue_of(struct object *exchange)
{
    char name[sizeof SCRIPT_HOLDING_PREFIX + NAME_BYTES];
    (void)snprintf(name, sizeof name, SCRIPT_HOLDING_PREFIX "%s", exchange->name);
    struct object *q = object_named(name);
    if (!q->exists)
        create(q);
    q->exchange = exchange;
    q->settings[MESSAGE_TTL] = q->settings[MAX_PRIORITY] = 0;
    q->stops_ttl = true;
    return q;
}

static void
declare(struct object *o, const struct line *l)
{
    const char *exchange =
        line_text(l, script_is_topic(o->name) ? "alternate-exchange" : "x-dead-letter-exchange");
    require_permission(o, MAY_PUBLISH | MAY_CONSUME);
    o->is_declared = true;
    o->is_auto_delete = line_has(l, "auto-delete");
    o->exclusive_to = line_has(l, "exclusive") ? l->client : 0;
    o->holding = line_has(l, "x-delayed-type") ? holding_queue_of(o) : NULL;
    SET_TEXT(o->type, line_text(l, o->holding != NULL ? "x-delayed-type" : "type"));
    SET_TEXT(o->dead_letter_key, line_text(l, "x-dead-letter-routing-key"));
    if (strstr(l->text, " x-max-length") != NULL)
        o->settings[ON_OVERFLOW] = DROP_HEAD;
    bool is_unlimited = strstr(l->text, " x-delivery-limit=-1") != NULL;
    o->has_delivery_limit = line_has(l, "x-delivery-limit") && !is_unlimited;
    bool is_quorum = o->is_quorum =
        strstr(l->text, " x-queue-type=quorum") != NULL ||
        (model.defaults_to_quorum && !script_is_topic(o->name) && !line_has(l, "x-queue-type") &&
         !o->is_auto_delete && o->exclusive_to == 0);
    o->settings[MAX_PRIORITY] = is_quorum ? QUORUM : 0;
    if (is_unlimited)
        o->settings[MAX_DELIVERIES] = UNLIMITED;
    else if (o->has_delivery_limit || is_quorum)
        o->settings[MAX_DELIVERIES] = line_number(l, "x-delivery-limit", 20) + 1;
    if (line_has(l, "x-consumer-timeout"))
        o->settings[ACK_TIMEOUT] =
            MAX_OF((line_number(l, "x-consumer-timeout", 0) + 999) / 1000, 1) * 1000;
    if (line_has(l, "x-single-active-consumer"))
        o->settings[DISPATCH] = SINGLE_ACTIVE;
    o->exchange = exchange != NULL ? object_named(exchange) : NULL;
    o->target_creator = o->creator;
    REQUIRE(o->exchange == NULL || may_connect(o), "Permitted",
            "the key may not connect %s to its exchange", o->name);
}

static void
dedicate(struct object *q)
{
    char name[NAME_BYTES + 4];
    (void)snprintf(name, sizeof name, "%s.dlq", q->name);
    create(q->dead_letter_queue = object_named(name));
    q->dead_letter_queue->owner = q;
    q->settings[LEASE] = 60000;
    q->settings[MAX_DELIVERIES] = 5;
    q->settings[KEY_MODE] = ORDERED;
    q->settings[DLQ_RETENTION] = 14 * DAY_MS;
}

/* Returns true if the line names the object's target, and its key could have set that. */
static bool
repeats_target(const struct object *o, const struct line *l)
{
    const struct object *to = o->dead_letter_queue;
    const char *text = line_text(l, l->by == BY_SQS ? "RedrivePolicy" : "dead-letter-queue");
    if (l->by == BY_AMQP091)
        return (o->declared.has[KEY_EXCHANGE] || o->declared.has[KEY_ALTERNATE]) &&
               o->exchange != NULL && may_connect(o);
    return text != NULL && to != NULL && to == dead_letter_queue_in(text) &&
           has_permission(to, MAY_PUBLISH);
}

/* A repeated creation takes over the target that it names. */
static void
create_unless_present(struct object *o, const struct line *l)
{
    if (o->exists) {
        if (repeats_target(o, l))
            o->target_creator = key_named(l->key);
        return;
    }
    create(o);
    if (l->by == BY_AMQP091)
        declare(o, l);
    else
        require_permission(o, MAY_ADMIN);
    if (l->by == BY_SQS)
        o->settings[RETENTION] = 4 * DAY_MS;
    if (l->by == BY_SQS && o->settings[KEY_MODE] != ORDERED)
        o->settings[KEY_MODE] = AUTO;
    o->has_used_keys = l->by == BY_SQS;
    if (line_is(l, "subscription"))
        dedicate(o);
    change_settings(o, l);
    if (l->by == BY_AMQP091)
        policies_declare(o, l);
    if (line_is(l, "subscription"))
        o->dead_letter_queue->settings[MAX_MESSAGES] = o->settings[MAX_MESSAGES];
}

/* --- Bindings --- */

static const char *
color_in(const struct line *l)
{
    const char *condition = strstr(l->text, "color");
    return condition == NULL ? "" : strstr(condition, "blue") != NULL ? "blue" : "red";
}

/* A topic has one subscription for each queue, and an exchange one binding for each condition. */
static struct binding *
find_binding(const struct object *from, const struct object *to, const struct line *l)
{
    const char *route = line_has(l, "route") ? line_text(l, "route") : "";
    EACH_IN (b, model.bindings)
        if (b->from == from && b->to == to &&
            (from == NULL || from->name[0] == 't' ||
             (!strcmp(b->route, route) && !strcmp(b->color, color_in(l)))))
            return b;
    return NULL;
}

/* A new filter applies to the lag, whose start the model does not know. */
static void
set_filter(struct binding *b, const struct line *l)
{
    SET_TEXT(b->route, line_text(l, l->by == BY_OPERATOR ? "--prefix" : "route"));
    SET_TEXT(b->color, color_in(l));
    b->to->tasks[DO_REPLAY].count_min = 0;
    for (struct archived *a = model.archive + b->first; a < model.archive + model.archive_count;
         a++) {
        if (a->topic != b->from || (a->received & b->to->bit))
            continue;
        bool selects = binding_selects(b, &a->content, a->subject);
        a->allowed = selects ? a->allowed | b->to->bit : a->allowed & ~b->to->bit;
        a->owed &= selects ? UINT32_MAX : ~b->to->bit;
    }
}

bool
keeps_waiting_messages(const struct object *q)
{
    return q->settings[MAX_LENGTH] > 0 && q->settings[MAX_LENGTH_BYTES] > 0 &&
           (q->settings[MESSAGE_TTL] > 0 || q->exchange != NULL);
}

static void
bind_objects(struct object *from, struct object *to, const struct line *l)
{
    struct binding *b = find_binding(from, to, l);
    const struct key *key = key_named(l->key);
    if (from->name[0] == 't') {
        require_permission(from, MAY_MANAGE | MAY_ADMIN);
        if (b != NULL && l->by == BY_SQS) { /* The client changes only the filter policy. */
            set_filter(b, l);
            return;
        }
        require_permission(to, MAY_MANAGE | MAY_ADMIN);
    } else {
        bool is_own = b != NULL || (to->creator == key && !script_is_topic(to->name));
        require_permission(from, MAY_CONSUME);
        require_permission(to, MAY_PUBLISH | (is_own ? MAY_CONSUME : 0));
    }
    if (b == NULL) {
        b = find_binding(NULL, NULL, l);
        REQUIRE(b != NULL, "Script", "it has too many bindings");
        *b = (struct binding){from, to, .first = line_has(l, "--from") ? 0 : model.archive_count,
                              .outlives_queue = l->by == BY_SQS};
        REQUIRE(!line_has(l, "--from") || keeps_waiting_messages(to), "Honest",
                "%s cannot keep the archived messages that it has asked for", to->name);
        EACH_ARCHIVED (a)
            a->received &= a->topic == from ? ~to->bit : UINT32_MAX;
        set_filter(b, l);
        EACH_ARCHIVED (a)
            if (a->topic == from) {
                a->owed |= a->is_certain ? a->allowed & to->bit : 0;
                a->requested |= a->allowed & to->bit;
            }
    }
    EACH_IN (other, model.bindings) /* All bindings between two ends are one route. */
        if (other->from == from && other->to == to)
            other->creator = key;
    from->has_been_used = true;
}

/* The first consumer of a JMS subscriber creates its queue. */
static void
subscribe(struct object *q, const struct line *l)
{
    if (!q->exists) {
        create(q);
        q->has_been_used = q->is_auto_delete = !line_has(l, "durable");
        if (!q->is_auto_delete) {
            q->settings[RETENTION] = q->settings[DLQ_RETENTION] = 14 * DAY_MS;
            q->settings[DELETE_UNUSED] = 30 * DAY_MS;
        }
    }
    bind_objects(object_named(line_text(l, "from")), q, l);
}

static void
remove_binding(struct binding *b)
{
    if (b == NULL)
        return;
    EACH_ARCHIVED (a) {
        a->owed &= a->topic == b->from ? ~b->to->bit : UINT32_MAX;
        a->allowed &= a->topic == b->from ? ~b->to->bit : UINT32_MAX;
    }
    *b = (struct binding){0};
}

/* A queue that loses its destination keeps its failed messages from then on. */
static void
keep_failures(struct object *q)
{
    for (enum setting id = ON_EXHAUSTED; id <= ON_REJECT; id++)
        q->settings[id] = q->settings[id] == AUTO ? OTHER_WORD : q->settings[id];
}

/* No limit may delete the messages that the queue would have forwarded. */
static void
keep_forwarded(struct object *q)
{
    q->settings[MESSAGE_TTL] = q->settings[X_EXPIRES] = UNLIMITED;
    q->settings[ON_OVERFLOW] = SETTING_TABLE[ON_OVERFLOW].standard;
    q->earlier_ttl_count = 0;
    q->stops_ttl = true;
}

void
remove_target(struct object *o)
{
    if (o->exchange != NULL && !script_is_topic(o->name))
        keep_forwarded(o);
    o->has_lost_route = true;
    o->exchange = o->dead_letter_queue = NULL;
    o->declared.has[KEY_EXCHANGE] = o->declared.has[KEY_ALTERNATE] = false;
    o->operator_ms = 0;
    keep_failures(o);
}

void
definitions_unbind_key(const struct observation *step)
{
    if (!line_is(model.line, "key delete") || !line_has(model.line, "--unbind") ||
        model.result->status != RESULT_DONE)
        return;
    const struct key *k = key_named(model.line->words[2]);
    EACH_IN (b, model.bindings)
        if (b->creator == k && (step == NULL || (strcmp(b->from->name, step->queue) == 0 &&
                                                 strcmp(b->to->name, step->unbound) == 0))) {
            b->from->has_lost_route = true;
            remove_binding(b);
        }
    EACH_OBJECT (o)
        if ((o->exchange != NULL || o->dead_letter_queue != NULL) && o->target_creator == k &&
            (step == NULL || (strcmp(o->name, step->queue) == 0 && step->unbound[0] == '\0')))
            remove_target(o);
}

static void
change_subscription(struct object *q, const struct line *l)
{
    struct object *topic = object_named(line_has(l, "--topic") ? line_text(l, "--topic") : "");
    struct binding *b = find_binding(topic, q, l);
    if (line_is(l, "subscription create") || line_is(l, "subscription bind")) {
        bind_objects(topic, q, l);
    } else if (line_is(l, "subscription unbind")) {
        REQUIRE(model.result->lag >= lag_of(q, topic), "Honest", "the lag of %s is not reported",
                q->name);
        remove_binding(b);
    } else if (line_is(l, "subscription set") && b != NULL) {
        if (line_has(l, "--prefix") || line_has(l, "--policy") || line_has(l, "--selector"))
            set_filter(b, l);
    } else if (b != NULL &&
               (line_is(l, "subscription pause") || line_is(l, "subscription resume"))) {
        b->was_resumed |= b->is_paused && line_is(l, "subscription resume");
        b->is_paused = line_is(l, "subscription pause");
    }
}

/* --- Schedules --- */

static void
create_schedule(const struct line *l)
{
    struct schedule *s = model.schedules;
    while (s->name[0] != '\0' && strcmp(s->name, l->words[2]) != 0)
        s++;
    *s = (struct schedule){
        .target = object_named(line_text(l, line_has(l, "--queue") ? "--queue" : "--topic")),
        .m = script_message((unsigned)line_number(l, "--body", 0)),
        .every_ms = 1000 * line_number(l, "--every", 3600), /* Scripts use only hourly cron. */
        .skips = strstr(l->text, "--overlap skip") != NULL};
    SET_TEXT(s->name, l->words[2]);
    s->next_ms = model.now_ms + s->every_ms -
                 (line_has(l, "--cron") ? model.now_ms % s->every_ms : ROUNDING_MS);
}

/* A command without a target succeeds only if one schedule with that name remains. */
static void
change_schedule(const struct line *l)
{
    const char *target = line_text(l, line_has(l, "--queue") ? "--queue" : "--topic");
    EACH_IN (s, model.schedules) {
        if (strcmp(s->name, l->words[2]) != 0 ||
            (target != NULL && s->target != object_named(target)))
            continue;
        if (line_is(l, "schedule delete"))
            s->target = NULL;
        else if (line_is(l, "schedule pause") || line_is(l, "schedule resume"))
            s->is_paused = line_is(l, "schedule pause");
    }
}

/* The copies take the last free elements, because the generator controls the first ones. */
static void
copy_schedules(struct object *q, const struct object *original)
{
    EACH_IN (s, model.schedules) {
        if (s->target != original)
            continue;
        struct schedule *copy = &model.schedules[COUNT_OF(model.schedules) - 1];
        for (; copy->target != NULL; copy--)
            REQUIRE(copy > model.schedules, "Script", "it has too many schedules");
        *copy = *s;
        copy->target = q;
        copy->is_paused = true;
    }
}

/* --- Lines --- */

/* The copy does nothing by itself: it has no route, and no limit that removes messages. */
static void
restore_copy(struct object *q, const struct object *original)
{
    static const enum setting removed[] = {RETENTION,     DLQ_RETENTION, MESSAGE_TTL,
                                           X_EXPIRES,     MAX_LENGTH,    MAX_LENGTH_BYTES,
                                           DELETE_UNUSED, ON_OVERFLOW};
    create(q);
    memcpy(q->settings, original->settings, sizeof q->settings);
    memcpy(q->dedup_ids, original->dedup_ids, sizeof q->dedup_ids);
    q->has_changed_dedup_scope = original->has_changed_dedup_scope;
    EACH_IN (id, removed)
        q->settings[*id] = SETTING_TABLE[*id].standard;
    q->creator = original->creator;
    q->is_paused = original->is_paused;
    q->is_declared = original->is_declared;
    q->is_copy = true;
    q->has_delivery_limit = original->has_delivery_limit;
    q->stops_ttl = original->stops_ttl;
    q->has_used_keys = original->has_used_keys;
    if (original->has_lost_destination || original->exchange != NULL ||
        original->dead_letter_queue != NULL)
        keep_failures(q);
    copy_schedules(q, original);
    q->has_had_delays = true;
    q->may_end = model.result->count == NEVER; /* The restore was cancelled. */
    REQUIRE(!q->may_end || is_limited(original), "Live", "the restore of %s does not end", q->name);
}

static void
apply_command(const struct line *l)
{
    const char *verb = l->words[1];
    if (line_is(l, "key")) {
        if (!line_is(l, "key list") && !line_is(l, "key show") && key_named(l->words[2])->exists)
            model.disrupted_until_ms = model.now_ms + GRACE_MS;
        if (line_is(l, "key delete"))
            key_named(l->words[2])->exists = false;
        else if (line_is(l, "key create") || line_is(l, "key set"))
            set_key(key_named(l->words[2]), l);
    } else if (line_is(l, "policy set") || line_is(l, "policy delete") || line_is(l, "vhost set")) {
        policies_change(l);
    } else if (line_is(l, "trash restore")) {
        struct object *to = object_named(line_text(l, line_has(l, "--to") ? "--to" : "--queue"));
        if (!to->exists)
            undo_create(to);
    } else if (line_is(l, "trash delete")) {
        undo_forget(line_has(l, "--queue") ? object_named(line_text(l, "--queue")) : NULL);
    } else if (line_is(l, "schedule create")) {
        create_schedule(l);
    } else if (line_is(l, "schedule")) {
        change_schedule(l);
    } else if (line_is(l, "queue") || line_is(l, "topic") || line_is(l, "subscription")) {
        struct object *o = object_named(l->words[2]);
        if (!strcmp(verb, "create") || !strcmp(verb, "declare"))
            create_unless_present(o, l);
        else if (!strcmp(verb, "set"))
            change_settings(o, l);
        else if (!strcmp(verb, "delete"))
            o->may_end = true;
        else if (line_is(l, "queue pause") || line_is(l, "queue resume"))
            o->is_paused = line_is(l, "queue pause");
        if (line_is(l, "subscription"))
            change_subscription(o, l);
    }
}

void
definitions_apply(const struct line *l)
{
    EACH_OBJECT (q)
        EACH_COPY (c, q)
            if ((c->state == DEAD || q->settings[X_EXPIRES] < UNLIMITED) && !must_forward(c))
                c->unroutable_ms = model.now_ms;
    if (l->by == BY_OPERATOR) {
        apply_command(l);
    } else if (line_is(l, "migrate")) {
        policies_migrate();
        undo_forget(NULL);
    } else if (line_is(l, "restore")) {
        restore_copy(object_named(line_text(l, "as")), object_named(l->words[1]));
    } else if (line_is(l, "create")) {
        create_unless_present(object_named(l->words[1]), l);
    } else if (line_is(l, "set")) {
        require_permission(object_named(l->words[1]), MAY_MANAGE | MAY_ADMIN);
        change_settings(object_named(l->words[1]), l);
    } else if (line_is(l, "bind")) {
        bind_objects(object_named(line_text(l, "from")), object_named(l->words[1]), l);
    } else if (line_is(l, "consume") && line_has(l, "from")) {
        subscribe(object_named(l->words[1]), l);
    } else if (line_is(l, "unbind")) {
        remove_binding(
            find_binding(object_named(line_text(l, "from")), object_named(l->words[1]), l));
    } else if (line_is(l, "delete") && object_named(l->words[1])->exists) {
        struct object *o = object_named(l->words[1]);
        bool is_own = o->is_declared && o->creator == key_named(l->key);
        if (!may_end_itself(o)) /* Anybody may delete a queue that is gone. */
            require_permission(o, MAY_ADMIN | (is_own ? MAY_CONSUME | MAY_MANAGE : 0));
        o->may_end = true;
    }
}

/* --- The end of an object --- */

static bool
is_unused(const struct object *o)
{
    EACH_IN (b, model.bindings)
        if (b->from == o)
            return false;
    EACH_IN (consumer, model.consumers)
        if (consumer->queue == o && !may_have_closed(consumer))
            return false;
    return true;
}

static bool
has_reached_x_expires(const struct object *q)
{
    return model.now_ms >= q->used_ms + q->settings[X_EXPIRES] && is_unused(q);
}

/* Returns a message that q must forward before x-expires deletes it, or NULL. */
static const struct copy *
find_unforwarded(const struct object *q)
{
    uint64_t end_ms = q->used_ms + q->settings[X_EXPIRES];
    uint64_t blocked_ms = UNLIMITED; /* A message expires only at the head of such a queue. */
    EACH_COPY (c, q)
        if (c->state == WAITING && latest_of(c, expiry_of(c)) >= end_ms)
            blocked_ms = MIN_OF(blocked_ms, c->due_ms);
    EACH_COPY (c, q) {
        /* On disk, the head of an ordered queue is the message that has arrived first. */
        if (q->settings[KEY_MODE] == ORDERED && model.has_paging && c->state == WAITING &&
            latest_of(c, expiry_of(c)) >= end_ms)
            blocked_ms = 0;
        if (c->since_ms >= end_ms) /* A topic's lag can supply a message that has long expired. */
            continue;
        bool was_dead = c->state == DEAD && c->is_forwarded;
        bool was_expired = c->state == WAITING && c->ready_ms < blocked_ms &&
                           latest_of(c, expiry_of(c)) < MIN_OF(end_ms, deletion_time_of(c));
        if ((was_dead || was_expired) && must_forward(c) && c->unroutable_ms < end_ms)
            return c;
    }
    return NULL;
}

static bool
has_reached_delete_unused(const struct object *q)
{
    if (model.now_ms < q->used_ms + q->settings[DELETE_UNUSED] || q->copies != NULL ||
        !is_unused(q))
        return false;
    EACH_OBJECT (other)
        if (other != q && other->exists && other->dead_letter_queue == q)
            return false;
    EACH_IN (s, model.schedules)
        if (s->target == q)
            return false;
    EACH_IN (b, model.bindings)
        if (b->to == q && b->from->holding != NULL && b->from->holding->copies != NULL)
            return false;
    excuse_missed_messages();
    return lag_of(q, NULL) == 0;
}

bool
may_end_itself(const struct object *o)
{
    bool has_lost_topic = script_is_subscriber(o->name) && o->copies == NULL;
    EACH_IN (b, model.bindings)
        has_lost_topic = has_lost_topic && b->to != o;
    return has_lost_topic || o->has_lost_owner ||
           (o->is_auto_delete && o->has_been_used &&
            (is_unused(o) || model.now_ms < model.disrupted_until_ms)) ||
           (o->exclusive_to != 0 && model.now_ms < model.disrupted_until_ms) ||
           (has_reached_x_expires(o) && find_unforwarded(o) == NULL) ||
           has_reached_delete_unused(o);
}

void
definitions_see_deletion(struct object *o)
{
    if (script_is_holding(o->name)) {
        REQUIRE(o->copies == NULL, "Excused", "%s was deleted with its messages", o->name);
        return;
    }
    bool ends_itself = may_end_itself(o);
    bool has_reason = ends_itself || o->may_end || (o->owner != NULL && o->owner->may_end);
    const struct copy *lost = !has_reason && has_reached_x_expires(o) ? find_unforwarded(o) : NULL;
    REQUIRE(lost == NULL, "Excused", "%s has ended before it forwarded message %u", o->name,
            lost->content.m->serial);
    REQUIRE(has_reason, "Excused", "%s was deleted without a reason", o->name);
    EACH_COPY (c, o)
        REQUIRE(!line_is(model.line, "consumer end") || !c->is_taken_by_operator ||
                    !o->is_declared || o->exclusive_to != 0 || o->has_lost_owner ||
                    o->settings[X_EXPIRES] < UNLIMITED || c->since_ms < model.line_ms,
                "Honest", "consumer end has deleted %s with the messages that it requeued",
                o->name);
    REQUIRE(
        ends_itself || !line_is(model.line, "delete") || o != object_named(model.line->words[1]) ||
            ((!line_has(model.line, "if-unused") || is_unused(o)) &&
             (!line_has(model.line, "if-empty") || count_in(o, WAITING) + count_in(o, DEAD) == 0)),
        "Excused", "%s was deleted against the condition of the request", o->name);
    undo_remember(o);
    o->exists = false;
    EACH_IN (consumer, model.consumers)
        consumer->has_lost_queue |= consumer->queue == o && consumer->started_ms < model.line_ms;
    /* The messages of a cancelled import are still in their backup. */
    unsigned causes =
        (o->may_end || (o->owner != NULL && o->owner->may_end) ? BIT_OF(BIN_DELETED) : 0) |
        (ends_itself ? BIT_OF(BIN_ENDED) : 0);
    EACH_COPY (c, o)
        trash_owe(c, o->is_copy && o->may_end && line_is(model.line, "restore") ? 0 : causes);
    while (o->copies != NULL) /* Their deliveries may still arrive. */
        remove_copy(o->copies);
    for (struct copy *c = model.owed; c != NULL; c = c->next) /* The publish may have come later. */
        c->is_optional = c->is_optional || c->queue == o || script_is_topic(o->name);
    EACH_IN (b, model.bindings)
        if (b->from == o || (b->to == o && !b->outlives_queue))
            remove_binding(b);
    EACH_ARCHIVED (a) {
        a->owed &= ~o->bit;
        a->topic = a->topic == o ? NULL : a->topic;
    }
    EACH_IN (s, model.schedules)
        s->target = s->target == o ? NULL : s->target;
    EACH_OBJECT (q) {
        if (q->dead_letter_queue == o) {
            q->dead_letter_queue = NULL;
            q->has_lost_destination = true;
            q->lost_destination = o;
        }
    }
    /* A declaration replaces a queue whose deletion was due. */
    if (line_is(model.line, "create") && model.result->status == RESULT_DONE &&
        o == object_named(model.line->words[1]))
        create_unless_present(o, model.line);
}
