/* Generates the lines that publish, consume, settle, move and remove messages. */
#include "tests/model/generator/generator.h"

#include "tests/model/clients/clients.h"

#include <stdio.h>
#include <string.h>

/* The names of the clients that the script has used, by their numbers. */
static char client_names[CLIENT_MAX][2 * NAME_BYTES];

enum actor_type
some_protocol(void)
{
    for (;;) { /* Every seed has at least one protocol. */
        unsigned i = below(ACTOR_TYPES - BY_LIBRARY);
        if (draw.has[USES_LIBRARY + i])
            return BY_LIBRARY + i;
    }
}

static const char *
remember_client(const char *name)
{
    struct line l;
    (void)line_parse(&l, name);
    (void)snprintf(client_names[l.client], sizeof *client_names, "%s", name);
    return client_names[l.client];
}

static const char *
client_with(enum actor_type by, const char *number, const char *key)
{
    static const char *const protocols[] = {"library", "base", "sqs", "amqp091", "amqp10"};
    char name[sizeof *client_names];
    (void)snprintf(name, sizeof name, "%s%s%s", protocols[by - BY_LIBRARY], number, key);
    return remember_client(name);
}

const char *
some_client(enum actor_type by)
{
    const char *key = some_key();
    return client_with(by, one_of("  .2 .3"), key);
}

/* Returns a client without a consumer, or NULL. */
static const char *
some_free_client(enum actor_type by)
{
    static const char *const numbers[] = {"", ".2", ".3", ".5"};
    const char *key = some_key();
    for (unsigned i = pick("client", 3), left = COUNT_OF(numbers); left > 0; left--, i++) {
        struct line l;
        const char *name = client_with(by, numbers[i % COUNT_OF(numbers)], key);
        (void)line_parse(&l, name);
        if (model.consumers[l.client].queue == NULL)
            return name;
    }
    return NULL;
}

static enum actor_type
protocol_of(const char *client)
{
    struct line l;
    (void)line_parse(&l, client);
    return l.by;
}

/* Returns a message that a client has, preferably from the queue of the previous operation. */
static const struct copy *
some_delivery(void)
{
    const struct copy *c = some_copy(object_named(some_queue()), IN_FLIGHT);
    EACH_OBJECT (q)
        c = c != NULL ? c : some_copy(q, IN_FLIGHT);
    return c != NULL && c->holder != 0 ? c : NULL;
}

/* Returns a client that has a delivery, which the server may have ended, or NULL. */
static const char *
some_holder(unsigned *ret_serial)
{
    const char *chosen = NULL;
    for (unsigned i = 1, count = 0; i < CLIENT_MAX; i++) {
        if (clients_held_serial(i, 0) != 0 && below(++count) == 0) {
            chosen = client_names[i];
            *ret_serial = clients_held_serial(i, below(3));
        }
    }
    return chosen;
}

/* The AMQP 0-9-1 clients that have a number consume in transactions. */
static bool
is_transacted(const char *client)
{
    return draw.has[TRANSACTIONS] && strncmp(client, "amqp091", 7) == 0 && client[7] == '.';
}

/* --- Publishers --- */

/* The publishes that can be repeated. Their options begin with their count. */
static struct publish {
    const char *client;
    char target[NAME_BYTES], options[LINE_BYTES];
    unsigned first, count;
} publishes[SCRIPT_LINES];
static unsigned publish_count;
static const struct publish *last_with_ids; /* The last one whose retry is a duplicate. */

/* The last rejected AMQP 0-9-1 message, which has no id, and the line that repeats it. */
static const struct script_message *rejected;
static char rejected_line[LINE_BYTES];

static bool
is_fifo(const char *name)
{
    return strstr(name, ".fifo") != NULL;
}

static void
add_times(enum actor_type by, const char *target)
{
    if (by == BY_SQS && (script_is_topic(target) || is_fifo(target)))
        return;
    if (by == BY_AMQP091 && target[0] == 'x' && chance(DELAYS, 50)) {
        unsigned secs = duration(30 * DAY_SECS);
        add("x-delay=%u", 1000 * secs + (compare_is_on() ? 0 : below(1000)));
    } else if (by != BY_AMQP091 && chance(DELAYS, 35)) {
        add("delay=%u", duration(by == BY_SQS    ? 900
                                 : by == BY_BASE ? 2 * DAY_SECS
                                                 : 30 * DAY_SECS));
    }
    if (by == BY_AMQP091 && chance(TIMES_TO_LIVE, 25))
        add("expiration=%u", 1000 * duration(30 * DAY_SECS));
    else if (by != BY_AMQP091 && by != BY_SQS && chance(TIMES_TO_LIVE, 25))
        add("ttl=%u", duration_above(1, 30 * DAY_SECS));
}

static void
add_identity(enum actor_type by, const char *target, bool is_transaction)
{
    bool is_websocket = by == BY_LIBRARY || by == BY_BASE;
    bool is_job =
        by == BY_LIBRARY && !script_is_topic(target) && !is_transaction && chance(JOBS, 60);
    bool has_id = (is_websocket || by == BY_AMQP10 || (by == BY_SQS && !script_is_topic(target))) &&
                  chance(DEDUPLICATION, 40);
    has_id |= by == BY_SQS && is_fifo(target);
    const struct copy *known =
        is_job && below(2) == 0
            ? some_copy(object_named(target), below(3) == 0 ? IN_FLIGHT : WAITING)
            : NULL;
    if (is_job)
        add("job=%u%s",
            known != NULL && known->content.job != 0 ? known->content.job
                                                     : 1 + below(4 * draw.burst),
            below(known != NULL ? 2 : 4) == 0 ? " replace" : "");
    if (has_id)
        add("dedup=%u", 1 + below(16));
    if (is_websocket && !is_job && !has_id && !is_transaction && chance(VOLATILITY, 35))
        add("durability=%u", below(3) / 2);
    else if (by != BY_SQS && below(4) == 0)
        add("durability=2 mixed");
    else if (by == BY_BASE || (is_websocket && (has_id || is_transaction) && below(2) == 0))
        add("durability=2");
}

void
publish_messages(void)
{
    unsigned input = 0;
    const char *holder = chance(TRANSACTIONS, 40) ? some_holder(&input) : NULL;
    const char *target = some_topic() != NULL && chance(ALWAYS, 50) ? some_topic() : some_queue();
    target = below(4) == 0 ? or_dedicated_dlq(target) : target;
    /* Only AMQP 0-9-1 has all options for an exchange, and only the library has jobs. */
    enum actor_type by = target[0] == 'x' && below(2) == 0              ? BY_AMQP091
                         : !script_is_topic(target) && chance(JOBS, 30) ? BY_LIBRARY
                                                                        : some_protocol();
    const char *client = holder != NULL ? holder : some_client(by);
    by = protocol_of(client);
    unsigned count = below(3) == 0 ? 1 : 1 + below(draw.burst);
    bool can_commit = (by == BY_LIBRARY && input != 0) || by == BY_AMQP091 || by == BY_AMQP10;
    bool is_transaction = can_commit && (input == 0 ? chance(TRANSACTIONS, 20)
                                                    : by != BY_AMQP091 || is_transacted(client));
    if (draw.next_serial + count >= SERIAL_MAX / 2)
        return;
    add("%s publish %s first=%u count=%u", client, target, draw.next_serial, count);
    draw.next_serial += count;
    add("size=%u", below(4) == 0 ? 8 + below(4 * draw.size) : draw.size);
    if (by != BY_AMQP091 && (chance(MESSAGE_KEYS, draw.has_one_key ? 100 : 80) || is_fifo(target)))
        add("key=%s", draw.has_one_key ? "a" : one_of("a a b ab aab abc aaaaab"));
    if (script_is_topic(target) && (by != BY_AMQP091 || target[0] == 'x') && !chance(FILTERS, 15))
        add("route=%s", some_route());
    if (by == BY_AMQP091 && target[0] != 't' && chance(FORWARDING, 30))
        add("%s=%s", one_of("cc bcc"),
            below(3) < (target[0] == 'x' ? 2u : 1u) ? some_route()
                                                    : or_dedicated_dlq(some_plain_queue()));
    if (by == BY_AMQP091 && chance(FORWARDING, 10))
        add("x-death=%s", some_plain_queue());
    if (chance(COLORS, 80))
        add("color=%s", one_of("red blue"));
    if (by != BY_SQS && chance(PRIORITIES, 50))
        add("priority=%u", 1 + below(7));
    if (by == BY_AMQP10 && chance(COLORS, 30))
        add("sequence");
    add_times(by, target);
    add_identity(by, target, is_transaction);
    if (is_transaction)
        add("transaction%s", by != BY_LIBRARY && below(10) == 0 ? " rollback" : "");
    else if ((by == BY_LIBRARY || by == BY_SQS) && count <= 10 && below(4) == 0)
        add("batch");
    else if (input == 0 && below(8) == 0 &&
             (by == BY_AMQP091 || (by == BY_BASE && target[0] < 's')))
        add("%s", by == BY_BASE ? "admin" : "unconfirmed");
    if (input != 0 && can_commit)
        add("ack=%u", input);
    const char *text = emit();
    const struct script_message *last = script_message(draw.next_serial - 1);
    if (input == 0 && last != NULL && last->result == PUBLISH_REJECTED && last->by == BY_AMQP091) {
        rejected = last;
        (void)snprintf(rejected_line, LINE_BYTES, "%s publish %s first=%u count=1 %s", client,
                       target, last->serial, strstr(text, "size="));
    }
    if (input != 0)
        return;
    struct publish *p = &publishes[publish_count++];
    *p = (struct publish){client, .first = draw.next_serial - count, .count = count};
    (void)snprintf(p->target, NAME_BYTES, "%s", target);
    (void)snprintf(p->options, LINE_BYTES, "%s", strstr(text, "count="));
    if (by == BY_LIBRARY || strstr(text, " dedup=") != NULL)
        last_with_ids = p;
}

void
write_moved(void)
{
    const char *target = some_queue();
    const bool is_sqs = is_fifo(target) || below(2) == 0;
    const unsigned count = 1 + below(draw.burst);
    /* An old format version refuses moved messages, which the plain run of a comparison would store. */
    if (draw.next_serial + count >= SERIAL_MAX / 2 || (compare_is_on() && !model.has_bin_notes))
        return;
    add("%s publish %s first=%u count=%u", is_sqs ? "sqs" : "amqp091", target, draw.next_serial,
        count);
    draw.next_serial += count;
    add("size=%u moved", below(4) == 0 ? 8 + below(4 * draw.size) : draw.size);
    if (is_sqs && (chance(MESSAGE_KEYS, draw.has_one_key ? 100 : 80) || is_fifo(target)))
        add("key=%s", draw.has_one_key ? "a" : one_of("a ab abc"));
    if (chance(COLORS, 80))
        add("color=%s", one_of("red blue"));
    emit();
}

/* Begins a line that publishes new messages with the options of p. Returns false if it cannot. */
static bool
add_repetition(const struct publish *p)
{
    if (p == NULL || draw.next_serial + p->count >= SERIAL_MAX / 2)
        return false;
    add("%s publish %s first=%u %s", p->client, p->target, draw.next_serial, p->options);
    draw.next_serial += p->count;
    return true;
}

/* Repeats the publish of a message that is still stored, or else any publish. */
void
repeat_publish(void)
{
    const struct copy *c = some_copy(object_named(some_queue()), WAITING);
    const struct publish *chosen = publish_count > 0 ? &publishes[below(publish_count)] : NULL;
    for (const struct publish *p = publishes; c != NULL && p < publishes + publish_count; p++)
        chosen = c->content.m->serial - p->first < p->count ? p : chosen;
    if (add_repetition(chosen))
        emit();
}

/* The new messages have the deduplication ids, job ids and sequence numbers of the last ones. */
void
retry_publish(void)
{
    if (rejected != NULL && rejected->result == PUBLISH_REJECTED) {
        play_new_line("%s", rejected_line);
        return;
    }
    if (!add_repetition(last_with_ids))
        return;
    if (protocol_of(last_with_ids->client) == BY_LIBRARY && below(4) != 0)
        add("retry");
    emit();
}

/* --- Consumers --- */

void
start_consuming(void)
{
    enum actor_type by = some_protocol();
    if (by == BY_SQS) {
        receive_messages();
        return;
    }
    const char *name = some_queue();
    /* Nothing specifies which of two consumers gets a message. */
    if (compare_is_on() && consumer_count(object_named(name)) > 0)
        return;
    const char *client = some_free_client(by);
    if (client == NULL) {
        end_client();
        return;
    }
    add("%s consume %s prefetch=%s", client, name, one_of("1 1 2 5 20 1000"));
    if (is_transacted(client))
        add("transaction");
    else if (below(5) == 0)
        add("%s", by >= BY_AMQP091 && below(2) == 0 ? "no-ack" : "auto-ack");
    else if (chance(FAILING_WORKERS, 60)) /* An immediate retry competes with the next page-in. */
        add("%s=%u%s", compare_is_on() ? "rejects" : one_of("rejects rejects fails"),
            1u << below(9), below(2) == 0 ? " auto-ack" : "");
    if (by == BY_AMQP10 && chance(COLORS, 60))
        add("color=%s", one_of("red blue"));
    if (by <= BY_BASE && below(16) == 0)
        add("resume");
    emit();
}

/* Starts a consumer with these options, and may give it some time. */
static void
start_worker(const char *queue, const char *prefetch, const char *options)
{
    enum actor_type by = some_protocol();
    const char *client = some_free_client(by == BY_SQS ? BY_LIBRARY : by);
    if (client != NULL)
        play_new_line("%s consume %s prefetch=%s %s", client, queue, prefetch, options);
    if (below(3) != 0 && !compare_is_on())
        play_new_line("wait %ums", 20u << below(6));
}

void
start_failing(void)
{
    const char *name = some_queue(), *prefetch = one_of("1 5 1000");
    bool has_workers = true; /* A dead-letter queue seldom has any. */
    EACH_OBJECT (q)
        has_workers &= q->dead_letter_queue != object_named(name) || q == object_named(name);
    if ((below(4) == 0 || has_workers) &&
        !(compare_is_on() && consumer_count(object_named(name)) > 0))
        start_worker(name, prefetch,
                     below(6) == 0 && !compare_is_on() ? "fails=256" : "rejects=256");
}

void
start_hoarding(void)
{
    start_worker(some_queue(), "1000", "");
}

/* j1 is not durable. j2 and j3 are, and j3 has a selector. */
void
use_subscriber(void)
{
    const struct object *q = object_named(one_of("j1 j2 j2 j3"));
    unsigned kind = q->exists ? below(8) : 0;
    if (kind < 4) {
        char name[NAME_BYTES];
        (void)snprintf(name, sizeof name, "amqp10%s", one_of(" .2 .4"));
        add("%s consume %s from=t1 prefetch=%s %s", remember_client(name), q->name,
            one_of("1 2 20"), one_of("  auto-ack no-ack"));
        add("%s %s", q->name[1] != '1' ? "durable" : "", q->name[1] == '3' ? "color=red" : "");
    } else if (kind == 4 && q->name[1] != '1') {
        add("amqp10.4 delete %s", q->name);
    } else if (kind < 7) {
        add("ctl queue set %s max-messages=%u max-deliveries=%u", q->name,
            1 + below(2 * draw.burst), 1 + below(3));
    } else {
        add("ctl %s --queue %s", below(2) == 0 ? "msg purge --all" : "dlq redrive --all --yes",
            q->name);
    }
    emit();
}

void
receive_messages(void)
{
    /* A pending receive gets as many messages as have arrived when it is served. */
    if (chance(USES_SQS, 20) && !compare_is_on() && !line_is(model.line, "poll")) {
        play_new_line("%s poll %s count=%s wait=20 lease=%u", some_client(BY_SQS), some_queue(),
                      one_of("1 3 10"), duration(43200));
    } else if (chance(USES_SQS, 75)) {
        add("%s receive %s count=%s wait=%u", some_client(BY_SQS), some_queue(),
            one_of("1 3 10 10"), below(3));
        if (below(2) == 0 || compare_is_on())
            add("lease=%u", duration(43200));
        if (is_fifo(draw.focus) && below(2) == 0)
            add("attempt");
        emit();
    } else if (draw.has[USES_AMQP091]) {
        const char *client = some_client(BY_AMQP091);
        play_new_line("%s receive %s%s", client, some_queue(),
                      is_transacted(client) ? " transaction" : "");
    }
}

void
poll_in_loop(void)
{
    const char *client = some_client(BY_SQS), *count = one_of("3 10 10");
    const struct object *q = object_named(some_queue());
    for (unsigned left = 4; left > 0 && count_in(q, WAITING) > 0; left--) {
        play_new_line("%s receive %s count=%s wait=2", client, q->name, count);
        play_new_line("%s %s batch", client, below(6) == 0 ? "fail" : "ack");
    }
}

void
settle_messages(void)
{
    const struct copy *c = below(20) != 0 ? some_delivery() : NULL;
    if (c == NULL && below(10) != 0) {
        (below(2) == 0 ? start_consuming : receive_messages)();
        return;
    }
    const char *client = c != NULL ? client_names[c->holder] : some_client(some_protocol());
    enum actor_type by = protocol_of(client);
    const char *verb = one_of(by == BY_SQS       ? "ack ack fail fail extend"
                              : by == BY_AMQP091 ? "ack ack reject reject fail"
                              : by == BY_LIBRARY ? "ack ack reject fail fail release snooze"
                                                 : "ack ack reject fail fail release");
    /* A back-off has jitter, so a comparison names the delay or needs equal limits. */
    bool has_jitter = compare_is_on() && strcmp(verb, "fail") == 0 && c != NULL &&
                      c->queue->settings[RETRY_DELAY] == 0;
    add("%s %s", client, has_jitter && by == BY_AMQP10 ? "release" : verb);
    if (c != NULL && below(2) == 0)
        add("%u", c->content.m->serial);
    if (by == BY_SQS && below(3) == 0)
        add("batch");
    if (by == BY_AMQP091 && chance(ALWAYS, 35))
        add("multiple");
    if (by == BY_AMQP10 && verb[0] == 'f' && chance(COLORS, 25))
        add("elsewhere");
    if (strcmp(verb, "snooze") == 0 || strcmp(verb, "extend") == 0 || (has_jitter && by <= BY_BASE))
        add("delay=%u", duration(by == BY_SQS ? 3600 : 7 * DAY_SECS));
    /* A hold ends at a failover, which only one run of a comparison has. */
    if (strcmp(verb, "snooze") == 0 && !compare_is_on() && below(3) == 0)
        add("hold");
    emit();
}

/* Returns a client that has a consumer, or 0. */
static unsigned
some_consumer(void)
{
    unsigned client = 0, count = 0;
    for (unsigned i = 1; i < CLIENT_MAX; i++)
        if (model.consumers[i].queue != NULL && below(++count) == 0)
            client = i;
    return client;
}

void
change_consumer(void)
{
    unsigned client = some_consumer();
    const struct consumer *consumer = &model.consumers[client];
    if (client != 0 && consumer->by == BY_AMQP091 && below(2) == 0)
        play_new_line("%s cancel %s", client_names[client], consumer->queue->name);
    else if (client != 0)
        play_new_line("%s credit %s prefetch=%s", client_names[client], consumer->queue->name,
                      one_of("1 2 5 20"));
}

void
end_client(void)
{
    unsigned client = some_consumer();
    const struct object *q = model.consumers[client].queue;
    if (client != 0 && model.consumers[client].by <= BY_BASE && below(3) == 0) {
        play_new_line("%s drop", client_names[client]);
        if (below(2) == 0)
            play_new_line("wait %u", duration(60));
        play_new_line("%s consume %s prefetch=%s resume", client_names[client], q->name,
                      one_of("1 5 1000"));
    } else if (client != 0 && below(8) == 0)
        play_new_line("ctl consumer end #consumer%s --queue %s", below(2) == 0 ? " --force" : "",
                      model.consumers[client].queue->name);
    else
        play_new_line("%s %s", client != 0 ? client_names[client] : some_client(some_protocol()),
                      one_of("close drop"));
}

/* The command must leave the message of any other consumer alone. */
void
end_lease(void)
{
    const struct copy *c = some_delivery();
    if (c != NULL)
        play_new_line("ctl msg promote #%u --force --queue %s", c->content.m->serial,
                      c->queue->name);
}

void
close_consumers(void)
{
    for (unsigned i = 1; i < CLIENT_MAX; i++)
        if (model.consumers[i].queue != NULL)
            play_new_line("%s close", client_names[i]);
}

/* --- Operators --- */

static void
add_filter(void)
{
    if (chance(MESSAGE_KEYS, 22))
        add("--filter key=a");
    else if (chance(COLORS, 25))
        add("--filter %s", one_of("attribute=color=red match=blue"));
}

/* Selects one message, the oldest few, those that pass a filter, or all. */
static void
add_selection(const struct copy *c, bool may_count, const char *all)
{
    if (c != NULL && below(3) == 0) {
        add("#%u", c->content.m->serial);
    } else if (may_count && below(4) == 0) {
        add("--count %u", 1 + below(draw.burst));
    } else {
        add("%s", all);
        add_filter();
    }
}

/* A rate spreads the deadlines of a task's messages over the slot of a comparison. */
static bool
has_rate(void)
{
    return below(4) == 0 && !compare_is_on();
}

/* Returns forwarded dead letters. Returns false, and plays nothing, if no queue has any. */
static bool
return_forwarded(void)
{
    const struct copy *chosen = NULL;
    unsigned seen = 0;
    EACH_OBJECT (q)
        EACH_COPY (c, q)
            if (origin_of_copy(c) != NULL && !script_is_holding(q->name) && below(++seen) == 0)
                chosen = c;
    if (chosen == NULL)
        return false;
    bool has_filter = below(2) == 0;
    const char *origin = origin_of_copy(chosen)->name;
    unsigned amount = below(4);
    add("ctl%s dlq redrive", some_key());
    if (amount == 0)
        add("#%u", chosen->content.m->serial);
    else if (amount == 1 && !compare_is_on())
        add("--count %u", 1 + below(draw.burst));
    else
        add("--all%s", has_rate() ? " --rate 2" : "");
    if (amount != 0 && has_filter)
        add("--filter origin=%s", below(3) == 0 ? "*" : origin);
    if (below(3) != 0)
        add("--yes");
    add("--queue %s", amount == 0 || has_filter || below(2) == 0 ? chosen->queue->name : origin);
    emit();
    return true;
}

void
run_task(void)
{
    if (chance(FORWARDING, 50) && return_forwarded())
        return;
    const struct object *q = object_named(some_queue());
    unsigned kind = pick("task", 12);
    if ((kind == 0 || count_in(q, DEAD) > 0) && chance(ALWAYS, 40)) {
        play_new_line("%s redrive %s", some_client(BY_BASE), q->name);
        return;
    } else if (kind < 4) {
        add("ctl dlq redrive");
        /* A count must fit into a step of a task, so small limits would reject it. */
        bool may_count = !compare_is_on() || !draw.has[SMALL_LIMITS];
        const char *all = has_rate() ? "--all --rate 2" : "--all";
        add_selection(some_copy(q, DEAD), may_count, all);
    } else if (kind < 7 && chance(q->dead_letter_queue != NULL ? ALWAYS : USES_SQS, 50)) {
        q = q->dead_letter_queue != NULL ? q->dead_letter_queue : q;
        add("sqs%s %s %s", some_key(), q->tasks[DO_MOVE].is_running ? "cancel" : "move", q->name);
        if (below(2) == 0)
            add("to=%s", or_dedicated_dlq(some_plain_queue()));
        if (!compare_is_on())
            add("rate=%u", 1u << below(3) * 3);
        emit();
        if (q->tasks[DO_MOVE].is_running && below(3) != 0)
            play_new_line("sqs cancel %s", q->name);
        return;
    } else if (kind < 8) {
        add("ctl msg move%s", has_rate() ? " --rate 2" : "");
        add_filter();
        if (below(5) == 0)
            add("--count %u", 1 + below(draw.burst));
        if (below(4) != 0)
            add("--to %s",
                chance(DEDICATED, 20) ? "s1" : or_dedicated_dlq(some_destination(q->name)));
    } else if (kind < 10 && draw.has[TOPICS]) {
        play_new_line("ctl replay start --subscription %s --topic %s%s --from start", q->name,
                      one_of("t1 t1 t2"), below(3) != 0 ? " --yes" : "");
        return;
    } else if (kind < 11) {
        add("ctl msg promote");
        add_selection(some_copy(q, WAITING), false, "--all");
    } else {
        add("ctl task cancel #task");
    }
    if (kind < 11 && below(3) != 0)
        add("--yes");
    add("--queue %s", q->name);
    emit();
}

void
remove_messages(void)
{
    const struct object *q = object_named(some_queue());
    const struct copy *c = some_copy(q, below(2) == 0 ? WAITING : IN_FLIGHT),
                      *dead = some_copy(q, DEAD);
    unsigned kind = pick("removal", 8);
    if (kind < 3 && c != NULL) {
        add("ctl %s #%u", kind == 0 ? "msg delete" : "dlq move", c->content.m->serial);
    } else if (kind == 3 && dead != NULL) {
        add("ctl dlq delete #%u", dead->content.m->serial);
    } else if (kind == 3 || kind == 4) {
        add("ctl dlq purge");
        add_selection(NULL, true, "--yes");
    } else if (kind < 6 || (kind == 7 && below(2) == 0)) {
        play_new_line("%s purge %s", some_client(chance(USES_SQS, 50) ? BY_SQS : BY_AMQP091),
                      q->name);
        return;
    } else if (kind == 6 && chance(USES_BASE, 70)) {
        play_new_line("%s purge %s", some_client(BY_BASE), q->name);
        return;
    } else if (count_in(q, WAITING) > 1 && below(2) == 0) {
        add("ctl msg purge --count %u", 1 + below(count_in(q, WAITING) - 1));
    } else {
        add("ctl msg purge");
        add_selection(NULL, true, below(2) == 0 ? "--all" : "--yes");
    }
    add("--queue %s", q->name);
    emit();
}

void
choose_question(char *ret_command, size_t size)
{
    const struct object *q = object_named(some_queue());
    const char *filter = chance(MESSAGE_KEYS, 22) ? " --filter key=a" : "";
    const char *amount = one_of("--all --all --count=2");
    unsigned kind = pick("question", 8);
    if (kind < 3)
        (void)snprintf(ret_command, size, "msg purge %s%s --queue %s", kind == 0 ? amount : "--yes",
                       filter, q->name);
    else if (kind == 3)
        (void)snprintf(ret_command, size, "dlq purge --yes%s --queue %s", filter, q->name);
    else if (kind == 4)
        (void)snprintf(ret_command, size, "dlq redrive %s --yes%s --queue %s", amount, filter,
                       q->name);
    else if (kind == 5)
        (void)snprintf(ret_command, size, "msg move --yes%s%s --to %s --queue %s",
                       has_rate() ? " --rate 2" : "", filter, some_destination(q->name), q->name);
    else if (kind == 6 || !draw.has[DELETIONS])
        (void)snprintf(ret_command, size, "msg promote --all --yes%s --queue %s", filter, q->name);
    else
        (void)snprintf(ret_command, size, "%s delete %s",
                       q->name[0] == 's' ? "subscription" : "queue", q->name);
}

void
begin_purge(void)
{
    const struct object *deepest = object_named(some_queue());
    EACH_OBJECT (q)
        deepest = is_ordinary(q) && count_in(q, WAITING) > count_in(deepest, WAITING) ? q : deepest;
    draw.focus = deepest->name;
    if (!compare_is_on() && count_in(deepest, WAITING) > 4)
        play_new_line("sqs purge %s pending", deepest->name);
}

/* Lets the holder of a withdrawn job settle it, or promotes its successor. */
static bool
end_withdrawn_job(void)
{
    unsigned holder = 0;
    const struct copy *c = withdrawn_running(below(SERIAL_MAX), &holder);
    if (c == NULL)
        return false;
    const struct copy *successor = pending_job(c->queue, c->content.job);
    if (successor != NULL && below(3) == 0)
        play_new_line("ctl msg promote #%u --queue %s", successor->content.m->serial,
                      c->queue->name);
    else
        play_new_line("%s %s %u", client_names[holder], one_of("ack reject fail"),
                      c->content.m->serial);
    return true;
}

/* Cancels a job whose receiver stays silent, so that only a timer can end its run. */
static void
withdraw_leased_job(void)
{
    const struct object *q = object_named(some_plain_queue());
    unsigned job = 1 + below(draw.burst);
    if (compare_is_on() || !is_ordinary(q))
        return;
    play_new_line("sqs receive %s count=1 lease=5", q->name);
    EACH_COPY (c, q)
        if (c->state == IN_FLIGHT && c->content.job != 0)
            job = c->content.job;
    play_new_line("ctl job cancel %u --queue %s --in-flight", job, q->name);
    play_new_line("wait %u", 1 + below(10));
}

void
change_job(void)
{
    if (below(3) == 0 && end_withdrawn_job())
        return;
    if (below(8) == 0) {
        withdraw_leased_job();
        return;
    }
    const struct object *q = object_named(some_queue());
    const struct copy *c = some_copy(q, below(3) == 0 ? IN_FLIGHT : WAITING);
    const char *verb = one_of("cancel cancel reschedule reschedule show");
    if ((c == NULL || c->content.job == 0) && below(4) != 0)
        return;
    add("ctl job %s %u --queue %s", verb,
        c != NULL && c->content.job != 0 ? c->content.job : 1 + below(draw.burst), q->name);
    if (verb[0] == 'r')
        add("--delay %u", below(4) == 0 ? 0 : duration(30 * DAY_SECS));
    if (verb[0] == 'c' && below(2) == 0)
        add("--in-flight");
    if (verb[0] != 's' && below(2) == 0)
        add("--request-id request-%u", below(UINT32_MAX));
    emit();
}
