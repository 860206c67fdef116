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

static const char *
any_queue(void)
{
    return chance(DEDICATED, 30) ? (below(8) == 0 ? "s2" : "s1") : some_plain_queue();
}

const char *
some_queue(void)
{
    if (is_sweeping)
        return draw.focus;
    bool changes = draw.focus == NULL || (!draw.is_focused && below(3) == 0);
    for (unsigned tries = 0; tries < 3 && (changes || !object_named(draw.focus)->exists); tries++) {
        draw.focus = any_queue();
        changes = false;
    }
    return draw.focus;
}

const char *
some_destination(const char *source)
{
    unsigned i = pick("destination", draw.queue_count);
    return draw
        .queues[strcmp(draw.queues[i], source) != 0 || below(8) == 0 ? i
                                                                     : (i + 1) % draw.queue_count];
}

const char *
or_dedicated_dlq(const char *name)
{
    return chance(DEDICATED, 10) ? "s1.dlq" : name;
}

const char *
some_route(void)
{
    return draw.has[FILTERS] ? some_destination("") : "a";
}

const char *
some_topic(void)
{
    if (chance(EXCHANGES, 3))
        return "x3"; /* It exists only if a client declares it later. */
    if (draw.has[EXCHANGES] && !chance(TOPICS, 50))
        return below(4) == 0 ? "x2" : "x1";
    return !draw.has[TOPICS] ? NULL : chance(FILTERS, 25) ? "t2" : "t1";
}

const char *
some_object(unsigned odds)
{
    return some_topic() != NULL && !draw.is_focused && below(odds) == 0 ? some_topic()
                                                                        : some_queue();
}

const struct copy *
some_copy(const struct object *q, enum copy_state state)
{
    const struct copy *chosen = NULL, *overdue = NULL;
    unsigned count = count_in(q, state), index = below(MAX_OF(count, 1));
    EACH_COPY (c, q) {
        if (c->state != state)
            continue;
        chosen = --count == index ? c : chosen;
        if (model.now_ms >= expiry_of(c) && (overdue == NULL || count >= index))
            overdue = c;
    }
    return below(4) != 0 && overdue != NULL ? overdue : chosen;
}

const char *
some_key(void)
{
    return !chance(ACCESS_KEYS, draw.has[QUOTAS] ? 80 : 50) ? ""
           : pick("key", 2) == 0                            ? "@k1"
                                                            : "@k2";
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

bool
is_ordinary(const struct object *q)
{
    return q->exists && !script_is_topic(q->name) && q->owner == NULL &&
           !script_is_subscriber(q->name) && !script_is_holding(q->name);
}

/* Returns one of the future times at which a message becomes ready or expires, or 0. */
static uint64_t
some_deadline_ms(void)
{
    uint64_t chosen_ms = 0;
    unsigned count = 0;
    EACH_OBJECT (q) {
        const struct copy *c = some_copy(q, below(4) == 0 ? DEAD : WAITING);
        uint64_t times[] = {c != NULL ? c->ready_ms : 0, c != NULL ? expiry_of(c) : 0, 0};
        EACH_ARCHIVED (a)
            if (a->owed & q->bit)
                times[2] = MAX_OF(times[2], copy_of_archived(a, q).due_ms);
        EACH_IN (at_ms, times)
            if (*at_ms > model.now_ms + 1000 && *at_ms < UNLIMITED && below(++count) == 0)
                chosen_ms = *at_ms;
    }
    return chosen_ms;
}

/* Waits until shortly before or after a deadline. Returns false if there is none. A message that has
 * expired and is still stored will be gone soon, so it gets an operation of its own. */
static bool
approach_deadline(void)
{
    static void (*const followers[])(void) = {repeat_publish,   repeat_publish, repeat_publish,
                                              receive_messages, run_task,       change_job};
    uint64_t deadline_ms = some_deadline_ms();
    if (deadline_ms == 0)
        return false;
    play_new_line("wait %u", (unsigned)((deadline_ms - model.now_ms) / 1000) + below(7) - 1);
    draw.is_focused = true;
    EACH_OBJECT (q) {
        const struct copy *c = is_ordinary(q) ? some_copy(q, WAITING) : NULL;
        if (c == NULL || model.now_ms < expiry_of(c))
            continue;
        draw.focus = q->name;
        followers[below(COUNT_OF(followers))]();
    }
    draw.is_focused = false;
    return true;
}

/* Waits for a moment, for one of the seed's durations, or until near a deadline of a message. */
static void
pass_time(void)
{
    unsigned kind = pick("wait", 10);
    if (compare_is_on())
        play_new_line("wait %u", SLOT_SECS);
    else if (chance(OTHER_SETTINGS, 1)) /* Statistics are kept for five years. */
        play_new_line("wait %u", 6 * 366 * 86400);
    else if (kind < 3)
        play_new_line("wait %ums", 1u << below(11));
    else if (kind >= 7 || !approach_deadline())
        play_new_line("wait %u", kind < 9 ? duration(UINT32_MAX) : 60 + 100 * below(2));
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
    unsigned kind = draw.is_focused && below(4) != 0 ? 1 : pick("backup", 4);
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

/* Restores or deletes the messages of some source. In version 1, it may raise the version instead. */
static void
use_trash(void)
{
    const struct object *source = trash_source(below(SERIAL_MAX));
    const char *to = some_plain_queue();
    if (compare_is_on())
        return;
    if (!model.has_trash && below(2) == 0)
        play_new_line("upgrade");
    /* The model cannot follow the undo of a queue that ends during the line, or the repetition of an undo
     * whose task is running. */
    if (source == NULL ||
        (source->exists && (may_end_itself(source) || source->tasks[DO_RESTORE].other == source)))
        return;
    if (below(5) == 0)
        play_new_line("ctl trash delete --all --queue %s", source->name);
    else if ((is_ordinary(source) || undo_is_followed(source)) && below(4) != 0)
        play_new_line("ctl trash restore --all --yes --queue %s", source->name);
    else if (source->exists || strcmp(to, source->name) != 0)
        play_new_line("ctl trash restore --all --yes --queue %s --to %s", source->name, to);
}

/* Deletes a queue by mistake, and undoes that. */
static void
undo_deletion(void)
{
    const struct object *q = object_named(some_plain_queue());
    if (compare_is_on() || !model.has_trash)
        return;
    if (q->exists)
        play_new_line("ctl queue delete %s", q->name);
    if (undo_is_followed(q) && below(4) != 0)
        play_new_line("ctl trash restore --all --yes --queue %s", q->name);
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
    const struct object *q = object_named(name);
    play_new_line("ctl queue %s %s",
                  q->is_paused || model.now_ms < q->hold_end_ms ? "resume" : "pause", name);
}

static void
create_object(void)
{
    const char *name = some_object(3);
    if (!script_is_topic(name) && !is_sweeping)
        name = any_queue();
    if (script_is_topic(name))
        create_topic(name);
    else
        create_queue(name);
}

/* Counts messages, lets other things happen, and then answers, sometimes twice. */
static void
ask_and_answer(void)
{
    static void (*const meanwhile[])(void) = {
        publish_messages, publish_messages, receive_messages, settle_messages, settle_messages,
        start_consuming,  end_client,       pass_time,        remove_messages, change_job};
    char command[128];
    if (compare_is_on())
        return;
    choose_question(command, sizeof command);
    play_new_line("ctl %s --dry-run ask", command);
    for (unsigned answers = 1 + below(2); answers > 0; answers--) {
        for (unsigned i = below(5); i > 0; i--)
            meanwhile[below(COUNT_OF(meanwhile))]();
        if (chance(LEADER_CHANGES, 10))
            change_leader();
        if (chance(DELETIONS, 10)) {
            delete_object();
            create_object();
        }
        play_new_line("ctl %s answer", command);
    }
}

/* Writes moved messages. The tool repeats its request if the reply is lost, as in a leader change. */
static void
move_in(void)
{
    write_moved();
    for (unsigned i = compare_is_on() ? 0 : below(3); i > 0; i--) {
        if (chance(LEADER_CHANGES, 50))
            change_leader();
        else if (below(2) == 0)
            receive_messages();
        play_new_line("rewrite");
    }
}

/* --- Seeds --- */

static const struct {
    void (*run)(void);
    enum feature feature;
    unsigned weight;
    unsigned as_interruption; /* Its weight while the work of the previous line is running. */
} OPERATIONS[] = {
    {publish_messages, ALWAYS, 30, 0},
    {start_consuming, ALWAYS, 8, 0},
    {receive_messages, ALWAYS, 8, 0},
    {settle_messages, ALWAYS, 24, 0},
    {end_client, ALWAYS, 4, 0},
    {end_lease, USES_SQS, 8, 0},
    {pass_time, ALWAYS, 14, 0},
    {create_object, ALWAYS, 3, 0},
    {change_queue, ALWAYS, 3, 1},
    {retry_publish, DEDUPLICATION, 5, 0},
    {repeat_publish, ALWAYS, 5, 0},
    {move_in, MOVED_MESSAGES, 6, 1},
    {change_consumer, TIMEOUTS, 2, 0},
    {inspect_object, ALWAYS, 2, 0},
    {run_harmless_command, OTHER_SETTINGS, 4, 0},
    {change_binding, EXCHANGES, 4, 0},
    {change_subscription, TOPICS, 5, 0},
    {use_subscriber, SUBSCRIBERS, 6, 0},
    {recover_segment, PAGING, 1, 0},
    {change_topic, TOPICS, 1, 0},
    {change_key, ACCESS_KEYS, 2, 1},
    {change_schedule, SCHEDULES, 3, 0},
    {change_policy, POLICIES, 3, 1},
    {change_job, JOBS, 6, 0},
    {pause_or_resume, PAUSES, 2, 1},
    {run_task, TASKS, 8, 0},
    {use_trash, TASKS, 5, 0},
    {undo_deletion, TASKS, 2, 0},
    {begin_purge, PURGES, 3, 0},
    {remove_messages, PURGES, 3, 0},
    {ask_and_answer, PURGES, 2, 0},
    {ask_and_answer, TASKS, 2, 0},
    {delete_object, DELETIONS, 1, 2},
    {start_failing, FAILING_WORKERS, 1, 0},
    {change_shortage, SHORTAGES, 2, 1},
    {change_leader, LEADER_CHANGES, 5, 4},
    {use_backup, BACKUPS, 3, 4},
    {take_snapshot, ALWAYS, 2, 0},
};

static void
draw_features(void)
{
    static const unsigned scales[][6] = {
        {1, 2, 3, 5, 10, 20}, {2, 10, 45, 70, 200, 600}, {5, 100, 3600, 90000, 200000, 1000000}};
    unsigned percent = 35 + below(60);
    for (enum feature feature = 0; feature < FEATURES; feature++)
        draw.has[feature] =
            feature == ALWAYS || below(100) < (feature <= USES_AMQP10 ? 50 : percent);
    draw.has[USES_LIBRARY + below(USES_AMQP10 - USES_LIBRARY + 1)] = true;
    draw.has[USES_LIBRARY] |= draw.has[JOBS];
    if (draw.has[FORWARDING] && draw.has[DEAD_LETTER_QUEUES] &&
        below(3) != 0) /* A queue has only one. */
        draw.has[below(2) == 0 ? FORWARDING : DEAD_LETTER_QUEUES] = false;
    draw.has[POLICIES] &= below(2) == 0;
    draw.has[USES_AMQP091] |= draw.has[EXCHANGES] || draw.has[FORWARDING] || draw.has[POLICIES];
    draw.has[TOPICS] |= draw.has[DEDICATED];
    draw.has[SUBSCRIBERS] &= draw.has[TOPICS] && draw.has[USES_AMQP10];
    draw.has[FIFO] &= draw.has[USES_SQS];
    memcpy(draw.queues, (const char *[]){"a", draw.has[FIFO] ? "b.fifo" : "b", "c", "d"},
           sizeof draw.queues);
    draw.has[PERMISSIONS] &= below(4) == 0; /* These features hold the others back. */
    draw.has[FILTERS] &= below(3) != 0;
    draw.has[RATES] &= below(2) == 0;
    draw.has[LIFETIMES] &= below(3) != 0;
    draw.has[QUOTAS] &= below(2) == 0;
    draw.has[SHORTAGES] &= below(3) == 0;
    draw.has[LITTLE_MEMORY] &= below(4) == 0;
    draw.has[ACCESS_KEYS] |= draw.has[QUOTAS] || draw.has[PERMISSIONS];
    draw.percent = 20 + below(50);
    draw.queue_count = 1 + below(4);
    draw.queue_count += draw.queue_count < 3 && draw.has[DEAD_LETTER_QUEUES];
    /* A quota or a memory limit would otherwise be used mainly by the overhead of messages. */
    draw.size = draw.has[LITTLE_MEMORY] ? 4096u << below(2)
                : draw.has[QUOTAS]      ? 256u << below(5)
                                        : 8u << below(10);
    draw.burst = 2u << (draw.has[LITTLE_MEMORY] ? 3 + below(2) : below(5));
    draw.sweep_percent = 3u << below(4);
    draw.next_serial = 1;
    /* The limits of an archive are days. */
    const unsigned *scale = scales[draw.has[TOPICS] && below(3) == 0 ? 2 : below(3)];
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
    /* "Messages of durability 0 are lost whenever the leader changes"
     * (docs/reference/guarantees.md). */
    draw.has[VOLATILITY] &= !draw.has[LEADER_CHANGES] && !draw.has[BACKUPS];
    draw.has[POLICIES] &= !draw.has[BACKUPS]; /* Only the first run would migrate and lose them. */
    draw.has_one_key = below(3) != 0;
    /* Expiry is prompt only in a queue with at most 1 MiB on disk (docs/reference/guarantees.md). */
    draw.size = MIN_OF(draw.size, 512);
    for (unsigned i = 0; i < COUNT_OF(draw.durations); i++)
        draw.durations[i] = SPACING_SECS * (1 + below(2u << i));
}

static void
start_node(void)
{
    add(compare_is_on() ? "node compare" : "node");
    /* The plain run of a comparison has the current version. */
    if (below(compare_is_on() ? 2 : 8) == 0)
        add("version=1");
    if (draw.has[PAGING])
        add("resident=%u segment=%u", (draw.size + 256) << below(6) >> 1,
            (draw.size + 256) << below(5));
    /* A message can then exceed a read, a scan window, or all read slots of a class together. */
    if (chance(SMALL_LIMITS, 50))
        add("read=%u", 256 + (draw.size >> below(6)));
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
        add("bulk=%u task-step=%u archive-segment=%u listed=%u", bulk_min + below(1u << below(4)),
            1 + below(8), 256u << below(5), 1 + below(8));
    if (chance(SMALL_LIMITS, 50))
        add("stats=128");
    /* These limits decide how many messages are in flight, and how many are only in the archive. */
    if ((chance(SMALL_LIMITS, 70) || draw.has[LITTLE_MEMORY]) && !compare_is_on())
        add("budget-min=%u prefetch-min=%u short=%u backlogs=%u", 64u << below(7), 64u << below(7),
            64u << below(7), 64u << below(8));
    emit();
}

/* Repeats an operation for each queue, because loops and shared destinations need several. Half of the
 * sweeps make the same choices for all queues. */
static void
sweep(void (*run)(void))
{
    bool is_uniform = pick("sweep", 2) == 0;
    unsigned count = model.object_count, first = below(MAX_OF(count, 1));
    uint64_t start = random_state;
    is_sweeping = true;
    for (unsigned i = 0; i < count; i++) {
        const struct object *q = &model.objects[(first + i) % count];
        if (!is_ordinary(q))
            continue;
        random_state = is_uniform ? start : random_state;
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
    if (chance(POLICIES, 50))
        change_policy();
    for (unsigned i = 0; i < 4; i++)
        if (draw.has[i < 2 ? TOPICS : EXCHANGES])
            create_topic(i == 0 ? "t1" : i == 1 ? "t2" : i == 2 ? "x1" : "x2");
    bool is_uniform = below(2) == 0;
    uint64_t start = random_state;
    for (unsigned i = 3 * draw.queue_count; i-- > 0;) { /* A creation can fail. */
        random_state = is_uniform && i >= 2 * draw.queue_count ? start : random_state;
        if (!object_named(draw.queues[i % draw.queue_count])->exists)
            create_queue(draw.queues[i % draw.queue_count]);
    }
    if (draw.has[DEDICATED])
        create_queue("s1");
    for (unsigned i = draw.has[EXCHANGES] ? 1 + below(draw.has[FILTERS] ? 4 : 2) : 0; i > 0; i--)
        sweep(change_binding);
    if (chance(EXCHANGES, 50))
        chain_exchanges();
    if (chance(TOPICS, 80))
        sweep(subscribe_queue);
    for (unsigned i = draw.has[TOPICS] ? 1 + below(3) : 0; i > 0; i--)
        change_subscription();
    for (unsigned i = below(3); i > 0; i--)
        sweep(change_queue);
}

/* Returns the index of an operation, or that of the first if none qualifies. */
static size_t
some_operation(const unsigned *weights, bool must_interrupt)
{
    size_t chosen = 0;
    for (unsigned i = 0, total = 0; i < COUNT_OF(OPERATIONS); i++) {
        unsigned weight =
            weights[i] > 0 && must_interrupt ? OPERATIONS[i].as_interruption : weights[i];
        if (weight > 0 && below(total += weight) < weight)
            chosen = i;
    }
    return chosen;
}

/* Runs an operation. If that leaves a request or task running, a second one may interrupt it. */
static void
run_operation(const unsigned *weights)
{
    void (*run)(void) = OPERATIONS[some_operation(weights, false)].run;
    if (!compare_is_on() && run != pass_time && below(100) < draw.sweep_percent)
        sweep(run);
    else
        run();
    bool is_running = line_is(model.line, "poll") || line_has(model.line, "pending");
    EACH_IN (task, object_named(draw.focus)->tasks)
        is_running |= run == run_task && task->is_running;
    draw.is_focused = true;
    if (is_running && !compare_is_on() && below(3) != 0)
        OPERATIONS[some_operation(weights, true)].run();
    draw.is_focused = false;
}

/* Replaces the workers with failing ones, so that the messages take every path of a failure. Slow
 * workers may follow, which have all remaining messages in flight at once. */
static void
begin_outage(void)
{
    close_consumers();
    for (unsigned left = 1 + below(3); left > 0; left--)
        publish_messages();
    sweep(start_failing);
    if (below(3) == 0)
        return;
    close_consumers();
    sweep(start_hoarding);
}

/* Replaces the workers with ones that receive and delete in a loop. */
static void
begin_polling(void)
{
    close_consumers();
    publish_messages();
    play_new_line("wait 2");
    sweep(poll_in_loop);
}

/* Builds a backlog near the size of the memory budget, and gives it to slow workers. */
static void
fill_memory(void)
{
    close_consumers();
    draw.is_focused = true;
    for (unsigned left = 3 + below(6); left > 0; left--)
        publish_messages();
    draw.is_focused = false;
    sweep(start_hoarding);
}

void
generate(uint64_t seed)
{
    unsigned weights[COUNT_OF(OPERATIONS)];
    random_state = seed * UINT64_C(0xd1342543de82ef95);
    habits = mix(seed);
    draw_features();
    if (compare_is_on())
        draw_comparison();
    for (size_t i = 0; i < COUNT_OF(OPERATIONS); i++)
        weights[i] = draw.has[OPERATIONS[i].feature] && (i == 0 || below(8) != 0)
                         ? OPERATIONS[i].weight << below(i == 0 ? 3 : 4)
                         : 0;
    start_node();
    build_topology();
    (void)some_queue();
    for (unsigned left = compare_is_on() ? SPACED_SLOTS : 15 + below(20u << below(4));
         left > 0 && !compare_has_ended() && play_line_count() < SCRIPT_LINES / 2; left--)
        run_operation(weights);
    if (compare_is_on())
        return;
    take_snapshot();
    if (below(2) == 0)
        (void)approach_deadline();
    if (below(2) == 0)
        begin_outage();
    else if (below(2) == 0)
        sweep(start_consuming);
    else
        begin_polling();
    if (below(2) == 0)
        (void)approach_deadline();
    if (draw.has[LITTLE_MEMORY] && below(2) == 0)
        fill_memory();
}
