/* Defines what the model learns about the server: the result of each line, and observations.
 *
 * The clients report what they send and receive. The observer (world/observer.c) reports each change
 * that an operator could see by listing the messages of a queue. It reports a change exactly once,
 * only after its commit, and before the replies and deliveries that depend on it. If a message passes
 * from one queue to others, its departure comes before its arrivals. Paging, leader changes and a
 * migration are not changes. Nothing here tells the model whether a change was right. */
#ifndef HF_TESTS_MODEL_OBSERVATION_H
#define HF_TESTS_MODEL_OBSERVATION_H

#include "tests/model/script.h"

enum observation_type {
    /* --- From the observer. A message is identified by `queue` and `copy` --- */
    SAW_ARRIVAL,    /* It has entered the queue. Has ready_ms and the flags. */
    SAW_ASSIGNMENT, /* It is now in flight. A presettled delivery has none. */
    SAW_RETURN,     /* It was in flight, and is waiting again. Has ready_ms. */
    SAW_RESCHEDULE, /* It was waiting, and has another ready_ms. */
    SAW_DEATH,      /* It is now a dead letter in its own queue. Has `death`. */
    SAW_REVIVAL,    /* It was a dead letter in its own queue, and is waiting again. Has ready_ms. */
    SAW_DEPARTURE, /* It has left the queue. `removal` is the reason that the ledger has counted. */
    SAW_DELETION,  /* The queue or topic is gone. Its messages have no departures. */
    SAW_TASK_END,  /* Has `task`, is_finished, `count` and `remaining`. */
    SAW_OCCURRENCE, /* A schedule of `queue` has published. Has `serial` and `publication`. */
    SAW_DEFINITION, /* A setting, the metadata or a binding of `queue` has changed. Has `unbound`. */
    /* --- From the observer, about the trash. All have `bin`, and `queue` is its source --- */
    SAW_BIN_ENTRY, /* Follows a departure or deletion, or an unroutable publish. Has `cause`. */
    SAW_BIN_EXIT,  /* Has `removal`, and `target` if the message is restored. */
    SAW_BIN_END,   /* The bin is gone. If `bin` is 0, a migration has left all bins behind. */
    /* --- From the clients. All have `client` --- */
    /* Has `queue`, `id`, `color`, is_polled, and serial 0 if the body is not a published one. For an
     * SQS lease, it also has is_leased and delay_ms, which is NEVER for the queue's own duration. */
    SAW_DELIVERY,
    SAW_SETTLEMENT, /* The client is sending one. Has `queue`, `id`, `settlement` and delay_ms. */
    SAW_CONFIRMED_ACK, /* The server has replied that an ack or a delete has succeeded. */
    /* The client is closing its connection, or has learned that the server has ended its connection,
     * channel or consumer. Has is_connection and is_by_server. */
    SAW_CONSUMER_END,
    SAW_PURGE_END, /* The reply to a pending purge has come. Has `queue` and is_finished. */
    OBSERVATION_TYPES
};

enum removal {
    LEFT_DELETED,
    LEFT_EXPIRED,   /* Delivered or not. */
    LEFT_DISCARDED, /* Rejected, exhausted or beyond a length limit. */
    LEFT_UNROUTABLE,
    LEFT_MERGED,
    LEFT_LOST,
    LEFT_ACKED,
    LEFT_MOVED,
};

enum bin_cause {
    BIN_REJECTED,
    BIN_EXHAUSTED,
    BIN_EXPIRED,
    BIN_OVERFLOWED,
    BIN_UNROUTABLE,
    BIN_PURGED,
    BIN_DELETED,
    BIN_ENDED,
    BIN_NONE /* The removal is final. */
};

enum death {
    DIED_REJECTED,
    DIED_EXHAUSTED,
    DIED_BY_OPERATOR,
    DIED_EXPIRED,
    DIED_DROPPED,
    DIED_OTHERWISE
};

enum settlement {
    SETTLE_ACK,
    SETTLE_REJECT,
    SETTLE_FAIL,
    SETTLE_RELEASE,
    SETTLE_SNOOZE,
    SETTLE_EXTEND
};

enum task_type { DO_REDRIVE, DO_MOVE, DO_PROMOTE, DO_REPLAY, DO_RETURN, DO_RESTORE, TASK_TYPES };

struct observation {
    enum observation_type type;
    uint64_t at_ms;         /* The cluster time at which the leader or the client has acted. */
    char queue[NAME_BYTES]; /* The name, without "topics/". */
    /* The queue that a departing message enters in the same step, or empty. */
    char target[NAME_BYTES];
    uint64_t id;       /* A nonzero hash of the message id. */
    uint64_t first_id; /* From the observer: a hash that survives a change of the id. */
    unsigned copy;     /* From the observer: a number that differs for each arrival. */
    unsigned serial;   /* Set in every observation about a message. */
    unsigned client;
    uint64_t ready_ms;   /* The time from which the message can be delivered. It may be past. */
    uint64_t expires_ms; /* The time at which it will expire. It is set together with ready_ms. */
    uint64_t delay_ms;
    /* A number for the forwarding that has produced the message, or 0. The departure of a forwarded
     * dead letter has the number of its successor. */
    uint64_t forwarding;
    uint64_t publication; /* From the observer: a number that all copies of one publish share. */
    uint64_t count, remaining;
    uint64_t bin; /* The number of a bin, or 0. */
    enum bin_cause cause;
    char unbound[NAME_BYTES]; /* The destination of a binding that was deleted, or empty. */
    char color[NAME_BYTES];   /* "?" if the client's protocol shows no attributes. */
    char route[NAME_BYTES];   /* The routing key of an AMQP 0-9-1 delivery, or empty. */
    enum removal removal;
    enum death death;
    enum settlement settlement;
    enum task_type task;
    bool is_replayed, is_volatile, is_dead, is_finished, is_connection, is_by_server;
    bool is_polled, is_leased;
    bool goes_first;     /* The arriving message precedes all that no undo has returned. */
    bool needs_sync;     /* The arriving message has durability 2. */
    bool holds_queue;    /* The snooze also stops the queue's deliveries. */
    bool is_unconfirmed; /* The server has accepted the ack only by leaving its channel open. */
};

/* Returns true if the library client with this number logs in with settleswithdrawn. */
static inline bool
client_settles_withdrawn(unsigned client)
{
    return client % 4 != 3;
}

#define REPLY_MS 15000 /* The time for which a client waits for a reply. */

enum result_status {
    RESULT_SKIPPED, /* Nothing was sent that could change anything. */
    RESULT_DONE,    /* For a publish, script_message.result has the details. */
    RESULT_FAILED,
    RESULT_UNKNOWN, /* The client has dropped its connection, because no reply came. */
};

/* The reply to a line. */
struct result {
    enum result_status status;
    /* The messages that the reply reports as purged, redriven, promoted, restored or received. NEVER
     * if it has no such number. */
    uint64_t count;
    uint64_t counted; /* The messages and the lag that the dry run of a purge has counted. */
    uint64_t lag;     /* The lag that the reply reports as skipped or discarded. */
    /* The queue from which a redrive returns forwarded dead letters, or empty for any other reply. */
    char holder[NAME_BYTES];
    char text[256];  /* The start of the reply or error, for people. */
    bool has_task;   /* The reply describes a task. */
    bool is_restore; /* `migrate` has restored the queues instead of moving them. */
};

/* Passes an observation to the model. The player holds it back until the current line has its
 * result. */
void observe(const struct observation *o);

/* Returns true if dead letters have multiplied so often that the run ends after the current line. A
 * long operation then stops early. ctx is unused. */
bool run_is_too_large_cb(void *ctx);

/* Ends the run with a failure. `property` is one word, such as "Excused". Failures count as the same
 * if they have the same format. */
_Noreturn void fail_run(const char *property, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* At 1, the run prints each line, observation and result. At 2 or more, the world adds its own
 * details. */
extern unsigned verbosity;

#endif
