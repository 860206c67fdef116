/* Generates a random script, one line at a time. Each line is played before the next is chosen, so
 * the generator can read the model, and settle messages that are in flight or change jobs that exist.
 *
 * Each seed draws its own features, weights, names, durations and limits. A few features that meet
 * often find more than all features that meet rarely. No code here describes a scenario. */
#ifndef HF_TESTS_MODEL_GENERATOR_H
#define HF_TESTS_MODEL_GENERATOR_H

#include "tests/model/compare.h"
#include "tests/model/play.h"
#include "tests/model/spec/state.h"

/* Generates and plays the script of a seed. */
void generate(uint64_t seed);

/* Returns true if the script of the seed is played twice and compared. */
static inline bool
generates_comparison(uint64_t seed)
{
    return seed % 8 == 0;
}

/* --- Internal to the generator --- */

#define DAY_SECS 86400

enum feature {
    ALWAYS,
    USES_LIBRARY,
    USES_BASE,
    USES_SQS,
    USES_AMQP091,
    USES_AMQP10,
    TOPICS,
    DEDICATED,
    SUBSCRIBERS,
    FIFO,
    EXCHANGES,
    FORWARDING,
    POLICIES,
    DEAD_LETTER_QUEUES,
    ACCESS_KEYS,
    PERMISSIONS,
    QUOTAS,
    DELAYS,
    TIMES_TO_LIVE,
    RETENTIONS,
    LENGTH_LIMITS,
    SIZE_LIMITS,
    RETRIES,
    FAILING_WORKERS,
    TIMEOUTS,
    RATES,
    LIFETIMES,
    MESSAGE_KEYS,
    PRIORITIES,
    COLORS,
    JOBS,
    DEDUPLICATION,
    VOLATILITY,
    TRANSACTIONS,
    SCHEDULES,
    PAUSES,
    TASKS,
    PURGES,
    DELETIONS,
    OTHER_SETTINGS,
    FILTERS,
    PAGING,
    SMALL_LIMITS,
    LITTLE_MEMORY,
    SHORTAGES,
    LEADER_CHANGES,
    BACKUPS,
    MOVED_MESSAGES,
    FEATURES
};

extern struct draw {
    bool has[FEATURES];
    unsigned queue_count, size, burst;
    unsigned percent;       /* The chance of each setting in a new queue. */
    unsigned durations[4];  /* In seconds. */
    unsigned sweep_percent; /* The chance that an operation is repeated for each queue. */
    unsigned next_serial;
    const char *queues[4];
    bool has_one_key;  /* True if all messages with a key have the same. */
    const char *focus; /* The queue of the previous operation. */
    bool is_focused;   /* True if the current operation must use that queue too. */
} draw;

/* Returns a number from 0 to bound - 1. */
unsigned below(unsigned bound);

/* Returns true in about `percent` of 100 calls if the seed has the feature. For the same arguments,
 * some seeds say yes much less often, and some nearly always. */
bool chance(enum feature feature, unsigned percent);

/* Works like below(), but half of the seeds have a favourite answer to each question. */
unsigned pick(const char *question, unsigned bound);

/* Picks one of the words of a text. The result is valid for the next seven calls. */
const char *one_of(const char *words);

/* Returns one of the seed's durations, reduced to at most max_secs. */
unsigned duration(unsigned max_secs);

/* Returns duration() plus min_secs. A comparison adds nothing, because its durations are long enough. */
unsigned duration_above(unsigned min_secs, unsigned max_secs);

/* Return a name that the seed uses. A queue may be a dedicated one, and need not exist. */
const char *some_queue(void);
const char *some_plain_queue(void);
const char *some_route(void);
const char *some_destination(const char *source);
/* Returns `name`, or sometimes the dead-letter queue of a dedicated queue in its place. */
const char *or_dedicated_dlq(const char *name);
/* Returns a topic or an exchange, or NULL if the seed has neither. */
const char *some_topic(void);
/* Returns a topic or an exchange in one of `odds` calls if the seed has any, and otherwise a queue. */
const char *some_object(unsigned odds);

/* Returns true for an existing queue that every client can name. */
bool is_ordinary(const struct object *q);

/* Returns one of q's messages in this state, preferably an expired one, or NULL. */
const struct copy *some_copy(const struct object *q, enum copy_state state);

/* Returns "@KEY" or an empty string. */
const char *some_key(void);

/* Returns one of the seed's protocols, and the name of one of its clients. */
enum actor_type some_protocol(void);
const char *some_client(enum actor_type by);

/* Appends words to the line that is being built. */
void add(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Plays that line. Returns its text, which is valid until the next call of add(). */
const char *emit(void);

/* C leaves the order of a call's arguments to the compiler, and a seed must mean the same script
 * with every compiler. These macros therefore evaluate up to four values from right to left. No
 * other call or operator may have two operands that draw random numbers. */
#define add(...)           CALL_IN_ORDER(add, __VA_ARGS__)
#define play_new_line(...) CALL_IN_ORDER(play_new_line, __VA_ARGS__)

#define CALL_IN_ORDER(function, ...)                                                               \
    SIXTH_OF(__VA_ARGS__, CALL_WITH_4, CALL_WITH_3, CALL_WITH_2, CALL, CALL, )                     \
    (function, __VA_ARGS__)
#define SIXTH_OF(a, b, c, d, e, sixth, ...) sixth
#define CALL(function, ...)                 (function)(__VA_ARGS__)
#define CALL_WITH_2(f, format, a, b)        AFTER(second, b, CALL(f, format, a, second))
#define CALL_WITH_3(f, format, a, b, c)                                                            \
    AFTER(third, c, AFTER(second, b, CALL(f, format, a, second, third)))
#define CALL_WITH_4(f, format, a, b, c, d)                                                         \
    AFTER(fourth, d, AFTER(third, c, AFTER(second, b, CALL(f, format, a, second, third, fourth))))
#define AFTER(name, value, statement)                                                              \
    do {                                                                                           \
        __auto_type name = (value);                                                                \
        statement;                                                                                 \
    } while (0)

/* The operations of definitions.c. */
void create_key(const char *name);
void create_queue(const char *name);
void create_topic(const char *name);
void change_key(void);
void change_binding(void);
void chain_exchanges(void);
void subscribe_queue(void);
void change_subscription(void);
void change_queue(void);
void change_topic(void);
void change_schedule(void);
void change_policy(void);
void delete_object(void);

/* The operations of traffic.c. */
void publish_messages(void);
void write_moved(void);
void retry_publish(void);
void repeat_publish(void);
void change_consumer(void);
void use_subscriber(void);
void start_consuming(void);
void start_failing(void);
void start_hoarding(void);
void poll_in_loop(void);
void receive_messages(void);
void settle_messages(void);
void end_client(void);
void end_lease(void);
void close_consumers(void);
void begin_purge(void);
void run_task(void);
void remove_messages(void);
/* Writes the arguments of a command whose dry run counts messages. */
void choose_question(char *ret_command, size_t size);
void change_job(void);

/* The operations of inspection.c. */
void inspect_object(void);
void run_harmless_command(void);

#endif
