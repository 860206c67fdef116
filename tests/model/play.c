/* Implements play.h. The model has to know the result of a line before it can judge what the line
 * has caused, so the player holds the observations back until the line has ended. */
#include "tests/model/play.h"

#include "tests/model/clients/clients.h"
#include "tests/model/compare.h"
#include "tests/model/generator/generator.h"
#include "tests/model/spec/state.h"
#include "tests/model/world/world.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK_EVERY_LINES 16
#define HELD_MAX          200000
#define SETTLE_MS         2000  /* The start of a long wait, in which running work can end. */
#define PERIODIC_MS       25000 /* The time in which each queue has its periodic expiry step. */
#define LEAPS             3
#define DRAIN_ROUNDS      12
#define LIMITED_ROUNDS    3 /* The rounds that still have the limits of memory, disk and keys. */
#define FORWARDED_MAX     5000
#define JUDGED_MAX        (2 * FORWARDED_MAX)

unsigned verbosity;

static const struct result DONE = {.status = RESULT_DONE};

static struct line background; /* Stands for the time without a request. */
static struct run *current;
static struct observation held[HELD_MAX];
static unsigned held_count;
static unsigned forwarded_count; /* The copies that dead-letter exchanges have created. */
static uint64_t start_ms;
static bool uses_slots;

static _Noreturn void
leave(int status)
{
    (void)fflush(stdout);
    _Exit(status);
}

void
fail_run(const char *property, const char *format, ...)
{
    va_list args;
    int size = snprintf(
        current->failure, sizeof current->failure, "%s: %s", property,
        compare_is_plain() && strcmp(property, "Comparison") != 0 ? "in the plain run, " : "");
    va_start(args, format);
    (void)vsnprintf(current->failure + size, sizeof current->failure - (size_t)size, format, args);
    va_end(args);
    current->kind = format;
    if (verbosity > 0)
        printf("The model was at %.3f.\n", (double)(model.now_ms - start_ms) / 1000);
    leave(1);
}

static void
print_observation(const struct observation *o)
{
    static const char *const types[] = {"arrival",       "assignment",   "return",     "reschedule",
                                        "death",         "revival",      "departure",  "deletion",
                                        "task-end",      "occurrence",   "definition", "bin-entry",
                                        "bin-exit",      "bin-end",      "delivery",   "settlement",
                                        "confirmed-ack", "consumer-end", "purge-end"};
    static const char *const removals[] = {"deleted", "expired", "discarded", "unroutable",
                                           "merged",  "lost",    "acked",     "moved"};
    static const char *const deaths[] = {"rejected", "exhausted", "operator",
                                         "expired",  "dropped",   "other"};
    printf("  %.3f %s %s", (double)(o->at_ms - start_ms) / 1000, types[o->type], o->queue);
    if (o->serial != 0)
        printf(" %u id=%04x", o->serial, (unsigned)(o->id & 0xffff));
    if (o->type == SAW_DEPARTURE || o->type == SAW_BIN_EXIT || o->type == SAW_DEATH)
        printf(" %s", o->type == SAW_DEATH ? deaths[o->death] : removals[o->removal]);
    if (o->ready_ms > o->at_ms)
        printf(" ready=%.3f", (double)(o->ready_ms - start_ms) / 1000);
    if (o->type == SAW_TASK_END)
        printf(" finished=%d count=%u remaining=%u", o->is_finished, (unsigned)o->count,
               (unsigned)o->remaining);
    if (o->client != 0)
        printf(" client=%u%s", o->client, o->is_by_server ? " by-server" : "");
    printf("%s%s\n", o->is_dead ? " dead" : "", o->is_replayed ? " replayed" : "");
}

void
observe(const struct observation *o)
{
    if (held_count == HELD_MAX)
        fail_run("Bounded", "the messages do not come to rest");
    held[held_count++] = *o;
    forwarded_count += o->type == SAW_ARRIVAL && o->forwarding != 0;
    if (verbosity > 0)
        print_observation(o);
}

static _Noreturn void
end_large_run(void)
{
    world_check();
    compare_end_if(compare_is_on(), "the run ends");
    if (verbosity > 0)
        printf("# The run ends, because its dead letters have multiplied too often.\n");
    leave(0);
}

/* A single request can take the run far beyond FORWARDED_MAX, and the model's time grows with the
 * square of the copies. The observations behind JUDGED_MAX copies are therefore not judged. */
static void
judge_held(unsigned from, unsigned to)
{
    static unsigned judged_count;
    for (const struct observation *o = held + from; o < held + to; o++) {
        judged_count += o->type == SAW_ARRIVAL && o->forwarding != 0;
        if (judged_count > JUDGED_MAX)
            end_large_run();
        if (o->type != SAW_DEFINITION && o->bin == 0)
            compare_observe(o);
        model_observe(o);
    }
}

/* Returns the number of held observations that precede the line's change of a setting or binding. */
static unsigned
count_before_definition(const struct line *l)
{
    const char *verb = l->words[l->by == BY_OPERATOR];
    bool defines = strcmp(verb, "set") == 0 || strstr(verb, "bind") != NULL ||
                   line_has(l, "from") || line_is(l, "subscription create");
    for (unsigned i = 0; defines && i < held_count; i++)
        if (held[i].type == SAW_DEFINITION)
            return i;
    return 0;
}

static void
judge(const struct line *l, const struct result *r, uint64_t begun_ms)
{
    unsigned earlier = count_before_definition(l);
    if (earlier > 0)
        model_begin_line(&background, &DONE, begun_ms);
    judge_held(0, earlier);
    model_begin_line(l, r, earlier > 0 ? held[earlier].at_ms : begun_ms);
    judge_held(earlier, held_count);
    held_count = 0;
    model_end_line(world_now_ms());
    model.result = &DONE; /* The generator asks the model too, when *r no longer exists. */
}

/* Judges what has happened without a request. */
static void
judge_background(void)
{
    if (held_count > 0)
        judge(&background, &DONE, held[0].at_ms);
    model.now_ms = world_now_ms();
}

bool
run_is_too_large_cb(void *ctx)
{
    (void)ctx;
    return forwarded_count > FORWARDED_MAX;
}

/* Queues that forward to each other make a copy for each order in which a message can visit them.
 * The model rejects every step of an endless cycle, so a run that grows too large ends as passed. */
static void
end_if_too_large(void)
{
    if (!run_is_too_large_cb(NULL))
        return;
    world_flush();
    judge_background();
    end_large_run();
}

static void
run_until(uint64_t end_ms)
{
    (void)world_run(end_ms, run_is_too_large_cb, NULL);
    end_if_too_large();
}

static uint64_t
wait_ms(const char *duration)
{
    char *unit;
    uint64_t number = strtoull(duration, &unit, 10);
    return strcmp(unit, "ms") == 0 ? number : 1000 * number;
}

/* Time leaps over the middle of a long wait, as if the leader had been suspended. */
static void
play_wait(uint64_t ms)
{
    uint64_t end_ms = world_now_ms() + ms, quiet_ms = GRACE_MS + SETTLE_MS;
    if (ms >= 2 * GRACE_MS) {
        uint64_t leap_ms = (ms - quiet_ms) / LEAPS - SETTLE_MS;
        for (unsigned i = 0; i < LEAPS; i++) {
            run_until(world_now_ms() + SETTLE_MS);
            world_leap(leap_ms);
        }
    }
    run_until(end_ms);
    if (ms >= 2 * GRACE_MS)
        world_flush();
    judge_background();
    if (ms >= 2 * GRACE_MS)
        model_check_progress();
}

static void
print_result(const struct result *r)
{
    static const char *const names[] = {"skipped", "done", "failed", "unknown"};
    printf("  = %s", names[r->status]);
    if (r->count != NEVER)
        printf(" count=%u", (unsigned)r->count);
    printf(" %.*s\n", r->status == RESULT_DONE && verbosity < 2 ? 0 : (int)sizeof r->text, r->text);
}

static void
play_request(const struct line *l)
{
    struct result r = {.status = RESULT_SKIPPED, .count = NEVER};
    if (l->by > BY_OPERATOR)
        clients_prepare(l);
    (void)world_tick(1);
    if (!line_is(l, "failover")) /* Only a failover meets uncommitted entries. */
        world_flush();
    judge_background();
    uint64_t begun_ms = world_now_ms();
    if (compare_is_on() && line_is(l, "migrate"))
        clients_close_all();
    if (l->by > BY_OPERATOR)
        clients_operate(l, &r);
    else if (!compare_omits(l))
        world_operate(l, &r);
    /* An empty reply does not wait for the commit of whatever has taken the message first. */
    if (line_is(l, "receive") && r.count == 0)
        world_flush();
    compare_result(l, &r);
    if (verbosity > 0)
        print_result(&r);
    judge(l, &r, begun_ms);
    end_if_too_large();
}

/* Returns the first time after since_ms at which a message becomes ready, expires or is requeued. */
static uint64_t
next_deadline_ms(uint64_t since_ms)
{
    uint64_t next_ms = NEVER;
    EACH_OBJECT (q)
        EACH_COPY (c, q) {
            const uint64_t all[] = {c->ready_ms, c->held_until_ms, c->ttl_end_ms, expiry_of(c),
                                    retention_end_of(c)};
            EACH_IN (at_ms, all)
                next_ms = *at_ms > since_ms ? MIN_OF(next_ms, *at_ms) : next_ms;
        }
    return next_ms;
}

/* Gives the background work the rest of the slot. Time leaps only between deadlines, which would
 * otherwise coincide. */
static void
end_slot(const struct line *l)
{
    uint64_t slot_ms = 1000 * SLOT_SECS;
    uint64_t min_ms = line_is(l, "wait") ? wait_ms(l->words[1]) : 2 * GRACE_MS;
    uint64_t slots = (world_now_ms() - start_ms + min_ms + slot_ms - 1) / slot_ms;
    uint64_t end_ms = start_ms + slots * slot_ms;
    while (world_now_ms() + GRACE_MS < end_ms) {
        run_until(world_now_ms() + PERIODIC_MS);
        judge_background();
        uint64_t now_ms = world_now_ms();
        uint64_t until_ms =
            MIN_OF(next_deadline_ms(now_ms - PERIODIC_MS + SETTLE_MS), end_ms - GRACE_MS);
        if (until_ms > now_ms + SETTLE_MS)
            (void)world_tick(until_ms - SETTLE_MS - now_ms);
    }
    run_until(end_ms);
    world_flush();
    judge_background();
    compare_end_slot(l);
    model_check_progress();
}

static bool
limits_an_archive(void)
{
    static const char name[] = "archive-max-bytes=";
    for (unsigned i = 0; i < current->count; i++) {
        const char *setting = strstr(current->lines[i], name);
        if (setting != NULL && setting[strlen(name)] != '0')
            return true;
    }
    return false;
}

/* Removes the options of the line `node`. The size of archive segments stays if an archive has a size
 * limit, at which it is trimmed in whole segments. */
static void
make_plain(struct line *l)
{
    char text[LINE_BYTES] = "node";
    if (line_has(l, "archive-segment") && limits_an_archive())
        (void)snprintf(text, sizeof text, "node archive-segment=%s",
                       line_text(l, "archive-segment"));
    (void)line_parse(l, text);
}

static void
play_line(const char *text)
{
    static struct line l;
    if (!line_parse(&l, text))
        return;
    if (compare_is_plain() && line_is(&l, "node"))
        make_plain(&l);
    if (verbosity > 0)
        printf("%s\n", text);
    REQUIRE(l.count < LINE_WORDS - 1, "Script", "a line has too many words: %s", text);
    if (line_is(&l, "node") != (start_ms == 0))
        fail_run("Script", "it must have one line `node`, which is the first");
    if ((line_is(&l, "publish") || line_has(&l, "--body")) && !script_add_messages(&l)) {
        /* After a permitted difference, a line can repeat a message that only the first run rejected. */
        REQUIRE(compare_is_plain() && compare_has_ended(), "Script", "invalid messages in: %s",
                text);
        return;
    }
    if (line_is(&l, "node")) {
        world_start(&l);
        judge(&l, &DONE, start_ms = world_now_ms());
    } else if (!line_is(&l, "wait")) {
        play_request(&l);
    } else if (!uses_slots) {
        play_wait(wait_ms(l.words[1]));
    }
    if (uses_slots)
        end_slot(&l);
    if (++current->played % CHECK_EVERY_LINES == 0)
        world_check();
    else
        world_check_broker();
}

void
play_new_line(const char *format, ...)
{
    va_list args;
    REQUIRE(current->count < SCRIPT_LINES, "Script", "it has too many lines");
    char *text = current->lines[current->count++];
    va_start(args, format);
    (void)vsnprintf(text, LINE_BYTES, format, args);
    va_end(args);
    play_line(text);
}

unsigned
play_line_count(void)
{
    return current->count;
}

/* --- The end of every script --- */

static void play_extra(const char *format, ...) __attribute__((format(printf, 1, 2)));

static void
play_extra(const char *format, ...)
{
    char text[LINE_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    play_line(text);
}

static void
remove_obstacles(void)
{
    if (model.has_shortage)
        play_extra("shortage none");
    EACH_IN (s, model.schedules)
        if (s->target != NULL)
            play_extra("ctl schedule delete %s --%s %s", s->name,
                       script_is_topic(s->target->name) ? "topic" : "queue", s->target->name);
    EACH_IN (b, model.bindings)
        if (b->is_paused)
            play_extra("ctl subscription resume %s --topic %s", b->to->name, b->from->name);
    EACH_OBJECT (q)
        if (q->exists && q->is_paused)
            play_extra("ctl queue resume %s", q->name);
}

static void
remove_limits(void)
{
    if (model.has_memory_limit)
        play_extra("expand");
    EACH_IN (k, model.keys)
        if (k->exists && k->has_quota)
            play_extra("ctl key set %s max-stored-bytes=unlimited max-publish-rate=unlimited",
                       k->name);
}

/* Only a durable subscriber outlasts its consumers. */
static void
drain_subscriber(const struct object *q)
{
    EACH_IN (b, model.bindings)
        if (b->to == q && consumer_count(q) == 0)
            play_extra("amqp10.%u consume %s from=%s durable prefetch=20 auto-ack %s%s",
                       100 + (unsigned)(q - model.objects), q->name, b->from->name,
                       b->color[0] != '\0' ? "color=" : "", b->color);
    if (consumer_count(q) == 0)
        play_extra("ctl queue delete %s", q->name);
}

/* Unlike lag_of(), this includes the messages that the queue is permitted to miss. */
static bool
may_lag(const struct object *q)
{
    EACH_ARCHIVED (a)
        if (a->topic != NULL && (a->allowed & q->bit))
            return true;
    return false;
}

/* Returns the number of copies that the topics may still deliver. */
static unsigned
count_unread(void)
{
    unsigned count = 0;
    EACH_ARCHIVED (a)
        count += a->topic != NULL ? (unsigned)__builtin_popcount(a->allowed) : 0;
    return count;
}

/* Returns the time until which the queue's messages have to wait, or 0 if it is empty. */
static uint64_t
drain(const struct object *q, unsigned round)
{
    uint64_t end_ms = lag_of(q, NULL) > 0 ? model.now_ms : 0;
    EACH_COPY (c, q)
        end_ms =
            MAX_OF(end_ms, MAX_OF(c->ready_ms, c->holder != 0 && c->is_polled
                                                   ? MAX_OF(c->held_until_ms, c->held_at_most_ms)
                                                   : MAX_OF(model.now_ms, session_end_of(q))));
    if (end_ms != 0)
        end_ms = MAX_OF(MAX_OF(end_ms, q->hold_end_ms), withdrawn_end_of(q, true));
    if (end_ms == 0 || end_ms >= UNLIMITED)
        return end_ms == 0 ? 0 : model.now_ms;
    /* No client can consume the due messages that stay in a holding queue without a destination. */
    if (script_is_holding(q->name)) {
        if (round > 3 && count_in(q, DEAD) > 0)
            play_extra("ctl dlq purge --yes --queue %s", q->name);
        return end_ms;
    }
    if (script_is_subscriber(q->name))
        drain_subscriber(q);
    else if (q->owner == NULL && consumer_count(q) == 0)
        play_extra("amqp091.%u consume %s prefetch=20 auto-ack",
                   100 + (unsigned)(q - model.objects), q->name);
    if (round > 0 && q->name[0] != 's' &&
        (q->earlier_ttl_count > 0 ||
         MIN_OF(q->settings[MESSAGE_TTL],
                MIN_OF(q->settings[MAX_LENGTH], q->settings[MAX_LENGTH_BYTES])) < UNLIMITED))
        play_extra("ctl queue set %s message-ttl-ms=unlimited max-length=unlimited "
                   "max-length-bytes=unlimited",
                   q->name);
    if (round == 2 && MIN_OF(q->settings[RATE], q->settings[KEY_RATE]) < UNLIMITED)
        play_extra("ctl queue set %s delivery-rate=unlimited key-delivery-rate=unlimited", q->name);
    /* A short queue could need a round for each message. */
    if (round == 2 && q->settings[MAX_MESSAGES] < 1000 &&
        (may_lag(q) || q->tasks[DO_RESTORE].is_running))
        play_extra("ctl queue set %s max-messages=1000", q->name);
    if (round > 0 && q->owner != NULL && consumer_count(q->owner) == 0)
        play_extra("amqp091.%u consume %s prefetch=20 auto-ack",
                   100 + (unsigned)(q->owner - model.objects), q->owner->name);
    if (round > 0 && (q->owner != NULL || count_in(q, DEAD) > 0))
        play_extra("ctl dlq redrive --all --yes --queue %s",
                   q->owner != NULL ? q->owner->name : q->name);
    if (round > 3 && q->owner != NULL) /* These messages may have no source to return to. */
        play_extra("ctl msg purge --all --queue %s", q->name);
    return end_ms;
}

/* Healthy consumers and redrives must be able to empty every queue. A queue with little space reads
 * its lag in many rounds, so a round that shortens a lag does not count. */
static void
finish(void)
{
    if (verbosity > 0)
        printf("# The script has ended.\n");
    play_extra("snapshot");
    play_extra("wait 160");
    clients_close_all();
    judge_background();
    remove_obstacles();
    for (unsigned round = 0, busy_rounds = 0;
         busy_rounds < DRAIN_ROUNDS && round < 20 * DRAIN_ROUNDS; round++) {
        uint64_t end_ms = 0;
        unsigned unread = count_unread();
        if (round == LIMITED_ROUNDS && !model.is_ample)
            remove_limits();
        EACH_OBJECT (q) {
            uint64_t queue_ms = q->exists && !script_is_topic(q->name) ? drain(q, round) : 0;
            end_ms = MAX_OF(end_ms, queue_ms);
        }
        if (end_ms == 0)
            break;
        bool is_due = end_ms <= model.now_ms;
        play_extra("wait %u",
                   round == 0
                       ? 60
                       : 160 + (unsigned)((MAX_OF(end_ms, model.now_ms) - model.now_ms) / 1000));
        busy_rounds += is_due && count_unread() >= unread;
    }
    model_check_empty();
    world_check();
    world_finish();
}

void
play(struct run *run, uint64_t seed)
{
    current = run;
    (void)line_parse(&background, "wait");
    uses_slots = compare_is_on();
    if (seed != 0)
        generate(seed);
    else
        for (unsigned i = 0; i < run->count; i++)
            play_line(run->lines[i]);
    uses_slots = false;
    REQUIRE(start_ms != 0, "Script", "it is empty");
    finish();
    leave(0);
}
