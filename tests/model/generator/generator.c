/* Draws the features and the limits of a seed, and chooses each operation. */
#include "tests/model/generator/generator.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

struct draw draw;

static uint64_t random_state, habits;
static char text[LINE_BYTES];
static size_t text_size;
static bool is_sweeping; /* True while one operation is repeated for each queue. */

/* --- Random choices --- */

/* This is the output function of SplitMix64. */
static uint64_t
mix(uint64_t z)
{
    z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
    return z ^ (z >> 31);
}

unsigned
below(unsigned bound)
{
    return (unsigned)(mix(random_state += UINT64_C(0x9e3779b97f4a7c15)) % bound);
}

/* Returns the same random number whenever a seed asks the same question. */
static uint64_t
habit(uint64_t question)
{
    return mix(mix(question) + habits);
}

bool
chance(enum feature feature, unsigned percent)
{
    uint64_t level = percent <= 5 || percent >= 100 ? 2 : habit(feature * 1000 + percent) % 6;
    return draw.has[feature] && below(100) < (level == 0   ? percent / 4
                                              : level >= 4 ? MAX_OF(percent, 90)
                                                           : percent);
}

unsigned
pick(const char *question, unsigned bound)
{
    uint64_t hash = 0;
    while (*question != '\0')
        hash = hash * 131 + (unsigned char)*question++;
    return habit(hash) % 2 == 0 && below(5) != 0 ? (unsigned)(habit(hash) / 2 % bound)
                                                 : below(bound);
}

const char *
one_of(const char *words)
{
    static char results[8][64];
    static unsigned next;
    unsigned count = 1;
    for (const char *at = words; *at != '\0'; at++)
        count += *at == ' ';
    for (unsigned skip = pick(words, count); skip > 0; skip--)
        words = strchr(words, ' ') + 1;
    char *result = results[next++ % COUNT_OF(results)];
    (void)snprintf(result, sizeof *results, "%.*s", (int)strcspn(words, " "), words);
    return result;
}

unsigned
duration(unsigned max_secs)
{
    unsigned secs = draw.durations[below(COUNT_OF(draw.durations))];
    return MIN_OF(secs, compare_is_on() ? max_secs - max_secs % SPACING_SECS : max_secs);
}

unsigned
duration_above(unsigned min_secs, unsigned max_secs)
{
    return (compare_is_on() ? 0 : min_secs) + duration(max_secs);
}

const char *
some_plain_queue(void)
{
    return object_named("r")->exists && below(4) == 0 ? "r" : draw.queues[below(draw.queue_count)];
}

const char *
some_queue(void)
{
    if (is_sweeping)
        return draw.focus;
    if (draw.focus == NULL || below(3) == 0 || !object_named(draw.focus)->exists)
        draw.focus = chance(DEDICATED, 30) ? (below(8) == 0 ? "s2" : "s1") : some_plain_queue();
    return draw.focus;
}

const char *
some_destination(const char *source)
{
    static const char *const names[] = {"a", "b", "c", "d"};
    unsigned i = pick("destination", draw.queue_count);
    return names[strcmp(names[i], source) != 0 || below(8) == 0 ? i : (i + 1) % draw.queue_count];
}

const char *
some_route(void)
{
    return some_destination("");
}

const char *
some_topic(void)
{
    if (chance(EXCHANGES, 3))
        return "x3"; /* It exists only if a client declares it later. */
    if (draw.has[EXCHANGES] && !chance(TOPICS, 50))
        return below(3) == 0 ? "x2" : "x1";
    return !draw.has[TOPICS] ? NULL : below(5) == 0 ? "t2" : "t1";
}

const char *
some_object(unsigned odds)
{
    return some_topic() != NULL && below(odds) == 0 ? some_topic() : some_queue();
}

const struct copy *
some_copy(const struct object *q, enum copy_state state)
{
    const struct copy *chosen = NULL;
    unsigned count = 0;
    EACH_COPY (c, q)
        if (c->state == state && below(++count) == 0)
            chosen = c;
    return chosen;
}

const char *
some_key(void)
{
    return !chance(ACCESS_KEYS, 50) ? "" : below(2) == 0 ? "@k1" : "@k2";
}

void(add)(const char *format, ...)
{
    va_list args;
    if (text_size > 0 && text_size < sizeof text - 1)
        text[text_size++] = ' ';
    va_start(args, format);
    text_size += (size_t)vsnprintf(text + text_size, sizeof text - text_size, format, args);
    va_end(args);
    REQUIRE(text_size < sizeof text, "Script", "a line is too long");
}

const char *
emit(void)
{
    text_size = 0;
    play_new_line("%s", text);
    return text;
}

/* --- Operations on the cluster --- */

/* Waits for a moment, for one of the seed's durations, or until near a deadline of a message. */
static void
pass_time(void)
{
    const struct copy *c = some_copy(object_named(some_queue()), WAITING);
    uint64_t deadline_ms = c == NULL                                     ? 0
                           : c->ready_ms > model.now_ms && below(2) == 0 ? c->ready_ms
                                                                         : expiry_of(c);
    const struct archived *a = &model.archive[below(model.archive_count + 1)];
    if (a < model.archive + model.archive_count && a->owed != 0)
        deadline_ms = a->at_ms + a->delay_ms;
    unsigned kind = pick("wait", 10);
    if (compare_is_on())
        play_new_line("wait %u", SLOT_SECS);
    else if (chance(OTHER_SETTINGS, 1)) /* Statistics are kept for five years. */
        play_new_line("wait %u", 6 * 366 * 86400);
    else if (kind < 3)
        play_new_line("wait %ums", 1u << below(11));
    else if (kind < 6 && deadline_ms > model.now_ms + 1000 && deadline_ms < UNLIMITED)
        play_new_line("wait %u", (unsigned)((deadline_ms - model.now_ms) / 1000) + below(6) - 1);
    else
        play_new_line("wait %u", kind < 8 ? duration(UINT32_MAX) : 60 + 100 * below(2));
}

static void
change_leader(void)
{
    play_new_line("%s", one_of("failover failover failover transfer transfer restart restart "
                               "snapshot snapshot crash"));
}

static void
take_snapshot(void)
{
    play_new_line("snapshot");
}

static void
use_backup(void)
{
    unsigned kind = pick("backup", 4);
    bool has_deliveries = false;
    EACH_OBJECT (q)
        has_deliveries |= count_in(q, IN_FLIGHT) > 0;
    if (kind == 0 && !(compare_is_on() && has_deliveries))
        play_new_line("migrate%s", below(2) == 0 ? " reversed" : "");
    else if (kind == 1)
        play_new_line("fence %s %u", some_object(2), below(3));
    else if (!object_named("r")->exists)
        play_new_line("restore %s as=r", some_plain_queue());
}

static void
recover_segment(void)
{
    if (draw.has[BACKUPS])
        play_new_line("recover %s", some_queue());
}

static void
change_shortage(void)
{
    play_new_line("shortage %s", model.has_shortage ? "none" : one_of("memory disk"));
}

static void
pause_or_resume(void)
{
    const char *name = some_queue();
    play_new_line("ctl queue %s %s", object_named(name)->is_paused ? "resume" : "pause", name);
}

static void
create_object(void)
{
    const char *name = some_object(3);
    if (script_is_topic(name))
        create_topic(name);
    else
        create_queue(name);
}

/* --- Seeds --- */

static const struct {
    void (*run)(void);
    enum feature feature;
    unsigned weight;
} OPERATIONS[] = {
    {publish_messages, ALWAYS, 30},    {start_consuming, ALWAYS, 8},
    {receive_messages, ALWAYS, 8},     {settle_messages, ALWAYS, 24},
    {end_client, ALWAYS, 4},           {pass_time, ALWAYS, 14},
    {create_object, ALWAYS, 3},        {change_queue, ALWAYS, 3},
    {retry_publish, DEDUPLICATION, 5}, {change_consumer, TIMEOUTS, 2},
    {inspect_object, ALWAYS, 2},       {run_harmless_command, OTHER_SETTINGS, 4},
    {change_binding, EXCHANGES, 4},    {change_subscription, TOPICS, 5},
    {use_subscriber, SUBSCRIBERS, 6},  {recover_segment, PAGING, 1},
    {change_topic, TOPICS, 1},         {change_key, ACCESS_KEYS, 2},
    {change_schedule, SCHEDULES, 3},   {change_job, JOBS, 6},
    {pause_or_resume, PAUSES, 2},      {run_task, TASKS, 8},
    {remove_messages, PURGES, 3},      {delete_object, DELETIONS, 1},
    {change_shortage, SHORTAGES, 2},   {change_leader, LEADER_CHANGES, 5},
    {use_backup, BACKUPS, 3},          {take_snapshot, ALWAYS, 2},
};

static void
draw_features(void)
{
    static const unsigned scales[][6] = {
        {1, 2, 3, 5, 10, 20}, {2, 10, 45, 70, 200, 600}, {5, 100, 3600, 90000, 200000, 1000000}};
    const unsigned *scale = scales[below(3)];
    unsigned percent = 25 + below(60);
    for (enum feature feature = 0; feature < FEATURES; feature++)
        draw.has[feature] =
            feature == ALWAYS ||
            below(100) < (feature <= USES_AMQP10 || feature == PAGING ? 50 : percent);
    draw.has[USES_LIBRARY + below(USES_AMQP10 - USES_LIBRARY + 1)] = true;
    draw.has[USES_LIBRARY] |= draw.has[JOBS];
    draw.has[USES_AMQP091] |= draw.has[EXCHANGES] || draw.has[FORWARDING];
    draw.has[TOPICS] |= draw.has[DEDICATED];
    draw.has[SUBSCRIBERS] &= draw.has[TOPICS] && draw.has[USES_AMQP10];
    draw.has[FIFO] &= draw.has[USES_SQS];
    memcpy(draw.queues, (const char *[]){"a", draw.has[FIFO] ? "b.fifo" : "b", "c", "d"},
           sizeof draw.queues);
    draw.has[PERMISSIONS] &= below(2) == 0; /* These three features hold the others back. */
    draw.has[SHORTAGES] &= below(2) == 0;
    draw.has[LITTLE_MEMORY] &= below(3) == 0;
    draw.has[ACCESS_KEYS] |= draw.has[QUOTAS] || draw.has[PERMISSIONS];
    draw.percent = 20 + below(50);
    draw.queue_count = 1 + below(4);
    draw.queue_count += draw.queue_count == 1 && draw.has[DEAD_LETTER_QUEUES];
    draw.size = draw.has[LITTLE_MEMORY] ? 4096u << below(2) : 8u << below(10);
    draw.burst = 2u << (draw.has[LITTLE_MEMORY] ? 3 + below(2) : below(5));
    draw.next_serial = 1;
    for (unsigned i = 0; i < COUNT_OF(draw.durations); i++)
        draw.durations[i] = scale[below(COUNT_OF(*scales))];
}

/* Removes the features whose outcome depends on timing, on memory or on the age of the leader. */
static void
draw_comparison(void)
{
    static const enum feature timed[] = {DELAYS, TIMES_TO_LIVE, RETRIES};
    static const enum feature omitted[] = {QUOTAS,   LITTLE_MEMORY, SHORTAGES, RATES,
                                           TIMEOUTS, LIFETIMES,     SCHEDULES};
    for (size_t i = 0; i < COUNT_OF(omitted); i++)
        draw.has[omitted[i]] = false;
    draw.has[PAGING] = below(8) != 0;
    /* A comparison has few lines, so it needs more deadlines in each. */
    for (size_t i = 0; i < COUNT_OF(timed); i++)
        draw.has[timed[i]] |= below(2) == 0;
    /* "Messages of durability 0 are lost whenever the leader changes" (docs/guarantees.md). */
    draw.has[VOLATILITY] &= !draw.has[LEADER_CHANGES] && !draw.has[BACKUPS];
    draw.has_one_key = below(3) != 0;
    /* Expiry is prompt only in a queue with at most 1 MiB on disk (docs/guarantees.md). */
    draw.size = MIN_OF(draw.size, 512);
    for (unsigned i = 0; i < COUNT_OF(draw.durations); i++)
        draw.durations[i] = SPACING_SECS * (1 + below(2u << i));
}

static void
start_node(void)
{
    add(compare_is_on() ? "node compare" : "node");
    if (draw.has[PAGING])
        add("resident=%u segment=%u", (draw.size + 256) << below(6) >> 1,
            (draw.size + 256) << below(5));
    if (draw.has[LITTLE_MEMORY])
        add("memory=%u", 400000u << below(2));
    else if (chance(SHORTAGES, 50))
        add("disk=%u", 32 * draw.size << below(5));
    if (chance(ALWAYS, 40))
        add("latency=%u", 1 + below(5));
    if (chance(SMALL_LIMITS, 70))
        add("work=%u", 16u << below(10));
    /* The bulk limit also bounds the search for the 10 messages of an SQS receive. */
    unsigned bulk_min = compare_is_on() && draw.has[USES_SQS] ? 11 : 1;
    if (draw.has[SMALL_LIMITS])
        add("bulk=%u task-step=%u archive-segment=%u listed=%u", bulk_min + below(8), 1 + below(8),
            256u << below(5), 1 + below(8));
    if (chance(SMALL_LIMITS, 50))
        add("stats=128");
    /* These limits decide how many messages are in flight, and how many are only in the archive. */
    if ((chance(SMALL_LIMITS, 70) || draw.has[LITTLE_MEMORY]) && !compare_is_on())
        add("budget-min=%u prefetch-min=%u short=%u backlogs=%u", 64u << below(7), 64u << below(7),
            64u << below(7), 64u << below(8));
    emit();
}

/* Repeats an operation for each queue, because loops and shared destinations need several. */
static void
sweep(void (*run)(void))
{
    is_sweeping = true;
    EACH_OBJECT (q) {
        if (!q->exists || script_is_topic(q->name) || q->owner != NULL || q->name[0] == 'j')
            continue;
        draw.focus = q->name;
        run();
    }
    is_sweeping = false;
}

static void
build_topology(void)
{
    if (draw.has[ACCESS_KEYS]) {
        create_key("k1");
        create_key("k2");
    }
    for (unsigned i = 0; i < 4; i++)
        if (draw.has[i < 2 ? TOPICS : EXCHANGES])
            create_topic(i == 0 ? "t1" : i == 1 ? "t2" : i == 2 ? "x1" : "x2");
    for (unsigned i = 3 * draw.queue_count; i-- > 0;) /* A creation can fail. */
        if (!object_named(draw.queues[i % draw.queue_count])->exists)
            create_queue(draw.queues[i % draw.queue_count]);
    if (draw.has[DEDICATED])
        create_queue("s1");
    for (unsigned i = draw.has[EXCHANGES] ? 1 + below(4) : 0; i > 0; i--)
        sweep(change_binding);
    if (chance(TOPICS, 50))
        sweep(subscribe_queue);
    for (unsigned i = draw.has[TOPICS] ? 1 + below(3) : 0; i > 0; i--)
        change_subscription();
    for (unsigned i = below(3); i > 0; i--)
        sweep(change_queue);
}

void
generate(uint64_t seed)
{
    unsigned weights[COUNT_OF(OPERATIONS)], total = 0;
    random_state = seed * UINT64_C(0xd1342543de82ef95);
    habits = mix(seed);
    draw_features();
    if (compare_is_on())
        draw_comparison();
    for (size_t i = 0; i < COUNT_OF(OPERATIONS); i++)
        total += weights[i] = draw.has[OPERATIONS[i].feature] && (i == 0 || below(8) != 0)
                                  ? OPERATIONS[i].weight << below(i == 0 ? 3 : 4)
                                  : 0;
    start_node();
    build_topology();
    for (unsigned left = compare_is_on() ? SPACED_SLOTS : 15 + below(20u << below(4));
         left > 0 && !compare_has_ended(); left--) {
        size_t i = 0;
        for (unsigned rest = below(total); rest >= weights[i]; i++)
            rest -= weights[i];
        if (!compare_is_on() && OPERATIONS[i].run != pass_time && chance(ALWAYS, 5))
            sweep(OPERATIONS[i].run);
        else
            OPERATIONS[i].run();
    }
    if (compare_is_on())
        return;
    if (below(2) == 0)
        sweep(start_consuming);
    for (unsigned left = below(3); left > 0; left--)
        pass_time();
}
