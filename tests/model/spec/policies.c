/* Follows the policies, and the values that they give to declared objects (holdfast-policies(7)).
 * The pattern of a script is "^[LETTERS]", and its definition is a flat JSON object without spaces. */
#include "tests/model/spec/state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *const KEYS[ARGUMENT_KEYS] = {"dead-letter-exchange",
                                                "dead-letter-routing-key",
                                                "alternate-exchange",
                                                "overflow",
                                                "dead-letter-strategy",
                                                "max-length",
                                                "max-length-bytes",
                                                "message-ttl",
                                                "expires",
                                                "delivery-limit",
                                                "consumer-timeout"};

static void
set_value(struct arguments *a, enum argument_key key, const char *text)
{
    a->has[key] = true;
    (void)snprintf(a->text[key], NAME_BYTES, "%.*s", (int)strcspn(text, "\",}"), text);
}

void
policies_change(const struct line *l)
{
    if (line_is(l, "vhost")) {
        model.defaults_to_quorum = strstr(l->text, " quorum") != NULL;
        return;
    }
    bool is_operator = line_has(l, "--operator");
    struct policy *p = NULL;
    REQUIRE(l->key == NULL || (key_named(l->key)->on_all & MAY_ADMIN), "Permitted",
            "the key lacks admin on all names of the host");
    EACH_IN (other, model.policies) {
        if (other->is_operator == is_operator && strcmp(other->name, l->words[2]) == 0)
            *other = (struct policy){.priority = 0};
        p = other->name[0] == '\0' ? other : p;
    }
    if (!line_is(l, "policy set"))
        return;
    REQUIRE(p != NULL, "Script", "it has too many policies");
    *p = (struct policy){.priority = line_number(l, "--priority", 0), .is_operator = is_operator};
    (void)snprintf(p->name, NAME_BYTES, "%s", l->words[2]);
    (void)snprintf(p->pattern, NAME_BYTES, "%s", l->words[3]);
    (void)snprintf(p->apply_to, NAME_BYTES, "%s",
                   line_has(l, "--apply-to") ? line_text(l, "--apply-to") : "all");
    for (enum argument_key key = 0; key < ARGUMENT_KEYS; key++) {
        char member[2 * NAME_BYTES];
        int size = snprintf(member, sizeof member, "\"%s\":", KEYS[key]);
        const char *at = strstr(l->words[4], member);
        if (at != NULL)
            set_value(&p->values, key, at + size + (at[size] == '"'));
    }
}

static bool
matches(const struct policy *p, const struct object *o)
{
    if (p->name[0] == '\0' || strchr(p->pattern, o->name[0]) == NULL)
        return false;
    if (script_is_topic(o->name))
        return !p->is_operator &&
               (!strcmp(p->apply_to, "all") || !strcmp(p->apply_to, "exchanges"));
    return (o->is_quorum || !(p->values.has[KEY_DELIVERIES] || p->values.has[KEY_STRATEGY])) &&
           (!strcmp(p->apply_to, "all") || !strcmp(p->apply_to, "queues") ||
            !strcmp(p->apply_to, o->is_quorum ? "quorum_queues" : "classic_queues"));
}

static const struct policy *
policy_of(const struct object *o, bool is_operator)
{
    const struct policy *best = NULL;
    EACH_IN (p, model.policies)
        if (p->is_operator == is_operator && matches(p, o) &&
            (best == NULL || p->priority > best->priority ||
             (p->priority == best->priority && strcmp(p->name, best->name) < 0)))
            best = p;
    bool has_target = o->dead_letter_queue != NULL || o->has_lost_destination;
    return best != NULL && has_target && best->values.has[KEY_EXCHANGE] ? NULL : best;
}

static uint64_t
number_of(const struct arguments *a, enum argument_key key)
{
    return !a->has[key] || a->text[key][0] == '-' ? UNLIMITED : strtoull(a->text[key], NULL, 10);
}

/* Adds the values that `to` lacks, and the lower limits. */
static void
merge(struct arguments *to, const struct arguments *from)
{
    for (enum argument_key key = 0; key < ARGUMENT_KEYS; key++)
        if (from->has[key] &&
            (!to->has[key] || (key >= KEY_LENGTH && number_of(from, key) < number_of(to, key))))
            set_value(to, key, from->text[key]);
}

/* Stores the settings that follow from the arguments, and leaves the others as they are. */
static void
put_settings(const struct object *q, const struct arguments *a, uint64_t *settings)
{
    uint64_t limit = number_of(a, KEY_DELIVERIES), timeout_ms = number_of(a, KEY_TIMEOUT);
    bool drops = a->has[KEY_OVERFLOW] ? strcmp(a->text[KEY_OVERFLOW], "drop-head") == 0
                                      : a->has[KEY_LENGTH] || a->has[KEY_BYTES];
    settings[MAX_LENGTH] = number_of(a, KEY_LENGTH);
    settings[MAX_LENGTH_BYTES] = number_of(a, KEY_BYTES);
    settings[MESSAGE_TTL] = number_of(a, KEY_TTL);
    settings[X_EXPIRES] = number_of(a, KEY_EXPIRES);
    settings[ON_OVERFLOW] = drops ? DROP_HEAD : OTHER_WORD;
    settings[MAX_DELIVERIES] =
        !a->has[KEY_DELIVERIES] ? (q->is_quorum ? 21 : AUTO) : MIN_OF(limit + 1, UNLIMITED);
    settings[ACK_TIMEOUT] =
        a->has[KEY_TIMEOUT] ? MAX_OF((timeout_ms + 999) / 1000, 1) * 1000 : UNLIMITED;
}

/* A message keeps the time to live that it had when it entered its queue. It gains from a longer one while
 * that applies, unless its queue forwards. */
uint64_t
policies_ttl_of(const struct copy *c)
{
    const struct object *q = c->queue;
    for (const struct earlier_ttl *e = q->earlier_ttls; e < q->earlier_ttls + q->earlier_ttl_count;
         e++)
        if (c->entered_ms <= e->until_ms)
            return q->exchange != NULL ? e->ttl_ms : MAX_OF(e->ttl_ms, q->settings[MESSAGE_TTL]);
    return q->settings[MESSAGE_TTL];
}

/* The archive can still have a paused subscription's messages after the model has excused them. */
static bool
may_have_paused_lag(const struct object *q)
{
    EACH_IN (b, model.bindings)
        EACH_ARCHIVED (a)
            if (b->to == q && b->is_paused && a->topic == b->from && (a->allowed & q->bit))
                return true;
    return false;
}

static void
replace_ttl(struct object *q)
{
    const uint64_t old_ms = q->settings[MESSAGE_TTL];
    REQUIRE(q->earlier_ttl_count < COUNT_OF(q->earlier_ttls), "Script", "it has too many changes");
    q->earlier_ttls[q->earlier_ttl_count++] = (struct earlier_ttl){model.now_ms, old_ms};
    if (count_in(q, WAITING) + count_in(q, IN_FLIGHT) + lag_of(q, NULL) == 0 &&
        !may_have_paused_lag(q))
        q->earlier_ttl_count = 0;
}

/* A length limit that names no overflow leaves an operator's reject-publish as it is. */
static bool
keeps_rejecting(const struct object *q, const struct arguments *a)
{
    bool has_limit = MIN_OF(q->settings[MAX_LENGTH], q->settings[MAX_LENGTH_BYTES]) < UNLIMITED;
    return q->settings[ON_OVERFLOW] != DROP_HEAD && !a->has[KEY_OVERFLOW] &&
           (q->keeps_rejecting || (has_limit && !q->effective.has[KEY_OVERFLOW]));
}

static void
change_queue(struct object *q, const struct arguments *a)
{
    uint64_t before[SETTINGS] = {0}, after[SETTINGS] = {0};
    put_settings(q, &q->effective, before);
    put_settings(q, a, after);
    if (keeps_rejecting(q, a))
        after[ON_OVERFLOW] = before[ON_OVERFLOW];
    if (before[MESSAGE_TTL] != after[MESSAGE_TTL] && after[MESSAGE_TTL] != q->settings[MESSAGE_TTL])
        replace_ttl(q);
    for (enum setting id = 0; id < SETTINGS; id++)
        q->settings[id] = before[id] != after[id] ? after[id] : q->settings[id];
    q->ttl_set_ms = model.now_ms;
    q->operator_ms = 0;
    q->has_delivery_limit = number_of(a, KEY_DELIVERIES) < UNLIMITED;
    (void)snprintf(q->dead_letter_key, NAME_BYTES, "%s",
                   a->has[KEY_EXCHANGE] ? a->text[KEY_ROUTE] : "");
}

void
policies_follow(struct object *o)
{
    if (!o->exists || !o->is_declared || o->is_copy || o->stops_ttl)
        return;
    const struct policy *found[2] = {policy_of(o, false), policy_of(o, true)};
    struct arguments given = {.has[0] = false}, a = o->declared;
    if (o->keeps_policy && found[o->policies[0][0] == '\0'] == NULL)
        return;
    o->keeps_policy = false;
    for (int i = 2; i-- > 0;) {
        if (found[i] != NULL)
            merge(&given, &found[i]->values);
        (void)snprintf(o->policies[i], NAME_BYTES, "%s", found[i] != NULL ? found[i]->name : "");
    }
    merge(&a, &given);
    if (o->is_quorum && given.has[KEY_OVERFLOW])
        set_value(&a, KEY_OVERFLOW, given.text[KEY_OVERFLOW]);
    enum argument_key target = script_is_topic(o->name) ? KEY_ALTERNATE : KEY_EXCHANGE;
    bool is_changed = false;
    for (enum argument_key key = 0; key < ARGUMENT_KEYS; key++)
        is_changed |=
            a.has[key] != o->effective.has[key] || strcmp(a.text[key], o->effective.text[key]) != 0;
    if (is_changed && target == KEY_EXCHANGE)
        change_queue(o, &a);
    o->effective = a;
    o->exchange = a.has[target] ? object_named(a.text[target]) : NULL;
    if (o->exchange != NULL && !o->declared.has[target])
        o->target_creator = NULL;
}

void
policies_declare(struct object *o, const struct line *l)
{
    for (enum argument_key key = 0; key < ARGUMENT_KEYS; key++) {
        char name[2 * NAME_BYTES];
        (void)snprintf(name, sizeof name, "%s%s", key == KEY_ALTERNATE ? "" : "x-", KEYS[key]);
        if (line_has(l, name))
            set_value(&o->declared, key, line_text(l, name));
    }
    o->effective = o->declared;
    policies_follow(o);
    o->earlier_ttl_count = 0; /* No message has entered the queue before its creation. */
}

void
policies_migrate(void)
{
    memset(model.policies, 0, sizeof model.policies);
    model.defaults_to_quorum = false;
    EACH_OBJECT (o) {
        o->keeps_policy = o->policies[0][0] != '\0' || o->policies[1][0] != '\0';
        EACH_COPY (c, o)
            c->has_migrated = o->exchange != NULL;
    }
}

uint32_t
policies_forbidden(const struct object *q)
{
    uint32_t queues = 0;
    if (q->exchange == NULL || q->exchange->name[0] != '\0' || q->dead_letter_key[0] != '\0' ||
        q->declared.has[KEY_EXCHANGE])
        return 0;
    EACH_OBJECT (other)
        queues |= other->is_declared ? 0 : other->bit;
    return queues;
}
