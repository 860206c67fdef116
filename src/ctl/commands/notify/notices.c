/* Keeps the notices in one tree, ordered by rank and key, so that those of one kind are adjacent. */
#include "ctl/commands/notify/notices.h"

#include "base/container/list.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "ctl/cli/answer.h"
#include "ctl/commands/notify/notify_config.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define KEY_BYTES      400
#define GATHER_DIVISOR 6
#define EXTEND_DIVISOR 5
#define REPEAT_PERIODS 30
#define ENDINGS_MAX    5 /* This many doublings exceed REPEAT_PERIODS. */
#define BURST_MESSAGES 5
#define REFILL_PERIODS 5
/* The problem that reports deleted messages is a warning, but it belongs to the losses. */
#define LOSS_PROBLEM   "messages-dropped"
/* A longer time without a leader is no ordinary election. */
#define OUTAGE_MS      5000
/* A new leader raises the problem no-consumer only after it has measured for this long. */
#define MEASURE_MS     60000

struct identity {
    enum notice_rank rank;
    const char *key;
};

static const struct identity OUTAGE = {RANK_OUTAGE, "outage "};
static const struct identity PAST_OUTAGE = {RANK_EVENT, "past-outage "};

static struct notice *
notice_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct notice, in_all);
}

static int
compare_identity(const void *key, const struct tree_node *node)
{
    const struct identity *id = key;
    const struct notice *n = notice_of(node);
    return id->rank != n->rank ? compare_u64(id->rank, n->rank) : strcmp(id->key, n->key);
}

static int
compare_notices(const struct tree_node *a, const struct tree_node *b)
{
    return compare_identity(&(struct identity){notice_of(a)->rank, notice_of(a)->key}, b);
}

void
notices_init(struct notices *s, unsigned categories, uint64_t grace_ms)
{
    *s = (struct notices){.categories = categories, .grace_ms = grace_ms, .poll = 1};
    tree_init(&s->all, compare_notices);
}

struct notice *
notices_next(const struct notices *s, const struct notice *n)
{
    return notice_of(n == NULL ? tree_first(&s->all) : tree_next(&n->in_all));
}

static void
drop(struct notices *s, struct notice *n)
{
    tree_remove(&s->all, &n->in_all);
    bytes_fini(&n->fields);
    mem_free(n);
}

void
notices_fini(struct notices *s)
{
    while (s->all.count > 0)
        drop(s, notices_next(s, NULL));
}

static struct notice *
find(const struct notices *s, struct identity id)
{
    return notice_of(tree_find(&s->all, &id, compare_identity));
}

const struct notice *
notices_find_twin(const struct notices *s, const struct notice *n)
{
    static const char problem[] = "dead-letters ";
    static const char event[] = "dlq.grown ";
    bool is_event = n->rank == RANK_EVENT;
    const char *own = is_event ? event : problem;
    char key[KEY_BYTES];
    if (!n->is_pending || n->has_ended || !slice_begins_with(slice_from_text(n->key), own))
        return NULL;
    (void)snprintf(key, sizeof key, "%s%s", is_event ? problem : event, n->key + strlen(own));
    const struct notice *twin =
        find(s, (struct identity){is_event ? RANK_QUEUE_PROBLEM : RANK_EVENT, key});
    return twin != NULL && twin->is_pending && !twin->has_ended ? twin : NULL;
}

/* Finds or creates a notice, and replaces its fields. */
static struct notice *
store(struct notices *s, struct identity id, struct slice fields)
{
    struct notice *n = find(s, id);
    if (n == NULL) {
        n = mem_calloc(1, sizeof *n + strlen(id.key) + 1);
        n->rank = id.rank;
        memcpy(n->key, id.key, strlen(id.key));
        tree_insert(&s->all, &n->in_all);
    }
    bytes_clear(&n->fields);
    bytes_put_slice(&n->fields, fields);
    return n;
}

static bool
lacks_space(const struct notices *s, struct identity id)
{
    return id.rank >= RANK_QUEUE_PROBLEM && s->all.count >= NOTICES_MAX && find(s, id) == NULL;
}

static void
note_news(struct notices *s, uint64_t now_ms)
{
    s->news_ms = now_ms;
    if (s->first_news_ms == 0)
        s->first_news_ms = now_ms;
}

static void
make_pending(struct notices *s, struct notice *n, uint64_t now_ms)
{
    if (!n->is_pending && now_ms >= n->quiet_until_ms)
        note_news(s, now_ms);
    n->is_pending = true;
}

/* --- Events --- */

static bool
is_planned(struct slice reason)
{
    return slice_equal_text(reason, "shutdown") || slice_equal_text(reason, "operator") ||
           slice_equal_text(reason, "removal") || slice_equal_text(reason, "start");
}

/* In a rolling restart, a node hears of a leader before it can become one. */
static bool
proves_outage(struct slice action, const struct json_object *details)
{
    return slice_equal_text(action, "cluster.leader") &&
           (slice_equal_text(reply_text(details, "reason"), "start") ||
            reply_u64(details, "leaderless_ms") >= OUTAGE_MS);
}

/* A node cannot know how long the outage had lasted before its start, but the polls may show that. */
static uint64_t
measure_outage_ms(const struct notices *s, const struct json_object *details)
{
    bool has_restarted = slice_equal_text(reply_text(details, "reason"), "start");
    return max_u64(reply_u64(details, "leaderless_ms"),
                   has_restarted && !s->had_leader ? s->poll_ms - s->lost_ms : 0);
}

static unsigned
category_of_event(struct slice action, const struct json_object *details)
{
    if (slice_begins_with(action, "notify."))
        return ~0u;
    if (slice_equal_text(action, "cluster.leader"))
        return (is_planned(reply_text(details, "reason")) ? 0 : NOTIFY_FAILOVERS) |
               (proves_outage(action, details) ? NOTIFY_CRITICAL : 0);
    if (slice_equal_text(action, "dlq.grown"))
        return NOTIFY_DEAD_LETTERS;
    return slice_equal_text(action, "task.end") ? NOTIFY_TASKS : NOTIFY_LOSSES;
}

void
notices_add_event(struct notices *s, struct slice event, uint64_t now_ms)
{
    struct json_object o;
    struct json_object details;
    char key[KEY_BYTES];
    json_object_init(&o);
    json_object_init(&details);
    if (reply_parse(event, &o) && json_find(&o, "details") != NULL)
        (void)reply_parse(json_find(&o, "details")->value, &details);
    struct slice action = reply_text(&o, "action");
    struct slice subject =
        json_find(&details, "task") != NULL ? reply_text(&details, "task") : reply_text(&o, "name");
    (void)snprintf(key, sizeof key, "%.*s %.*s", SLICE_ARGS(action), SLICE_ARGS(subject));
    bool is_outage = proves_outage(action, &details);
    const struct identity id = is_outage ? PAST_OUTAGE : (struct identity){RANK_EVENT, key};
    struct notice *outage = is_outage ? find(s, OUTAGE) : NULL;
    bool is_selected =
        action.size > 0 && (category_of_event(action, &details) & s->categories) != 0;
    if (outage != NULL && outage->has_started) {
        outage->absent_ms = max_u64(outage->absent_ms, s->grace_ms);
    } else if (is_selected && subject.size > 0 && lacks_space(s, id)) {
        s->omitted++;
        note_news(s, now_ms);
    } else if (is_selected) {
        struct notice *n = store(s, id, event);
        if (n->events++ == 0)
            n->start_wall_ms = reply_u64(&o, "at_ms");
        n->count += reply_u64(&details, "count");
        n->is_critical = is_outage;
        n->down_ms = is_outage ? measure_outage_ms(s, &details) : 0;
        make_pending(s, n, now_ms);
        if (now_ms >= n->quiet_until_ms) /* See N2. */
            s->news_ms = max_u64(s->news_ms,
                                 min_u64(now_ms, s->first_news_ms + s->grace_ms / EXTEND_DIVISOR));
    }
    json_object_fini(&o);
    json_object_fini(&details);
}

/* --- Problems --- */

/* A lack of a leader and a failed poll are one problem, because an outage can show as either. */
static struct identity
identify_problem(const struct json_object *problem, char key[KEY_BYTES])
{
    struct slice kind = reply_text(problem, "kind");
    struct slice queue = reply_text(problem, "queue");
    if (slice_equal_text(kind, "no-leader") || slice_equal_text(kind, "unreachable") ||
        slice_equal_text(kind, "access-denied"))
        return OUTAGE;
    if (queue.size > 0)
        (void)snprintf(key, KEY_BYTES, "%.*s %.*s", SLICE_ARGS(kind), SLICE_ARGS(queue));
    else
        (void)snprintf(key, KEY_BYTES, "%.*s %" PRIu64, SLICE_ARGS(kind),
                       reply_u64(problem, "node"));
    return (struct identity){queue.size > 0 ? RANK_QUEUE_PROBLEM : RANK_CLUSTER_PROBLEM, key};
}

static bool
is_critical(const struct json_object *problem)
{
    return slice_equal_text(reply_text(problem, "severity"), "critical");
}

static bool
is_selected(const struct notices *s, const struct json_object *problem)
{
    unsigned category = is_critical(problem) ? NOTIFY_CRITICAL : NOTIFY_WARNINGS;
    if (slice_equal_text(reply_text(problem, "kind"), LOSS_PROBLEM))
        category |= NOTIFY_LOSSES;
    /* A missing standby is reported like a missing voter, although it is critical only after an hour. */
    if (slice_equal_text(reply_text(problem, "kind"), "standby-behind"))
        category |= NOTIFY_CRITICAL;
    /* Clients routinely leave replies and events behind in temporary queues. */
    if (slice_equal_text(reply_text(problem, "kind"), "no-consumer") &&
        !reply_bool(problem, "temporary"))
        category |= NOTIFY_NO_CONSUMER;
    return (s->categories & category) != 0 ||
           slice_equal_text(reply_text(problem, "kind"), "access-denied");
}

struct observation {
    bool has_leader;
    uint64_t now_ms;
    uint64_t wall_ms;
    uint64_t elapsed_ms; /* The time since the previous poll. */
};

static void
observe_present(struct notices *s,
                const struct observation *v,
                const struct json_object *problem,
                struct slice fields)
{
    char key[KEY_BYTES];
    const struct identity id = identify_problem(problem, key);
    if (lacks_space(s, id) || (id.rank == RANK_QUEUE_PROBLEM && !v->has_leader))
        return;
    if (!is_selected(s, problem)) {
        if (find(s, id) != NULL)
            find(s, id)->is_eased = true;
        return;
    }
    struct notice *n = store(s, id, fields);
    uint64_t since_ms = reply_u64(problem, "since_ms");
    if (n->start_wall_ms == 0)
        n->start_wall_ms = since_ms != 0 ? min_u64(since_ms, v->wall_ms) : v->wall_ms;
    /* This problem lasts until somebody ends it, and each further event moves its start. */
    if (slice_equal_text(reply_text(problem, "kind"), "possible-loss")) {
        n->is_reported &= since_ms <= n->start_wall_ms;
        n->start_wall_ms = max_u64(n->start_wall_ms, since_ms);
    }
    if (n->poll + 1 == s->poll)
        n->present_ms += v->elapsed_ms;
    if (is_critical(problem) && !n->is_critical) /* A warning that becomes critical starts again. */
        n->is_reported = false;
    n->is_critical |= is_critical(problem);
    n->node = reply_u64(problem, "node");
    n->poll = s->poll;
    n->absent_ms = 0;
    n->last_wall_ms = v->wall_ms;
    n->has_ended = false;
    bool waits = id.rank == RANK_OUTAGE || !n->is_critical ||
                 slice_equal_text(reply_text(problem, "kind"), "node-down");
    n->has_started |= !waits || n->present_ms >= s->grace_ms;
    if (n->has_started && !n->is_reported)
        make_pending(s, n, v->now_ms);
    else
        n->is_pending = false;
}

/* Returns true if the problem belongs to a node that is down, and so cannot report its health. */
static bool
is_of_missing_node(const struct notices *s, const struct notice *n)
{
    static const char *const kinds[] = {"node-down", "standby-behind"};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        char key[KEY_BYTES];
        (void)snprintf(key, sizeof key, "%s %" PRIu64, kinds[i], n->node);
        const struct notice *down = find(s, (struct identity){RANK_CLUSTER_PROBLEM, key});
        if (down != NULL && down->poll == s->poll)
            return true;
    }
    return false;
}

/* Returns true if the leader is too new to know whether the problem continues. */
static bool
is_unmeasured(const struct json_object *reply, const struct notice *n)
{
    uint64_t since_ms = reply_u64(reply, "measured_since_ms");
    return slice_begins_with(slice_from_text(n->key), "no-consumer ") && since_ms != 0 &&
           reply_u64(reply, "at_ms") < since_ms + MEASURE_MS;
}

/* Returns the grace period, doubled for each recent ending (N1 and N3). */
static uint64_t
backoff_ms(const struct notices *s, const struct notice *n)
{
    return min_u64(s->grace_ms << n->endings, REPEAT_PERIODS * s->grace_ms);
}

static void
observe_absent(struct notices *s, const struct observation *v, struct notice *n)
{
    if (s->had_leader && n->poll + 1 != s->poll)
        n->absent_ms += v->elapsed_ms;
    uint64_t memory_ms = REPEAT_PERIODS * s->grace_ms;
    if (n->has_started && !n->has_ended && n->absent_ms >= backoff_ms(s, n)) {
        n->has_ended = true;
        make_pending(s, n, v->now_ms);
    } else if (!n->has_started && n->absent_ms >= s->grace_ms) {
        n->present_ms = n->start_wall_ms = 0;
        if (n->endings == 0 || n->absent_ms >= memory_ms)
            drop(s, n);
    }
}

void
notices_observe(struct notices *s,
                const struct json_object *reply,
                uint64_t now_ms,
                uint64_t wall_ms)
{
    const struct observation v = {reply_u64(reply, "leader") != 0, now_ms, wall_ms,
                                  s->poll_ms == 0 ? 0 : now_ms - s->poll_ms};
    struct slice rest = reply_array(reply, "problems");
    struct json_object problem;
    uint64_t unlisted = reply_u64(reply, "problem_count");
    s->poll++;
    json_object_init(&problem);
    for (struct notice *n = NULL; v.has_leader && (n = notices_next(s, n)) != NULL;)
        n->is_eased = false;
    for (struct slice fields; rest.size > 0 && reply_next(&rest, &fields);) {
        unlisted = excess_u64(unlisted, 1);
        /* A worker's failure text can quote a body, which must not reach a mail or a chat. */
        const struct json_member *redacted =
            reply_parse(fields, &problem) ? json_find(&problem, "redacted") : NULL;
        if (redacted != NULL)
            fields = redacted->value;
        if (reply_parse(fields, &problem))
            observe_present(s, &v, &problem, fields);
    }
    /* The list is sorted by severity, so no problem that it omits is more severe than its last. */
    s->unlisted = is_selected(s, &problem) ? unlisted : 0;
    for (struct notice *next, *n = notices_next(s, NULL); v.has_leader && n != NULL; n = next) {
        next = notices_next(s, n);
        bool may_be_unlisted = unlisted > 0 && (is_critical(&problem) || !n->is_critical) &&
                               n->rank == RANK_QUEUE_PROBLEM;
        uint64_t memory_ms = n->endings > 0 ? REPEAT_PERIODS * s->grace_ms : 0;
        if (n->rank == RANK_EVENT && !n->is_pending && now_ms >= n->quiet_until_ms + memory_ms)
            drop(s, n);
        else if (n->rank != RANK_EVENT && n->poll != s->poll && !may_be_unlisted &&
                 !is_of_missing_node(s, n) && !is_unmeasured(reply, n))
            observe_absent(s, &v, n);
    }
    json_object_fini(&problem);
    if (s->had_leader || s->poll_ms == 0)
        s->lost_ms = now_ms;
    s->had_leader = v.has_leader;
    s->poll_ms = now_ms;
}

/* --- Messages --- */

bool
notices_have_events(const struct notices *s)
{
    for (const struct notice *n = NULL; (n = notices_next(s, n)) != NULL;)
        if (n->is_pending && n->rank == RANK_EVENT)
            return true;
    return s->omitted > 0;
}

/* See N4. */
static bool
is_exempt(const struct notice *n)
{
    return n->rank < RANK_QUEUE_PROBLEM || (n->rank == RANK_EVENT && n->is_critical);
}

bool
notices_are_due(const struct notices *s, uint64_t now_ms)
{
    bool has_budget =
        s->budget_ms <= now_ms + (uint64_t)(BURST_MESSAGES - 1) * REFILL_PERIODS * s->grace_ms;
    if (s->first_news_ms != 0 && now_ms < s->news_ms + s->grace_ms / GATHER_DIVISOR &&
        now_ms < s->first_news_ms + s->grace_ms)
        return false;
    for (const struct notice *n = NULL; (n = notices_next(s, n)) != NULL;)
        if (n->is_pending && now_ms >= n->quiet_until_ms && (has_budget || is_exempt(n)))
            return true;
    return has_budget && s->omitted > 0;
}

/* Keeps a problem whose end was reported, in case it returns. */
static void
retire(struct notice *n)
{
    n->has_started = n->has_ended = n->is_reported = n->is_critical = false;
    n->present_ms = n->start_wall_ms = 0;
    n->endings += n->endings < ENDINGS_MAX;
}

void
notices_settle(struct notices *s, uint64_t now_ms)
{
    bool is_free = false;
    for (struct notice *n = NULL; (n = notices_next(s, n)) != NULL;) {
        if (!n->is_pending)
            continue;
        is_free |= is_exempt(n);
        n->is_pending = false;
        n->is_reported = true;
        n->count = n->events = 0;
        if (n->rank == RANK_EVENT && n->is_critical) {
            n->quiet_until_ms = now_ms + backoff_ms(s, n);
            n->endings += n->endings < ENDINGS_MAX;
        } else if (n->rank == RANK_EVENT) {
            n->quiet_until_ms = now_ms + REPEAT_PERIODS * s->grace_ms;
        } else if (n->has_ended) {
            retire(n);
        }
    }
    if (!is_free)
        s->budget_ms = max_u64(s->budget_ms, now_ms) + REFILL_PERIODS * s->grace_ms;
    s->omitted = s->first_news_ms = 0;
}

/* --- The saved state --- */

void
notices_save(const struct notices *s, struct json_writer *w)
{
    json_array_begin(w, "problems");
    for (const struct notice *n = NULL; (n = notices_next(s, n)) != NULL;) {
        if (!n->has_started)
            continue;
        json_object_begin(w, NULL);
        json_put_bool(w, "critical", n->is_critical);
        json_put_bool(w, "reported", n->is_reported);
        json_put_bool(w, "ended", n->has_ended);
        json_put_u64(w, "start_ms", n->start_wall_ms);
        json_put_u64(w, "last_ms", n->last_wall_ms);
        json_put_raw(w, "fields", slice_of(n->fields.data, n->fields.size));
        json_object_end(w);
    }
    json_array_end(w);
}

void
notices_load(struct notices *s, const struct json_object *saved, uint64_t now_ms)
{
    struct slice rest = reply_array(saved, "problems");
    struct json_object o;
    struct json_object problem;
    char key[KEY_BYTES];
    json_object_init(&o);
    json_object_init(&problem);
    for (struct slice text; rest.size > 0 && reply_next(&rest, &text);) {
        const struct json_member *fields = reply_parse(text, &o) ? json_find(&o, "fields") : NULL;
        if (fields == NULL || !reply_parse(fields->value, &problem))
            continue;
        struct notice *n = store(s, identify_problem(&problem, key), fields->value);
        n->has_started = true;
        n->is_critical = reply_bool(&o, "critical");
        n->is_reported = reply_bool(&o, "reported");
        n->has_ended = reply_bool(&o, "ended");
        n->start_wall_ms = reply_u64(&o, "start_ms");
        n->last_wall_ms = reply_u64(&o, "last_ms");
        n->node = reply_u64(&problem, "node");
        if (!n->is_reported || n->has_ended)
            make_pending(s, n, now_ms);
    }
    json_object_fini(&o);
    json_object_fini(&problem);
}
