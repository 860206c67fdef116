/* Simulated clients of queues that are bound to topics (bindings.h). */
#include "tests/sim/client/client.h"

#include "broker/admin/audit.h"
#include "broker/admin/task.h"
#include "broker/internal.h"
#include "broker/tenant/access.h"
#include "broker/tenant/grants.h"
#include "broker/topic/rewind.h"
#include "broker/topic/topics.h"
#include "queue/tenant/access.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A body is stored as the contents of a JSON string, so its quotes are escaped. */
#define BODY_PREFIX "{\\\"n\\\":"

static const char *const FILTERS[FILTER_LANGUAGE_COUNT] = {
    [FILTER_NONE] = "",
    [FILTER_LABELS] = "odd ",
    [FILTER_SNS_ATTRIBUTES] = "{\"colour\":[{\"anything-but\":\"red\"}]}",
    [FILTER_SNS_BODY] = "{\"rest\":[{\"numeric\":[\"<\",3]}]}",
};

const char *
bound_name(enum bound_queue queue)
{
    static const char *const names[BOUND_QUEUES] = {"large", "tight",    "ordered",
                                                    "brief", "fallback", "failed"};
    return names[queue];
}

const char *
bound_topic_name(enum bound_topic topic)
{
    static const char *const names[BOUND_TOPICS] = {"topics/large", "topics/tight",
                                                    "topics/deleted"};
    return names[topic];
}

bool
bound_matches(enum filter_language language, uint32_t number)
{
    return language == FILTER_LABELS           ? number % 2 == 1
           : language == FILTER_SNS_ATTRIBUTES ? number % 3 != 0
           : language == FILTER_SNS_BODY       ? number % 5 < 3
                                               : true;
}

uint32_t
bound_number(struct slice body)
{
    return (uint32_t)strtoul((const char *)body.data + strlen(BODY_PREFIX), NULL, 10);
}

/* --- The operator, which calls the leader directly --- */

static const struct queue *
find(const struct sim_node *n, const char *name)
{
    return state_queue_by_name(replica_state(n->replica), slice_from_text(name));
}

static struct queue_spec
spec_of(const char *name)
{
    struct queue_spec spec = {.name = slice_from_text(name)};
    settings_defaults(TIER_STANDARD, 1u << 30, spec.settings);
    spec.settings[SETTING_DEDUP_WINDOW_SECS] = setting_info(SETTING_DEDUP_WINDOW_SECS)->max;
    return spec;
}

static void
create_queue(struct sim_node *n, enum bound_queue queue)
{
    struct queue_spec spec = spec_of(bound_name(queue));
    uint64_t batch;
    if (queue <= BOUND_SMALL) {
        spec.settings[SETTING_DEAD_LETTER_QUEUE] = find(n, bound_name(BOUND_DEAD))->number;
        spec.settings[SETTING_MAX_DELIVERIES] = 2;
    }
    if (queue == BOUND_SMALL)
        spec.settings[SETTING_MAX_MESSAGES] = 12;
    if (queue == BOUND_ORDERED)
        spec.settings[SETTING_KEY_MODE] = KEY_MODE_ORDERED;
    (void)!broker_create_queue(replica_broker(n->replica), &spec, &batch);
}

/* Creates the queues that are never deleted, and then the topics. A direct send therefore cannot
 * reach the topic with the name of its queue. Returns false if a queue or topic is still
 * missing. */
static bool
create_missing(struct sim_node *n)
{
    static const enum bound_queue permanent[] = {BOUND_DEAD, BOUND_FALLBACK, BOUND_LARGE,
                                                 BOUND_SMALL};
    for (size_t i = 0; i < sizeof permanent / sizeof permanent[0]; i++) {
        if (find(n, bound_name(permanent[i])) == NULL)
            create_queue(n, permanent[i]);
        if (find(n, bound_name(permanent[i])) == NULL)
            return false;
    }
    for (enum bound_topic topic = 0; topic < BOUND_TOPICS; topic++) {
        struct queue_spec spec = spec_of(bound_topic_name(topic));
        spec.settings[SETTING_ARCHIVE_MAX_BYTES] =
            topic == BOUND_UNARCHIVED ? 0 : 256 * BOUND_PUBLISHES;
        if (find(n, bound_topic_name(topic)) == NULL &&
            broker_create_topic(replica_broker(n->replica), &spec) != 0)
            return false;
    }
    return true;
}

static struct subscription_options
random_options(struct sim *s, enum bound_queue queue)
{
    enum filter_language language =
        (enum filter_language)sim_range(s, FILTER_NONE, FILTER_SNS_BODY);
    bool outlives_queue = queue >= BOUND_ORDERED && sim_chance(s, 700);
    bool has_fallback = outlives_queue && sim_chance(s, 800);
    return (struct subscription_options){
        .form = (uint8_t)sim_range(s, 0, FORM_COUNT - 1),
        .language = (uint8_t)language,
        .outlives_queue = outlives_queue,
        .filter = slice_from_text(FILTERS[language]),
        .fallback = slice_from_text(has_fallback ? bound_name(BOUND_FALLBACK) : ""),
    };
}

static void
excuse_lag(struct sim *s, const struct subscription *sub)
{
    if (sub->fields.position.is_behind)
        bound_excuse_from(s, sub, sub->fields.position.cursor.sequence);
}

static bool
has_archive(const struct queue *topic)
{
    return topic->settings[SETTING_ARCHIVE_MAX_BYTES] > 0;
}

static bool
has_key(const struct broker *b)
{
    const struct stored_access *key = access_find(b->state, slice_from_text(BOUND_CREATOR));
    return key != NULL && key->fields.expires_ms == 0;
}

/* Makes the access key or the control socket the current actor. */
static void
choose_actor(struct sim *s, struct broker *b)
{
    struct actor actor;
    actor_set(&actor, has_key(b) && sim_chance(s, 500) ? ACTOR_KEY : ACTOR_USER, VIA_SQS,
              slice_from_text(BOUND_CREATOR));
    broker_set_actor(b, &actor);
}

/* Makes the access key valid if it is not, and otherwise deletes it or lets it expire. */
static void
toggle_key(struct broker *b)
{
    const struct record_access key = {.id = slice_from_text(BOUND_CREATOR),
                                      .secrets = {slice_from_text("secret")},
                                      .rules = slice_from_text("*:manage,publish"),
                                      .expires_ms = has_key(b) ? 1 : 0};
    uint64_t batch;
    if (has_key(b) && b->state->applied % 2 == 0)
        (void)!broker_delete_access(b, key.id, &batch);
    else
        (void)!broker_set_access(b, &key, &batch);
}

/* A subscription that starts in the past can repeat messages that its queue still has from an
 * earlier subscription. */
static void
bind_queue(struct sim *s, struct broker *b, const struct queue *topic, enum bound_queue queue)
{
    struct subscription_options options = random_options(s, queue);
    struct slice name = slice_from_text(bound_name(queue));
    uint64_t from_ms = has_archive(topic) && sim_chance(s, 200) ? topic->topic->last_ms - 1000 : 0;
    choose_actor(s, b);
    unsigned code = broker_bind(b, topic, name, &options, from_ms);
    broker_set_actor(b, NULL);
    if (code == FAILURE_TOPIC_FILTER || code == FAILURE_INTERNAL)
        sim_violation(s, "binding-filter: a valid subscription is rejected with the code %u", code);
    if (code == 0 && from_ms != 0)
        bound_excuse_from(s, subscription_find(topic, name), 0);
}

/* Only a subscription that has reached the end of a rewind may skip messages. */
static void
rewind_randomly(struct sim *s, struct broker *b, const struct subscription *sub)
{
    uint64_t from_ms = sub->topic->topic->last_ms - sim_range(s, 0, 500);
    if (sim_chance(s, 200)) {
        rewind_cancel(b, sub);
    } else if (rewind_check(b, sub->topic, sub->fields.queue, from_ms) == 0) {
        uint64_t until_ms = sim_chance(s, 300) ? from_ms + 300 : 0;
        if (sub->fields.position.rewind.has_ended && until_ms == 0)
            excuse_lag(s, sub);
        rewind_start(b, sub, from_ms, until_ms);
    }
}

static void
change(struct sim *s, struct broker *b, const struct subscription *sub, enum bound_queue queue)
{
    struct subscription_options options = random_options(s, queue);
    const struct task_spec replay = {
        .kind = TASK_REPLAY, .topic = sub->topic, .from_ms = sub->topic->topic->last_ms - 500};
    uint64_t action = sim_range(s, 0, 24);
    sim_log_client(s, "action %u on %s at %s", (unsigned)action, bound_name(queue),
                   sub->topic->name);
    choose_actor(s, b);
    grants_repeat_binding(b, sub);
    broker_set_actor(b, NULL);
    if (action <= 1)
        excuse_lag(s, sub);
    if (action == 0)
        broker_unbind(b, sub);
    else if (action == 1)
        (void)!broker_set_subscription(b, sub, &options);
    else if (action == 2 && has_archive(sub->topic) && sub->queue != NULL)
        (void)!broker_start_task(b, sub->queue, &replay);
    else if (action >= 23)
        rewind_randomly(s, b, sub);
    else
        broker_set_paused(b, sub, action <= 6);
}

static void
delete_queue(struct sim *s, struct sim_node *n, enum bound_queue queue)
{
    struct slice name = slice_from_text(bound_name(queue));
    const struct subscription *sub = subscription_first_of(replica_state(n->replica), name);
    uint64_t batch;
    for (; sub != NULL; sub = subscription_next_of(sub))
        excuse_lag(s, sub);
    bound_excuse_queue(s, queue);
    sim_log_client(s, "%s is deleted", bound_name(queue));
    (void)!broker_delete_queue(replica_broker(n->replica), name, &batch);
}

static void
delete_topic(struct sim *s, struct broker *b, const struct queue *topic)
{
    uint64_t batch;
    for (uint32_t i = 0; i < topic->topic->reader_count; i++)
        excuse_lag(s, topic->topic->readers[i]);
    (void)!broker_delete_queue(b, slice_from_text(bound_topic_name(BOUND_DELETED)), &batch);
}

static void
operate(struct sim *s, struct sim_node *n)
{
    struct broker *b = replica_broker(n->replica);
    enum bound_queue queue = (enum bound_queue)sim_range(s, 0, BOUND_BRIEF);
    enum bound_topic name = (enum bound_topic)sim_range(s, 0, BOUND_TOPICS - 1);
    const struct queue *topic = find(n, bound_topic_name(name));
    const struct subscription *sub = subscription_find(topic, slice_from_text(bound_name(queue)));
    bool is_missing = find(n, bound_name(queue)) == NULL;
    if (sim_chance(s, has_key(b) ? 30 : 200))
        toggle_key(b);
    if (is_missing && sim_chance(s, 200))
        create_queue(n, queue);
    else if (sub == NULL)
        bind_queue(s, b, topic, queue);
    else if (!is_missing && queue >= BOUND_ORDERED &&
             sim_chance(s, queue == BOUND_BRIEF ? 100 : 30))
        delete_queue(s, n, queue);
    else if (name == BOUND_DELETED && sim_chance(s, 20))
        delete_topic(s, b, topic);
    else if (sim_chance(s, 50))
        (void)!broker_start_task(b, find(n, bound_name(BOUND_DEAD)),
                                 &(struct task_spec){.kind = TASK_MOVE});
    else
        change(s, b, sub, queue);
}

static void
resume_all(struct sim_node *n)
{
    for (enum bound_topic name = 0; name < BOUND_TOPICS; name++) {
        const struct topic *t = find(n, bound_topic_name(name))->topic;
        for (uint32_t i = 0; i < t->reader_count; i++)
            broker_set_paused(replica_broker(n->replica), t->readers[i], false);
    }
}

/* --- API requests --- */

static struct api_request *
new_request(const struct sim_client *c,
            enum api_operation operation,
            const char *name,
            uint64_t entries)
{
    struct api_request *request =
        api_request_new(operation, c->conn->number, slice_from_text(name), (uint8_t)entries);
    assert(request != NULL);
    return request;
}

/* The deduplication id keeps a gateway's retry from publishing the message twice. */
static void
fill_send(uint32_t number, struct api_send *send)
{
    uint8_t dedup[4];
    put_u32(dedup, number);
    char body[64];
    (void)snprintf(body, sizeof body, BODY_PREFIX "%u,\\\"rest\\\":%u}", number, number % 5);
    const struct publish_parts parts = {
        .body = slice_from_text(body),
        .key = slice_of(&"abcd"[number % BOUND_KEYS], 1),
        .attributes =
            slice_from_text(number % 3 == 0 ? "{\"colour\":\"red\"}" : "{\"colour\":\"blue\"}"),
        .dedup = slice_of(dedup, sizeof dedup),
        .labels.kind = slice_from_text(number % 2 == 1 ? "odd" : "even"),
    };
    send->publish.fields.attributes_kind = ATTRIBUTES_JSON;
    send->publish.fields.type = BODY_TEXT;
    bool has_memory = publish_set_parts(&send->publish, &parts);
    assert(has_memory);
}

/* Creates the publisher's next request, or returns NULL if it has nothing to send. The limit leaves
 * room for the publishes that several leaders accept. */
static struct api_request *
publish(struct sim *s, struct sim_client *c)
{
    if (s->is_healed || s->bound->last_number >= BOUND_PUBLISHES / 4)
        return NULL;
    bool is_direct = sim_chance(s, 200);
    enum bound_queue queue = (enum bound_queue)sim_range(s, 0, BOUND_SMALL);
    enum bound_topic topic = (enum bound_topic)sim_range(s, 0, BOUND_TOPICS - 1);
    struct api_request *request = new_request(
        c, API_SEND, is_direct ? bound_name(queue) : bound_topic_name(topic), sim_range(s, 1, 3));
    c->bound.first_sent = s->bound->last_number + 1;
    for (uint8_t i = 0; i < request->entries; i++) {
        fill_send(++s->bound->last_number, &request->send[i]);
        if (is_direct)
            bound_sending(s, s->bound->last_number, queue);
    }
    return request;
}

/* Creates a consumer's next request, or returns NULL if it has nothing to do. The consumer deletes,
 * releases or abandons the messages of each reply together. */
static struct api_request *
consume(struct sim *s, struct sim_client *c)
{
    struct bound_client *k = &c->bound;
    uint8_t count = k->handle_count;
    k->handle_count = 0;
    if (count > 0 && (s->is_healed || sim_chance(s, 900))) {
        bool is_done = s->is_healed || sim_chance(s, 600);
        struct api_request *request =
            new_request(c, is_done ? API_DELETE : API_EXTEND, bound_name(k->queue), count);
        memcpy(request->handles, k->handles, count * sizeof k->handles[0]);
        for (uint8_t i = 0; is_done && i < count; i++)
            if (k->held[i] != NULL)
                k->held[i]->is_finished = true;
        return request;
    }
    if (!s->bound->is_draining && !s->is_healed)
        return NULL;
    k->queue = (enum bound_queue)sim_range(s, 0, BOUND_FALLBACK);
    struct api_request *request =
        new_request(c, API_RECEIVE, bound_name(k->queue), sim_range(s, 1, 10));
    request->has_lease = request->has_wait = true;
    request->lease_secs = 1;
    /* At the end, a wait at an empty queue would take the time that the others need to drain. */
    request->wait_secs = !s->is_stopping && sim_chance(s, 150);
    return request;
}

void
bound_wake(struct sim *s, struct sim_client *c)
{
    struct bound_client *k = &c->bound;
    struct sim_node *leader = sim_leader(s);
    c->is_gone = s->now_us >= s->options.duration_ms * 1000 + SIM_QUIET_US - 2000000;
    if (c->is_gone || (k->conn != 0 && s->now_us > k->asked_us + 2000000))
        client_drop(s, c);
    if (c->is_gone)
        return;
    if (s->now_us >= s->bound->phase_ends_us) {
        s->bound->is_draining = !s->bound->is_draining;
        s->bound->phase_ends_us = s->now_us + sim_range(s, 500000, 3000000);
    }
    if (k->is_publisher && leader != NULL && s->now_us >= leader->paused_until_us &&
        replica_accepts_commands(leader->replica)) {
        bool is_complete = create_missing(leader);
        if (is_complete && s->is_healed)
            resume_all(leader);
        else if (is_complete)
            operate(s, leader);
        sim_node_wake(s, leader);
    }
    if (c->conn == NULL) {
        k->conn = 0;
        c->conn = sim_conn_open(s, c->id);
    }
    struct api_request *request = NULL;
    if (c->conn != NULL && k->conn == 0)
        request = k->is_publisher ? publish(s, c) : consume(s, c);
    if (request != NULL) {
        k->conn = c->conn->number;
        k->asked_us = s->now_us;
        sim_conn_send(s, c->conn, &request->rpc);
    }
    client_wake_in(s, c,
                   k->is_publisher ? sim_range(s, 20000, 100000) : sim_range(s, 50000, 250000));
}

void
bound_got(struct sim *s, struct sim_client *c, const struct api_request *reply)
{
    struct bound_client *k = &c->bound;
    k->conn = 0;
    for (uint8_t i = 0; reply->code == 0 && i < reply->entries; i++) {
        if (reply->operation == API_SEND && reply->results[i].code == 0)
            bound_confirmed(s, k->first_sent + i, &reply->results[i].id);
        if (reply->operation == API_DELETE && reply->results[i].code == 0 && k->held[i] != NULL) {
            k->held[i]->deleted_us = s->now_us;
            k->held[i]->deleted_lease = k->handles[i].lease;
        }
    }
    k->handle_count = (uint8_t)reply->message_count;
    for (uint32_t i = 0; i < reply->message_count; i++) {
        k->handles[i] = reply->messages[i].handle;
        k->held[i] = bound_seen(s, k->queue, &reply->messages[i], k->asked_us);
    }
    if (!k->is_publisher && (reply->operation != API_RECEIVE || k->handle_count > 0))
        client_wake_in(s, c, sim_range(s, 100, 20000));
}
