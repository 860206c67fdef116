/* Generates the lines that create and change queues, topics, bindings, access keys and schedules. */
#include "tests/model/generator/generator.h"

#include <stdio.h>
#include <string.h>

/* --- Access keys --- */

static void
add_rules(void)
{
    if (!chance(PERMISSIONS, 70)) {
        add("--allow *:%s", chance(PERMISSIONS, 70) ? one_of("publish,consume publish consume")
                                                    : "publish,consume,manage");
        return;
    }
    for (unsigned i = 2 + below(5); i > 0; i--) {
        const char *name = some_object(2);
        add("--allow %s%s:%s", script_is_topic(name) ? "topics/" : "", name,
            one_of("publish consume publish,consume publish,consume publish,consume,manage,admin"));
    }
}

void
create_key(const char *name)
{
    add("ctl key create %s --force", name);
    if (chance(QUOTAS, 70))
        add("max-stored-bytes=%u", (draw.size + 512) * draw.burst << below(4) >> 1);
    if (chance(QUOTAS, 15))
        add("max-publish-rate=%u", 5u << below(4));
    add_rules();
    emit();
}

void
change_key(void)
{
    const char *name = below(2) == 0 ? "k1" : "k2";
    if (!key_named(name)->exists) {
        create_key(name);
        return;
    }
    if (below(4) == 0) {
        add("ctl key rotate %s --keep %u", name, below(2));
    } else if (below(2) == 0) {
        add("ctl key delete %s%s", name, below(3) == 0 ? " --unbind" : "");
    } else {
        add("ctl key set %s --keep-routes", name);
        add_rules();
    }
    emit();
}

/* --- Settings --- */

/* Returns a limit that the queue in focus has just reached, or one near the size of a burst. */
static unsigned
length_limit(void)
{
    unsigned count = draw.focus != NULL ? count_in(object_named(draw.focus), WAITING) : 0;
    if (below(3) == 0 && count > 1)
        return count - below(2);
    return below(8) == 0 ? 0 : 1 + below(2 * draw.burst);
}

static unsigned
ttl_ms(void)
{
    return pick("ttl", 5) == 0 ? 0 : 1000 * duration(30 * DAY_SECS);
}

/* The model ignores nearly all of these settings, so it checks that they do no harm. */
static void
add_other_setting(const char *name)
{
    if (name[0] == 's' && below(3) == 0)
        add("%s", one_of("max-replays-per-day=3 max-redrives-per-day=50"));
    else
        add("%s",
            one_of(
                "max-ws-msg-len=1048576 max-subscriber-capacity=512 no-reply-timeout-secs=20 "
                "stats-frequency-secs=3600 stats-retention-period-yrs=1 usage-frequency-secs=86400 "
                "usage-retention-period-yrs=1 max-tasks=500 max-write-queue-bytes=8388608 "
                "message-timeout-secs=60 log-level=error wait-secs=1 content-dedup=yes "
                "expect-drops=yes notification-interval-secs=60 consumer-timeout-secs=0 "
                "max-messages-memory=1073741824"));
}

static void
add_delivery_settings(unsigned percent)
{
    if (chance(MESSAGE_KEYS, 2 * percent))
        add("key-mode=%s", one_of("ordered ordered ordered limit fair fair auto none"));
    /* Version 1 refuses a limit of 1 in some modes, which the plain run of a comparison accepts. */
    if (chance(MESSAGE_KEYS, percent / 2))
        add("key-limit=%s",
            one_of(compare_is_on() && !model.has_trash ? "2 3 unlimited" : "1 1 2 3 unlimited"));
    if (chance(RATES, percent))
        add("%sdelivery-rate=%u/s", one_of(" key-"), 1u << below(7));
    if (chance(RATES, percent / 2))
        add("%sdelivery-burst=%u", one_of(" key-"), 1 + below(8));
    if (chance(TIMEOUTS, percent))
        add("ack-timeout-secs=%u", 1 + duration(3600));
    if (chance(TIMEOUTS, percent))
        add("dispatch=%s", one_of("single-active single-active round-robin first-available"));
}

/* The last queue is created first, so all others can name it. */
static const char *
some_dead_letter_queue(const char *source)
{
    if (chance(DEDICATED, 5))
        return "s1.dlq";
    const char *name = some_destination(source);
    bool is_last = pick("dead-letter queue", 3) != 0 || !object_named(name)->exists;
    return is_last ? draw.queues[draw.queue_count - 1] : name;
}

static void
add_failure_settings(const char *name, unsigned percent)
{
    if (chance(RETRIES, 2 * percent))
        add("max-deliveries=%s", one_of("1 2 2 3 auto unlimited"));
    if (chance(RETRIES, percent)) {
        unsigned secs = duration(3600);
        add("retry-delay-secs=%u retry-delay-max-secs=%u", secs,
            compare_is_on() ? secs : 1 + below(3 * secs));
    }
    if (chance(RETRIES, percent / 2))
        add("on-%s=%s", one_of("exhausted reject"), one_of("dead discard auto"));
    if (chance(RETRIES, percent / 2))
        add("exhaust-on=%s", one_of("delivery failure"));
    const char *target = below(12) == 0 ? "" : some_dead_letter_queue(name);
    bool is_valid =
        name[0] != 's' && strcmp(target, name) != 0 && object_named(name)->exchange == NULL;
    if (chance(DEAD_LETTER_QUEUES, is_valid ? 70 : 3))
        add("dead-letter-queue=%s", target);
}

static void
add_queue_settings(const char *name, unsigned percent)
{
    bool is_plain = name[0] != 's';
    add_delivery_settings(percent);
    add_failure_settings(name, percent);
    if (chance(DELAYS, percent / 2))
        add("delay-secs=%u", below(4) == 0 ? 0 : duration(900));
    if (chance(RETENTIONS, percent))
        add("retention-secs=%u", below(6) == 0 ? 0 : duration(14 * DAY_SECS));
    if (chance(RETENTIONS, percent / 2))
        add("dlq-retention-secs=%u", duration(14 * DAY_SECS));
    if (is_plain && chance(TIMES_TO_LIVE, percent))
        add("message-ttl-ms=%u", ttl_ms());
    if (is_plain && chance(LENGTH_LIMITS, percent))
        add("max-length=%u on-overflow=%s", length_limit(), one_of("drop-head reject-publish"));
    if (is_plain && chance(LENGTH_LIMITS, percent / 4))
        add("max-length-bytes=%u", draw.size * length_limit());
    if (chance(SIZE_LIMITS, percent))
        add("max-messages=%u", 1 + length_limit());
    if (chance(SIZE_LIMITS, percent / 8))
        add("max-message-bytes=%u", 2048u << below(3));
    if (is_plain && chance(LIFETIMES, percent / 2))
        add("delete-unused-secs=%u", 60 + duration(DAY_SECS));
    if (is_plain && chance(PRIORITIES, percent))
        add("max-priority=%s", one_of("0 3 10 255"));
    if (chance(VOLATILITY, percent / 2))
        add("default-durability=%u", below(3));
    if (chance(DEDUPLICATION, percent / 2))
        add("dedup-scope=%s", one_of("key queue"));
    if (chance(OTHER_SETTINGS, percent))
        add_other_setting(name);
}

static void
add_sqs_attributes(const char *name, unsigned percent)
{
    if (chance(ALWAYS, percent))
        add("VisibilityTimeout=%u", duration(43200));
    if (chance(DELAYS, percent))
        add("DelaySeconds=%u", duration(900));
    if (chance(RETENTIONS, percent))
        add("MessageRetentionPeriod=%u", duration_above(60, 13 * DAY_SECS));
    const char *target = some_dead_letter_queue(name);
    if (chance(DEAD_LETTER_QUEUES, strcmp(target, name) != 0 ? 70 : 3))
        add("RedrivePolicy=%s:%u", target, 1 + below(3));
    if (chance(OTHER_SETTINGS, percent / 2))
        add("RedriveAllowPolicy=%s", some_plain_queue());
}

static void
add_queue_arguments(void)
{
    if (chance(FORWARDING, draw.has[POLICIES] ? 30 : 75)) {
        bool is_default = some_topic() == NULL || below(3) == 0;
        add("x-dead-letter-exchange=%s", is_default ? "" : some_topic());
        if (below(is_default ? 8 : 2) != 0)
            add("x-dead-letter-routing-key=%s",
                is_default ? or_dedicated_dlq(some_destination("")) : some_route());
        if (below(4) == 0)
            add("x-dead-letter-strategy=%s", one_of("at-least-once at-least-once at-most-once"));
    }
    if (chance(TIMES_TO_LIVE, 50))
        add("x-message-ttl=%u", ttl_ms());
    if (chance(LENGTH_LIMITS, 50))
        add("x-max-length=%u%s", length_limit(), below(3) == 0 ? " x-overflow=reject-publish" : "");
    if (chance(LENGTH_LIMITS, 10))
        add("x-max-length-bytes=%u", draw.size * length_limit());
    bool is_quorum = chance(PRIORITIES, 30) || chance(RETRIES, 20);
    if (is_quorum)
        add("x-queue-type=quorum");
    if (chance(RETRIES, 40))
        add("x-delivery-limit=%d", (int)below(3) - is_quorum);
    if (chance(PRIORITIES, is_quorum ? 10 : 70))
        add("x-max-priority=%s", one_of("3 10 255"));
    if (chance(TIMEOUTS, 25))
        add("x-single-active-consumer");
    if (chance(TIMEOUTS, 20))
        add("x-consumer-timeout=%u", 500 + 1000 * duration(3600));
    if (chance(LIFETIMES, 40)) {
        unsigned secs = duration(30 * DAY_SECS);
        add("x-expires=%u", 1000 * (secs + below(60)));
    } else if (chance(LIFETIMES, 25)) {
        add("%s", one_of("auto-delete exclusive"));
    }
}

/* Adds arguments that match a queue which was created in another way. */
static void
add_current_arguments(const struct object *q)
{
    if (q->settings[MESSAGE_TTL] < UNLIMITED)
        add("x-message-ttl=%llu", (unsigned long long)q->settings[MESSAGE_TTL]);
    if (q->settings[MAX_LENGTH] < UNLIMITED)
        add("x-max-length=%u", (unsigned)q->settings[MAX_LENGTH]);
    if (q->settings[MAX_DELIVERIES] < UNLIMITED)
        add("x-delivery-limit=%u", (unsigned)q->settings[MAX_DELIVERIES] - 1);
}

static void
add_filter(void)
{
    if (!draw.has[FILTERS])
        return;
    if (chance(COLORS, 25))
        add("--policy {\"color\":[\"%s\"]}", one_of("red blue"));
    else if (chance(COLORS, 25))
        add("--selector color='%s'", one_of("red blue"));
    else if (chance(TOPICS, 35))
        add("--prefix %s", some_route());
}

/* --- Queues and topics --- */

/* The model assumes that these two settings do not change. */
static void
add_fixed_settings(void)
{
    if (chance(DEDUPLICATION, 50))
        add("dedup-window-secs=%u", duration_above(10, 3600));
    if (chance(TIMEOUTS, 30))
        add("saved-session-timeout-secs=%u", 10 + duration(3600));
}

void
create_queue(const char *name)
{
    if (name[0] == 's') {
        add("ctl subscription create %s --topic %s%s", name, one_of("t1 t1 t1 t2"),
            below(4) == 0 ? " --from start" : "");
        add_filter();
        add_queue_settings(name, draw.percent);
    } else if (chance(USES_AMQP091, draw.has[FORWARDING] || draw.has[POLICIES] ? 75 : 25)) {
        add("amqp091%s create %s", some_key(), name);
        if (object_named(name)->exists && !object_named(name)->is_declared && below(2) == 0)
            add_current_arguments(object_named(name));
        else
            add_queue_arguments();
    } else if (chance(USES_SQS, 30)) {
        add("sqs create %s", name);
        add_sqs_attributes(name, 40);
    } else {
        add("ctl queue %s %s", one_of("create declare"), name);
        add_queue_settings(name, draw.percent);
        add_fixed_settings();
    }
    emit();
}

void
change_queue(void)
{
    const char *name = some_queue();
    if (name[0] != 's' && chance(USES_SQS, 20)) {
        add("sqs%s set %s", some_key(), name);
        add_sqs_attributes(name, 40);
    } else {
        add("ctl queue set %s lease-secs=%u", name, duration(3600));
        add_queue_settings(name, draw.percent / 2);
    }
    emit();
}

static void
add_topic_settings(void)
{
    if (chance(RETENTIONS, 60))
        add("archive-days=%u", 1 + below(2));
    if (chance(TOPICS, 25))
        add("archive-max-bytes=%u", pick("archive", 3) != 0 ? 0 : 16384u << below(6));
    if (chance(DELAYS, 10))
        add("delay-secs=%u", duration(900));
}

void
create_topic(const char *name)
{
    if (name[0] == 'x') {
        add("amqp091%s create %s %stype=%s", some_key(), name,
            draw.has[DELAYS] && below(2) == 0 ? "type=x-delayed-message x-delayed-" : "",
            one_of(draw.has[COLORS] && draw.has[FILTERS] ? "fanout direct topic headers"
                                                         : "fanout direct topic"));
        if (below(4) == 0)
            add("alternate-exchange=%s", one_of("x1 x2"));
        if (chance(LIFETIMES, 15))
            add("auto-delete");
    } else if (chance(USES_SQS, 25)) {
        add("sqs create %s", name);
    } else {
        add("ctl topic %s %s", one_of("create declare"), name);
        add_topic_settings();
    }
    emit();
    if (object_named(name)->exists && chance(DEDUPLICATION, 30))
        play_new_line("ctl topic set %s content-dedup=yes", name);
}

void
change_topic(void)
{
    if (chance(USES_SQS, 30)) {
        add("sqs set %s DisplayName=news", one_of("t1 t2"));
    } else {
        add("ctl topic set %s", one_of("t1 t2"));
        add_topic_settings();
    }
    emit();
}

void
delete_object(void)
{
    const char *name = some_object(3);
    if (name[0] == 's')
        play_new_line("ctl subscription delete %s", name);
    else if (name[0] != 't' && chance(USES_AMQP091, 50))
        play_new_line("amqp091%s delete %s %s", some_key(), name, one_of(" if-unused if-empty"));
    else if (name[0] != 'x' && chance(USES_SQS, 50))
        play_new_line("sqs delete %s", name);
    else
        play_new_line("ctl %s delete %s", script_is_topic(name) ? "topic" : "queue", name);
}

/* --- Bindings --- */

static const struct binding *
some_binding(char kind)
{
    const struct binding *chosen = NULL;
    unsigned count = 0;
    EACH_IN (b, model.bindings)
        if (b->from != NULL && b->from->name[0] == kind && below(++count) == 0)
            chosen = b;
    return chosen;
}

static void
bind_to_exchange(const char *name, const struct object *from)
{
    add("amqp091%s bind %s from=%s", some_key(), name, from->name);
    if (strcmp(from->type, "headers") == 0)
        add("color=%s", one_of("red blue"));
    else
        add("route=%s",
            strcmp(from->type, "topic") == 0 && below(2) == 0 ? one_of("# *") : some_route());
    emit();
}

void
chain_exchanges(void)
{
    bool is_reversed = below(4) == 0;
    bind_to_exchange(is_reversed != (below(8) == 0) ? "x1" : "x2",
                     object_named(is_reversed ? "x2" : "x1"));
}

void
change_binding(void)
{
    const struct binding *b = below(4) == 0 ? some_binding('x') : NULL;
    if (b != NULL) {
        add("amqp091%s %s %s from=%s", some_key(), below(3) != 0 ? "unbind" : "bind", b->to->name,
            b->from->name);
        add(b->color[0] != '\0' ? "color=%s" : "route=%s",
            b->color[0] != '\0' ? b->color : b->route);
        emit();
    } else if (below(12) == 0) {
        chain_exchanges();
    } else {
        const char *name = some_queue();
        /* Some seeds divide the queues between the exchanges. */
        bool is_second = pick("exchange", 2) == 0 ? name[0] % 2 == 0 : below(3) == 0;
        bind_to_exchange(name, object_named(is_second ? "x2" : "x1"));
    }
}

void
subscribe_queue(void)
{
    const char *name = some_queue();
    const char *topic = chance(FILTERS, 25) ? "t2" : "t1";
    if (name[0] != 's' && chance(USES_SQS, 25)) {
        add("sqs%s bind %s from=%s", some_key(), name, topic);
        if (draw.has[FILTERS] && chance(COLORS, 50))
            add("color=%s", one_of("red blue"));
    } else {
        add("ctl subscription bind %s --topic %s%s", name, topic,
            below(4) == 0 ? " --yes --from start" : "");
        add_filter();
    }
    emit();
    if (chance(PAUSES, 20))
        play_new_line("ctl subscription pause %s --topic %s", name, topic);
}

void
change_subscription(void)
{
    const struct binding *b = some_binding('t');
    unsigned kind = pick("subscription", 10);
    if (b == NULL || kind > 6) {
        subscribe_queue();
        return;
    }
    if (kind == 0 && !script_is_subscriber(b->to->name) && chance(USES_SQS, 50)) {
        add("sqs %s %s from=%s", one_of("bind unbind"), b->to->name, b->from->name);
    } else if (kind == 1 &&
               !script_is_subscriber(b->to->name)) { /* The next attach would replace it. */
        add("ctl subscription set %s --topic %s", b->to->name, b->from->name);
        add_filter();
    } else {
        add("ctl subscription %s %s --topic %s",
            kind == 0                           ? "unbind"
            : b->is_paused || !draw.has[PAUSES] ? "resume"
                                                : "pause",
            b->to->name, b->from->name);
    }
    emit();
}

/* --- Policies --- */

#define PUT_KEY(...) (size += (size_t)snprintf(text + size, DEFINITION_BYTES - size, __VA_ARGS__))
#define DEFINITION_BYTES 360

/* Writes some members of a definition, each followed by a comma. Returns their size. */
static size_t
put_policy_keys(char text[DEFINITION_BYTES], bool is_operator)
{
    size_t size = 0;
    bool is_default = some_topic() == NULL || below(3) == 0;
    if (!is_operator && chance(FORWARDING, 60))
        PUT_KEY("\"dead-letter-exchange\":\"%s\",", is_default ? "" : some_topic());
    if (!is_operator && chance(FORWARDING, is_default ? 70 : 30))
        PUT_KEY("\"dead-letter-routing-key\":\"%s\",",
                is_default ? some_destination("") : some_route());
    if (!is_operator && chance(FORWARDING, 10))
        PUT_KEY("\"dead-letter-strategy\":\"at-least-once\",");
    if (!is_operator && chance(EXCHANGES, 40))
        PUT_KEY("\"alternate-exchange\":\"%s\",", one_of("x1 x2"));
    if (chance(TIMES_TO_LIVE, 40))
        PUT_KEY("\"message-ttl\":%u,", ttl_ms());
    if (chance(LENGTH_LIMITS, 40))
        PUT_KEY("\"max-length\":%u,", length_limit());
    if (chance(LENGTH_LIMITS, 10))
        PUT_KEY("\"max-length-bytes\":%u,", draw.size * length_limit());
    if (chance(LENGTH_LIMITS, 25))
        PUT_KEY("\"overflow\":\"%s\",", one_of("drop-head reject-publish"));
    if (chance(RETRIES, 20))
        PUT_KEY("\"delivery-limit\":%d,", (int)below(4) - 1);
    if (chance(TIMEOUTS, 15))
        PUT_KEY("\"consumer-timeout\":%u,", 500 + 1000 * duration(3600));
    if (chance(LIFETIMES, 20))
        PUT_KEY("\"expires\":%u,", 1000 * (30 + duration(30 * DAY_SECS)));
    return size;
}

void
change_policy(void)
{
    const struct policy *old = &model.policies[COUNT_OF(model.policies) - 1 - below(3)];
    bool is_operator = below(5) == 0;
    char keys[DEFINITION_BYTES];
    if (below(10) == 0) {
        play_new_line("ctl vhost set / --default-queue-type %s", one_of("quorum quorum classic"));
        return;
    }
    if (old->name[0] != '\0' && below(2) == 0) {
        play_new_line("ctl policy delete %s%s", old->name, old->is_operator ? " --operator" : "");
        return;
    }
    size_t size = put_policy_keys(keys, is_operator);
    keys[size] = '\0';
    add("ctl%s policy set", below(8) == 0 ? some_key() : "");
    add("%s ^[%s] {%s\"queue-version\":2}", one_of("p1 p2"), one_of("abcdstx abcdstx a ab bcdx"),
        keys);
    if (below(3) == 0)
        add("--apply-to %s", one_of("queues queues classic_queues quorum_queues exchanges"));
    if (below(2) == 0)
        add("--priority %u", below(3));
    if (is_operator)
        add("--operator");
    emit();
}

/* --- Schedules --- */

void
change_schedule(void)
{
    const struct schedule *s = &model.schedules[model.schedules[0].name[0] != '\0' ? below(2) : 0];
    const char *name = s->name[0] != '\0' ? s->name : s == model.schedules ? "one" : "two";
    if (s->target != NULL) {
        add("ctl schedule %s %s", s->is_paused ? "resume" : one_of("run run show pause delete"),
            name);
    } else {
        const char *target = chance(EXCHANGES, 30) ? "x1"
                             : chance(TOPICS, 40)  ? "t1"
                                                   : some_plain_queue();
        char body[16] = {0};
        script_write_body(&(struct script_message){draw.next_serial++, .size = 8}, body);
        add("ctl schedule create %s --%s %s --body %s", name,
            script_is_topic(target) ? "topic" : "queue", target, body);
        if (below(4) == 0)
            add("--cron 0~*~*~*~* %s", below(2) == 0 ? "--time-zone Europe/Paris" : "");
        else
            add("--every %us", 100 + duration(DAY_SECS));
        if (below(2) == 0)
            add("--overlap skip");
        if (draw.next_serial % 3 != 0)
            add("--attribute color=%s", draw.next_serial % 3 == 1 ? "red" : "blue");
    }
    emit();
}
