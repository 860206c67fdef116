/* Simulated clients of topics. The publisher also acts as the operator. */
#include "tests/sim/client/client.h"

#include "broker/core/internal.h"
#include "broker/lifecycle/topics.h"
#include "broker/operator/task.h"
#include "queue/topic/topic.h"

#include <assert.h>

const char *
news_name(enum news_role role)
{
    static const char *const names[] = {"small", "odd", "late", "news"};
    return names[role];
}

const struct queue *
news_queue(const struct state *state, enum news_role role)
{
    return state_queue_or_topic(state, slice_from_text(news_name(role)));
}

/* --- The operator, which calls the leader directly and repeats lost changes --- */

static void
create_topics(struct broker *b)
{
    struct queue_spec spec = {.name = slice_from_text(news_name(NEWS_PUBLISHER))};
    settings_defaults(TIER_STANDARD, spec.settings);
    spec.settings[SETTING_DEDUP_WINDOW_SECS] = setting_info(SETTING_DEDUP_WINDOW_SECS)->max;
    /* The archive is just large enough for all messages of the run. */
    spec.settings[SETTING_ARCHIVE_MAX_BYTES] = 128 * NEWS_MESSAGES;
    (void)!broker_create_topic(b, &spec);
    spec.name = slice_from_text("noise");
    spec.settings[SETTING_DEFAULT_DURABILITY] = 1;
    spec.settings[SETTING_ARCHIVE_MAX_BYTES] = 4000;
    (void)!broker_create_topic(b, &spec);
}

static void
subscribe(struct sim *s, struct broker *b, const struct queue *topic, enum news_role role)
{
    struct subscription_spec spec = {
        .queue.name = slice_from_text(news_name(role)),
        .topic = slice_from_text(topic->name),
        .from_ms = topic->topic->since_ms,
    };
    settings_defaults(TIER_STANDARD, spec.queue.settings);
    subscription_defaults(spec.queue.settings);
    spec.queue.settings[SETTING_LEASE_SECS] = 1;
    spec.queue.settings[SETTING_MAX_DELIVERIES] = role == NEWS_LATE ? 2 : 0;
    if (role == NEWS_SMALL)
        spec.queue.settings[SETTING_MAX_MESSAGES] = 4;
    if (role == NEWS_ODD)
        spec.options = (struct subscription_options){.language = FILTER_LABELS,
                                                     .filter = slice_from_text("odd ")};
    if (spec.from_ms != topic->created_ms && spec.from_ms > s->news->start_ms[role])
        s->news->start_ms[role] = spec.from_ms;
    (void)!broker_create_subscription(b, &spec);
}

/* Starts a replay of messages whose times the checker knows. The replay is often slow,
 * so that leaders fail during it. */
static void
replay(struct sim *s, struct broker *b, const struct queue *q)
{
    struct news *news = s->news;
    uint64_t known = 0;
    while (known < NEWS_MESSAGES && news->messages[known + 1].received_ms != 0)
        known++;
    if (known < 20 || task_by_age(q, 0) != NULL)
        return;
    if (news->from_ms == 0) {
        news->from_ms = news->messages[sim_range(s, 1, 5)].received_ms;
        news->before_ms = news->messages[known < 40 ? known : 40].received_ms;
    }
    struct task_spec spec = {.kind = TASK_REPLAY,
                             .rate = (uint32_t)sim_range(s, 0, 2) * 3,
                             .from_ms = news->from_ms,
                             .before_ms = news->before_ms};
    /* The request has the wall clock time of that timestamp. After several steps there may be none, and the replay starts earlier. */
    const struct time_offset *offset = &b->state->time_offset;
    if (spec.from_ms + offset->stepped_ms <= offset->stepped_to_ms)
        spec.from_ms += offset->stepped_ms;
    else if (spec.from_ms <= offset->stepped_to_ms)
        news->from_ms -= offset->stepped_ms;
    spec.from_ms += offset->ms;
    /* If the requested time is within the archive, the correction for the offset stops at the start
     * of the archive (topic_start_ms()). An earlier time must be rejected. */
    uint64_t since_ms = news_queue(b->state, NEWS_PUBLISHER)->topic->since_ms;
    if (broker_start_task(b, q, &spec) == 0 && news->from_ms < since_ms && since_ms <= spec.from_ms)
        news->from_ms = since_ms;
}

static void
operate(struct sim *s, struct sim_node *n)
{
    struct broker *b = replica_broker(n->replica);
    const struct state *state = replica_state(n->replica);
    const struct queue *topic = news_queue(state, NEWS_PUBLISHER);
    enum news_role role = (enum news_role)sim_range(s, 0, NEWS_SUBSCRIPTIONS - 1);
    const struct queue *q = news_queue(state, role);
    struct task_spec redrive = {.kind = TASK_REDRIVE, .rate = 10, .max = sim_chance(s, 500)};
    sim_node_wake(s, n);
    if (topic == NULL)
        create_topics(b);
    else if (q == NULL && (role != NEWS_LATE || s->news->confirmed > 10))
        subscribe(s, b, topic, role);
    else if (role == NEWS_SMALL)
        broker_set_paused(b, queue_only_subscription(state, q),
                          !s->is_healed && sim_chance(s, 150));
    else if (role == NEWS_ODD && !s->is_healed)
        replay(s, b, q);
    else if (q != NULL && !s->is_healed && sim_chance(s, 200))
        (void)!broker_start_task(b, q, &redrive);
}

/* --- API requests --- */

static struct api_request *
new_request(const struct sim_client *c, enum api_operation verb, const char *name)
{
    struct api_request *api_request =
        api_request_new(verb, c->conn->number, slice_from_text(name), 1);
    assert(api_request != NULL);
    return api_request;
}

static struct api_request *
publish(struct sim *s, const struct sim_client *c)
{
    bool is_news = s->news->confirmed < NEWS_MESSAGES && sim_chance(s, 600);
    uint64_t number = is_news ? s->news->confirmed + 1 : sim_random(s);
    struct api_request *api_request =
        new_request(c, API_SEND, is_news ? news_name(NEWS_PUBLISHER) : "noise");
    uint8_t body[8];
    put_u64(body, number);
    struct publish_parts parts = {
        .body = slice_of(body, 8),
        .dedup = slice_of(body, is_news ? 8 : 0),
        .key = slice_of(&"abc"[number % NEWS_KEYS], 1),
        .labels.kind = slice_from_text(number % 2 == 1 ? "odd" : "even"),
    };
    api_request->send->publish.fields.type = BODY_TEXT;
    bool has_memory = publish_set_parts(&api_request->send->publish, &parts);
    assert(has_memory);
    return api_request;
}

/* Creates the consumer's next request. It usually deletes its message, and sometimes
 * releases or abandons it. */
static struct api_request *
consume(struct sim *s, struct sim_client *c)
{
    struct topic_client *t = &c->topic;
    if (t->held == NULL || (!s->is_healed && sim_chance(s, 40))) {
        struct api_request *api_request = new_request(c, API_RECEIVE, news_name(t->role));
        api_request->has_wait = true;
        api_request->wait_secs = 1;
        t->held = NULL;
        return api_request;
    }
    bool is_done = s->is_healed || sim_chance(s, t->role == NEWS_LATE ? 600 : 950);
    struct api_request *api_request =
        new_request(c, is_done ? API_DELETE : API_EXTEND, news_name(t->role));
    api_request->handles[0] = t->handle;
    t->held->may_be_deleted |= is_done;
    s->news->messages[t->held->last].may_be_deleted |= is_done && t->role == NEWS_LATE;
    return api_request;
}

void
topics_wake(struct sim *s, struct sim_client *c)
{
    struct topic_client *t = &c->topic;
    struct sim_node *leader = sim_leader(s);
    bool is_publisher = t->role == NEWS_PUBLISHER;
    c->is_gone = s->now_us >= s->options.duration_ms * 1000 + SIM_QUIET_US - 2000000;
    if (c->is_gone || (t->conn != 0 && s->now_us > t->asked_us + 2000000))
        client_drop(s, c);
    if (c->is_gone)
        return;
    if (is_publisher && leader != NULL && s->now_us >= leader->paused_until_us &&
        replica_accepts_commands(leader->replica))
        operate(s, leader);
    if (c->conn == NULL) {
        t->conn = 0;
        c->conn = sim_conn_open(s, c->id);
    }
    if (c->conn != NULL && t->conn == 0 && !(is_publisher && s->is_stopping)) {
        t->conn = c->conn->number;
        t->asked_us = s->now_us;
        sim_conn_send(s, c->conn, &(is_publisher ? publish(s, c) : consume(s, c))->rpc);
    }
    client_wake_in(s, c, sim_range(s, 20000, 120000));
}

void
topics_got(struct sim *s, struct sim_client *c, const struct api_request *api_request)
{
    struct topic_client *t = &c->topic;
    t->conn = 0;
    if (api_request->code != 0)
        return;
    if (api_request->operation == API_SEND) {
        s->news->confirmed +=
            api_request->results[0].code == 0 && api_request->send->publish.dedup_size > 0;
        return;
    }
    if (api_request->operation == API_DELETE && api_request->results[0].code == 0)
        t->held->is_deleted = true;
    t->held =
        api_request->message_count == 0 ? NULL : topics_seen(s, t->role, api_request->messages);
    if (t->held != NULL)
        t->handle = api_request->messages[0].handle;
    client_wake_in(s, c, sim_range(s, 100, 3000));
}
