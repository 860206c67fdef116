/* Defines the state of the model. The generator reads it to choose operations that make sense. All
 * times are cluster time in milliseconds. */
#ifndef HF_TESTS_MODEL_STATE_H
#define HF_TESTS_MODEL_STATE_H

#include "tests/model/spec/model.h"

/* A dead letter that had no destination is tried again after about a minute. */
#define FORWARD_RETRY_MS 120000

#define OBJECT_MAX  32
#define BINDING_MAX 128
#define ARCHIVE_MAX 8192
#define DEDUP_MAX   64
#define UNLIMITED   (UINT64_C(1) << 60) /* Small enough that adding a time cannot overflow. */
#define ROUNDING_MS 1100                /* The server may round a time up to a whole second. */

#define MIN_OF(a, b) ((a) < (b) ? (a) : (b))
#define MAX_OF(a, b) ((a) > (b) ? (a) : (b))
#define BIT_OF(n)    (1u << (n))

/* The settings that decide what happens to a message. Durations are in milliseconds. */
enum setting {
    MAX_MESSAGES,
    MAX_MESSAGE_BYTES,
    MAX_LENGTH,
    MAX_LENGTH_BYTES,
    ON_OVERFLOW,
    MAX_DELIVERIES,
    EXHAUST_ON,
    ON_EXHAUSTED,
    ON_REJECT,
    RETRY_DELAY,
    RETRY_DELAY_MAX,
    DELAY,
    RETENTION,
    DLQ_RETENTION,
    MESSAGE_TTL,
    DELETE_UNUSED,
    X_EXPIRES,
    LEASE,
    ACK_TIMEOUT,
    SESSION_TIMEOUT,
    MAX_CAPACITY,
    DISPATCH,
    KEY_MODE,
    KEY_LIMIT,
    MAX_PRIORITY,
    RATE,
    BURST,
    KEY_RATE,
    KEY_BURST,
    DEDUP_WINDOW,
    DEDUP_SCOPE,
    DEFAULT_DURABILITY,
    ARCHIVE_DAYS,
    ARCHIVE_MAX_BYTES,
    EXPECT_DROPS,
    SETTINGS
};

/* The values of settings that are words. They are beyond every number. */
#define WORD(n)       (UNLIMITED + (n))
#define AUTO          WORD(1)
#define DISCARD       WORD(2)
#define DROP_HEAD     WORD(3)
#define ON_DELIVERY   WORD(4)
#define ORDERED       WORD(5)
#define LIMITED       WORD(6)
#define SINGLE_ACTIVE WORD(7)
#define PER_KEY       WORD(8)
#define QUORUM        WORD(9)
#define FAIR          WORD(10)
#define YES           WORD(11)
#define OTHER_WORD    WORD(12)

enum permission { MAY_PUBLISH = 1, MAY_CONSUME = 2, MAY_MANAGE = 4, MAY_ADMIN = 8 };

struct key {
    bool was_created;
    bool is_changed; /* It has got other rules, or was created again. */
    char name[NAME_BYTES];
    unsigned on_all, on[OBJECT_MAX]; /* Masks of permissions. */
    bool exists, has_quota;
};

/* The arguments that a policy can give to an object. */
enum argument_key {
    KEY_EXCHANGE,
    KEY_ROUTE,
    KEY_ALTERNATE,
    KEY_OVERFLOW,
    KEY_STRATEGY,
    KEY_LENGTH, /* This and the following keys are limits. */
    KEY_BYTES,
    KEY_TTL,
    KEY_EXPIRES,
    KEY_DELIVERIES,
    KEY_TIMEOUT,
    ARGUMENT_KEYS
};

struct arguments {
    bool has[ARGUMENT_KEYS];
    char text[ARGUMENT_KEYS][NAME_BYTES];
};

struct policy {
    char name[NAME_BYTES]; /* Empty if the struct is unused. */
    char pattern[NAME_BYTES], apply_to[NAME_BYTES];
    uint64_t priority;
    bool is_operator;
    struct arguments values;
};

/* One forwarding of a message by a dead-letter exchange. */
struct forwarding_step {
    const struct forwarding_step *earlier;
    struct object *origin;
    enum death death;
    const char *route; /* The routing key at the first such death in that queue, as in x-death. */
};

/* What a message takes along from one queue to the next. */
struct content {
    const struct script_message *m;
    const char *route;              /* The routing key of AMQP 0-9-1, or NULL if it has none yet. */
    uint64_t ttl_ms, expiration_ms; /* UNLIMITED if the message has none. */
    const struct key *payer;        /* The key that is charged for it, or NULL. */
    unsigned job;
    uint64_t occurrence; /* If a schedule has published it, its observation.publication. */
    uint32_t died_in;    /* The queues to which a dead-letter exchange must not return it. */
    bool is_volatile;    /* It has durability 0. */
    uint64_t forwarding; /* See observation.forwarding. */
    bool has_new_route;  /* A dead-letter routing key has replaced the keys m->cc and m->bcc. */
    const struct forwarding_step *last_step; /* NULL unless the message was forwarded. */
    bool is_renewed;                         /* Its clocks have restarted since then. */
    bool is_released; /* It has left a holding queue, so its x-delay is negative. */
};

enum copy_state { OWED, WAITING, IN_FLIGHT, DEAD, GONE };

/* How a message has come to its queue. These are the rows of MESSAGE CLOCKS in holdfastctl(8). */
enum cause { PUBLISHED, COPIED, DEAD_LETTERED, MOVED, RESTORED };

/* What a command may do to a message. */
enum mark {
    TO_DELETE = 1,
    TO_KILL = 2,
    TO_REDRIVE = 4,
    TO_MOVE = 8,
    TO_RESCHEDULE = 16,
    TO_PURGE = 32,
    TO_RETURN = 64,
    TO_RELEASE = 128
};

/* One message in one queue, or the obligation to put it there. */
struct copy {
    struct copy *next;
    struct object *queue;
    struct object *source; /* The queue that has this queue as its dead-letter queue, or NULL. */
    const struct archived *entry;  /* The message of a topic of which it is a copy, or NULL. */
    const struct copy *moved_from; /* The same message in its previous queue, or NULL. */
    struct content content;
    enum copy_state state;
    enum cause cause;
    unsigned number;       /* See observation.copy. */
    uint64_t id, first_id; /* As in the last observation of the observer. */
    uint64_t since_ms;     /* The time at which it entered its state. */
    bool is_optional;      /* It is owed only if an unconfirmed request has taken effect. */

    uint64_t delay_ms; /* While it is owed, the publisher's delay, or NEVER. */
    uint64_t due_ms;   /* The end of its delay. */
    uint64_t ready_ms; /* The later of the due time and the end of a retry delay. */
    uint64_t retention_from_ms, ttl_end_ms;
    uint64_t entered_ms; /* Its acceptance or last restart. */
    bool has_migrated;
    bool goes_first; /* See observation.goes_first. While it is owed, true if it must. */
    bool is_direct;  /* It was published to its queue, possibly through the default exchange. */
    bool is_expiration_stopped;
    bool has_lost_job_id; /* It had expired when another message took its job id. */
    /* Its priority in its queue, and the bounds of its place among the messages of that priority. */
    uint64_t priority, first_place, last_place;
    unsigned assignment; /* The number of its last assignment, among all of the run. */
    bool is_unordered;   /* The model does not know when it is its turn. */
    bool was_refused;    /* A link has returned it with undeliverable-here. */

    unsigned holder;        /* The client that has it in flight, or 0. */
    unsigned unseen;        /* Its assignments that have not reached a client yet. */
    unsigned lost_session;  /* The number of the base protocol's saved session that has it, or 0. */
    unsigned resumed_by;    /* The client whose resume may still repeat it, or 0. */
    uint64_t delivered_ms;  /* The time at which it has last reached a client. */
    uint64_t overdue_ms;    /* The time of an ack timeout that has preceded its delivery, or 0. */
    uint64_t held_until_ms; /* The end of its lease or of its consumer. */
    uint64_t held_at_most_ms; /* A later end, if an extension may have failed. */
    bool holds_queue;         /* Its consumer has asked for a snooze that holds the queue. */
    uint64_t snooze_ms;       /* The delay that its consumer has asked for, or NEVER. */
    unsigned settlements;     /* One bit for each enum settlement that a client has sent. */
    bool has_last_ack;        /* The last ack with its id was for this copy, and not for another. */
    uint64_t old_ack_ms;      /* When its queue's consumer has acked it with an older tag, or 0. */
    bool was_taken_from[CLIENT_MAX]; /* The clients whose last delivery of it has ended. */
    struct observation late; /* The last WebSocket settlement of an overdue or ended delivery. */
    bool is_for_active;      /* It was assigned while the queue had dispatch=single-active. */
    bool must_be_leased;     /* Only an SQS reply can have several messages of an ordered key. */
    bool is_polled;          /* It came in the reply to a receive, and not to a consumer. */
    /* Whether a delivery uses an attempt depends on details, so the model keeps two bounds. */
    unsigned attempts_min, attempts_max, losses;
    unsigned retries; /* The failures that have certainly lengthened its back-off. */

    unsigned marks;    /* What running commands may do to it. */
    unsigned promises; /* The marks that a command must act on or report. */
    bool is_counted;   /* The last question has counted it. */
    bool is_forwarded; /* As a dead letter, it is bound for the dead-letter exchange. */
    enum death death;  /* As a dead letter, the reason. */
    bool is_operator_work;
    bool is_taken_by_operator; /* `consumer end` has ended its last delivery. */
    /* If dead or with x-expires, the last request before which it had no destination, or 0. */
    uint64_t unroutable_ms;
};

struct task {
    bool is_running;
    bool is_answer; /* It may take only the messages that a question has counted. */
    bool takes_lag; /* As an answer, it may also take those that were in the lag. */
    struct object
        *other;          /* The target of a move or return, or the source of a replay or restore. */
    uint64_t count;      /* The messages that a replay or move has passed on. */
    uint64_t count_min;  /* The messages that a replay must deliver. */
    uint64_t started_ms; /* The end of the line that has started a move or redrive, or UNLIMITED. */
    uint64_t count_max;  /* The --count of a move or return, or 0. */
    char filter[2 * NAME_BYTES]; /* The --filter of a move or return, or empty. */
    unsigned serial;             /* The only message that a return selects, or 0. */
    const struct key *caller;    /* The key that has started a return, or NULL. */
    uint32_t permitted;          /* The origins to which that key could then return messages. */
};

/* The times until which a deduplication id is certainly known, and until which it may be. */
struct dedup_id {
    uint64_t until_ms, at_most_ms;
    char key;
};

/* A queue, topic or exchange. Each name keeps its struct when its object is deleted. */
struct object {
    char name[NAME_BYTES];
    uint32_t bit; /* Its bit in a set of objects. */
    bool exists, is_paused;
    bool awaits_undo;  /* It is ordered, and the restore that has created it is running. */
    bool may_end_wait; /* A limit may have stalled that restore. */
    uint64_t settings[SETTINGS];
    const struct key *creator;

    struct object *owner; /* For NAME.dlq, the dedicated queue NAME. */
    struct object *dead_letter_queue;
    const struct object *allowed_source; /* The only one in its RedriveAllowPolicy, or NULL. */
    bool has_lost_destination;
    const struct object *lost_destination; /* The dead-letter queue that it has lost. */
    bool stops_ttl;                        /* The times to live of its messages do not run. */
    /* The dead-letter exchange of a queue, or the alternate exchange of an exchange. The default
     * exchange is the object with the empty name. */
    struct object *exchange;
    const struct key *target_creator; /* The last key that has named that exchange or queue. */
    char dead_letter_key[NAME_BYTES]; /* Empty if messages keep their own routing key. */
    char type[NAME_BYTES];            /* The type of an exchange. */
    struct object *holding;           /* The holding queue of a delayed exchange, or NULL. */

    bool is_declared, has_delivery_limit; /* It was declared through AMQP 0-9-1, and with that. */
    bool is_auto_delete, has_been_used;
    struct arguments declared, effective;
    char policies[2][NAME_BYTES]; /* The names of its policy and its operator policy, or empty. */
    bool is_quorum, is_copy;
    /* The values of message-ttl-ms that policies have replaced, each with the time of its end. */
    struct earlier_ttl {
        uint64_t until_ms, ttl_ms;
    } earlier_ttls[64];
    unsigned earlier_ttl_count;
    bool keeps_rejecting; /* An operator has given it on-overflow=reject-publish. */
    bool has_lost_route;  /* It has lost a binding or an alternate exchange with a key. */
    bool keeps_policy;    /* It has migrated, and no policy has taken the place of its own. */
    bool accepts_expiry; /* The current line or a running task may expose its messages to expiry. */
    unsigned exclusive_to; /* The client with whose connection it ends, or 0. */
    bool has_lost_owner;   /* That connection has ended. */
    bool may_end;          /* A request deletes it. */
    uint64_t created_ms;
    uint64_t used_ms;     /* The last time at which a client has used it. */
    uint64_t saved_ms;    /* The last time at which it has saved a session, or 0. */
    uint64_t ttl_set_ms;  /* The last time at which a command has set message-ttl-ms, or 0. */
    unsigned purges;      /* Its pending purges that have had no reply. */
    uint64_t purged_ms;   /* The start of the last of them. */
    unsigned purged_copy; /* The number of the last copy that had arrived by then. */
    uint64_t takeover_ms; /* The time by which the server has ended its last consumer's session. */
    uint64_t changed_ms;  /* The time of its last observation. */

    struct copy *copies; /* In order of arrival. */
    struct task tasks[TASK_TYPES];
    struct dedup_id dedup_ids[DEDUP_MAX];
    bool has_changed_dedup_scope, has_used_keys, has_had_selector, has_had_groups;
    bool has_had_exclusion; /* A link has returned a message with undeliverable-here. */
    /* The last delivery of each key, or zero. */
    struct turn {
        unsigned number;
        uint64_t at_ms;
    } turns[26];
    uint64_t buckets[27]; /* Those of delivery-rate and of each key. See take_token(). */
    /* Snoozes certainly hold it until the first time, and possibly until the second. */
    uint64_t hold_end_ms, latest_hold_end_ms;
    unsigned last_serial; /* The last message that a publisher has added during the current line. */
    uint64_t presettled_end_ms; /* The time at which a presettled consumer has last ended, or 0. */
    bool was_full;              /* It has been at a limit during the current line. */
    bool has_had_delays;        /* Its length limits are then approximate while it is deep. */
    uint64_t operator_ms;       /* When an operator has added the newest waiting message, or 0. */
    uint64_t replaced_id;       /* A dead letter whose live copy is about to arrive, or 0. */
    unsigned presettled;        /* The messages that it has deleted before they reached a client. */
};

/* A binding of an exchange, or a subscription of a topic. */
struct binding {
    struct object *from, *to; /* NULL if the struct is unused. */
    char route[NAME_BYTES];   /* The pattern, or the prefix of a subscription. */
    char color[NAME_BYTES];   /* The value that the attribute color must have, or empty. */
    const struct key *creator;
    unsigned first; /* The first entry of the archive that a subscription can receive. */
    bool is_paused, outlives_queue;
    bool was_resumed; /* It may be behind because of an earlier pause. */
};

/* A message that a topic has accepted. Its subscriptions may receive it much later. */
struct archived {
    struct object *topic;
    struct content content;
    const char *subject;
    uint64_t at_ms, delay_ms;
    uint32_t owed, allowed, received; /* The queues that must, may and did receive it. */
    bool is_certain;                  /* False if it may not be in the archive. */
    uint64_t line_ms;           /* The start of the line during which the topic has accepted it. */
    uint32_t requested;         /* The queues for which an operator has asked for it with --from. */
    uint32_t trashed, promised; /* The queues whose bins may and must have it as part of a lag. */
    uint32_t awaited; /* Those of `promised` whose last restore has begun after the promise. */
};

struct consumer {
    struct object *queue; /* NULL if the client has no consumer. */
    enum actor_type by;
    unsigned prefetch;
    char color[NAME_BYTES]; /* Its selector. */
    bool is_ready, is_presettled;
    bool has_lost_queue; /* Another queue may have taken the name since. */
    unsigned unsettled;  /* Its deliveries, including those whose message it has lost since. */
    /* How often it has reached the ack timeout since a settlement last ended its stall. `stalls` counts
     * only the timeouts as the single active consumer since its last settlement. */
    unsigned timeouts, stalls;
    uint64_t timeout_ms, stalled_ms, started_ms, settled_ms;
    unsigned assignment;  /* That of the last message that it has received. */
    uint64_t freed_ms;    /* The time at which the server has last ended one of its deliveries. */
    uint64_t recovery_ms; /* The time by which the server has the settlement that ends a stall. */
    /* The time at which an ack timeout has closed its AMQP 0-9-1 channel, or 0, and the message. That
     * is NULL if a settlement may have come before the timeout. */
    uint64_t overdue_ms;
    const struct copy *overdue;
};

struct schedule {
    char name[NAME_BYTES];
    struct object *target; /* NULL if the struct is unused. */
    const struct script_message *m;
    uint64_t occurrence; /* That of its last message, or 0. */
    uint64_t every_ms, next_ms;
    bool skips, is_paused;
};

extern struct model {
    uint64_t now_ms;
    const struct line *line;
    const struct result *result;
    /* The earlier task that must end before the task of the current line starts, or NULL. */
    const struct task *awaited_task;
    uint64_t line_ms;    /* The time at which the current line began. */
    uint64_t request_ms; /* The time at which the last line other than `wait` ended. */
    unsigned receivable; /* A message that the current receive could get when it began, or 0. */
    bool has_expired;    /* A message has expired in its queue since then. */
    unsigned overtaken;  /* A message that has timed out before the line delayed it, or 0. */
    /* The messages that the current line has certainly deleted, and those that it may have. */
    uint64_t deleted_min, deleted_max;

    struct object objects[OBJECT_MAX];
    unsigned object_count;
    struct key keys[8];
    struct binding bindings[BINDING_MAX];
    struct consumer consumers[CLIENT_MAX];
    struct schedule schedules[8];
    struct policy policies[8];
    bool defaults_to_quorum;
    struct archived archive[ARCHIVE_MAX];
    unsigned archive_count;
    struct copy *owed, *gone;
    unsigned assignments, lost_sessions;

    bool was_stored[SERIAL_MAX]; /* True if the publish of the message has certainly stored it. */
    uint64_t publish_ms[SERIAL_MAX]; /* The duration of that publish, which can delay its clocks. */

    uint64_t receive_ms; /* The time within which a receive must get a ready message. */
    bool has_shortage, has_full_disk, has_small_disk, has_paging, has_exact_turns;
    bool has_memory_limit; /* Also true for a small disk. */
    bool is_ample;         /* The script states that its limits leave space for all due work. */
    bool may_lack_memory;  /* The script limits the memory, and does not state that. */
    uint64_t latency_ms;   /* The time that a commit takes. */
    uint64_t prefetch_max_bytes; /* What AMQP 0-9-1 consumers may take from the publishers. */
    uint64_t leader_ms;          /* The time of the last leader change. */
    /* Until this time, a command or a revocation may end consumers and leases. */
    uint64_t disrupted_until_ms;
    bool has_trash;             /* The format version is at least 2. */
    bool has_bin_notes;         /* The format version is at least 3. */
    bool tracks_withdrawn_jobs; /* The format version is at least 3. */
    bool has_withdrawn_job;     /* A job was replaced or cancelled in flight, in any version. */
    uint64_t switch_ms;         /* The time at which a migration has last reached its target. */
    bool has_migrated;
    bool is_restored; /* A migration has made new copies, which earlier handles do not name. */
} model;

#define EACH_OBJECT(o)                                                                             \
    for (struct object *o = model.objects; o < model.objects + model.object_count; o++)
#define EACH_COPY(c, q) for (struct copy *c = (q)->copies; c != NULL; c = c->next)
#define EACH_IN(x, array)                                                                          \
    for (__typeof__(*(array)) *x = (array); x < (array) + COUNT_OF(array); x++)
#define EACH_ARCHIVED(a)                                                                           \
    for (struct archived *a = model.archive; a < model.archive + model.archive_count; a++)

/* Fails the run with the property and the message unless the condition holds. */
#define REQUIRE(condition, ...) ((condition) ? (void)0 : fail_run(__VA_ARGS__))

/* Returns the retention of q. That of NAME.dlq follows the dedicated queue NAME. */
static inline uint64_t
retention_of(const struct object *q)
{
    return q->owner != NULL ? q->owner->settings[DLQ_RETENTION] : q->settings[RETENTION];
}

/* Returns the end of the time to live that also ends a delivery, or UNLIMITED. */
static inline uint64_t
own_ttl_end_of(const struct copy *c)
{
    return c->queue->stops_ttl ? UNLIMITED : c->ttl_end_ms;
}

/* Returns the queue to which a redrive returns the forwarded dead letter c, or NULL. */
static inline struct object *
origin_of_copy(const struct copy *c)
{
    struct object *origin = c->content.last_step != NULL ? c->content.last_step->origin : NULL;
    return origin != c->queue && c->source == NULL && c->state != DEAD ? origin : NULL;
}

/* Returns true if a client has published the message, and not a schedule or the forwarder. */
static inline bool
is_published(const struct content *c)
{
    return c->forwarding == 0 && c->occurrence == 0 && !c->is_released;
}

/* Returns the routing key of c, which is the earlier one if an operator has returned it. */
static inline const char *
route_of(const struct copy *c)
{
    const struct forwarding_step *step = c->content.last_step;
    if (step != NULL && step->origin == c->queue && c->content.is_renewed && c->source == NULL)
        return step->route;
    return c->content.route != NULL ? c->content.route : c->queue->name;
}

/* --- definitions.c --- */

/* Takes away the dead-letter route or alternate exchange that o may no longer use. */
void remove_target(struct object *o);
/* Returns the object with this name, which need not exist. */
struct object *object_named(const char *name);
/* Returns the access key with this name, which need not exist, or NULL if name is NULL. */
struct key *key_named(const char *name);
/* Fails the run unless the current line's key has one of the permissions on the object. */
void require_permission(const struct object *o, unsigned permissions);
bool has_permission(const struct object *o, unsigned permissions);
/* Works like has_permission() for any key. NULL stands for the operator. */
bool key_has_permission(const struct key *k, const struct object *o, unsigned permissions);
/* Applies a successful line that changes objects, bindings, keys or schedules. */
void definitions_apply(const struct line *l);
/* If the current line deletes a key with --unbind, removes the route that the server has removed in
 * this step, or all of the key's remaining routes if step is NULL. */
void definitions_unbind_key(const struct observation *step);
/* Returns false if a limit of 0 removes each message that no consumer takes at once. */
bool keeps_waiting_messages(const struct object *q);
/* Returns true if the object's lifetime may have ended, so that no request need delete it. */
bool may_end_itself(const struct object *o);
/* Removes an object that the server has deleted, and checks that it had a reason. */
void definitions_see_deletion(struct object *o);

/* --- policies.c --- */

/* Applies a successful `policy` or `vhost` command. The objects follow in policies_follow(). */
void policies_change(const struct line *l);
/* Records the arguments of the line that has declared o, and gives it its policies. */
void policies_declare(struct object *o, const struct line *l);
/* Gives o the values of the current policies. */
void policies_follow(struct object *o);
/* Forgets the policies, because the objects have come to a cluster without any. */
void policies_migrate(void);
/* Returns the message-ttl-ms of a message. */
uint64_t policies_ttl_of(const struct copy *c);
/* Returns the queues that a dead letter of q may not reach, whatever its routing keys are. */
uint32_t policies_forbidden(const struct object *q);

/* --- publish.c --- */

/* Returns true if the binding selects a message with this routing key or subject. */
bool binding_selects(const struct binding *b, const struct content *c, const char *route);
/* Returns the set of queues to which a dead letter would be forwarded now. */
uint32_t forward_destinations(const struct copy *c);
/* Returns the only queue to which q's dead-letter exchange can lead, if that forwards nowhere. */
const struct object *ordinary_holder_of(const struct object *q);
/* Returns true if a queue or a topic would keep the successor of a dead letter. */
bool may_forward(const struct copy *c);
/* Returns true if a dead letter has destinations, and all are certain to accept it when they are empty. */
bool must_forward(const struct copy *c);
/* Returns true if the dead letter must be deleted for the lack of a destination, or if it may be. */
bool is_unroutable_drop(const struct copy *c, bool is_certain);
/* Returns true if a dead letter may have no destination now, or one that can be full. */
bool may_be_stuck(const struct copy *c);
/* Returns true if the dead letter reaches no queue, and may be kept for a deleted one instead. */
bool keep_successor(const struct copy *c);
/* Publishes the successor of a dead letter to its queue's dead-letter exchange. */
void publish_successor(const struct copy *c, uint64_t forwarding);
/* Records the obligation to put a message into q, and returns it. */
struct copy *owe(struct object *q, const struct content *content, enum cause cause);
/* Returns the obligation that a topic's message creates for q, with its clocks. */
struct copy copy_of_archived(const struct archived *a, struct object *q);
/* Removes and returns the obligation that an arrival fulfils. */
struct copy *take_obligation(struct object *q, const struct observation *o);
/* Ends the obligations of topics for which a rule now excuses a missed message. */
void excuse_missed_messages(void);
/* Returns the number of messages that topics owe q. `topic` may be NULL. */
unsigned lag_of(const struct object *q, const struct object *topic);
void publish_begin(const struct line *l);
/* Returns true if the current line has yet to store a job that replaces c. */
bool publish_replaces(const struct copy *c);
void publish_see_occurrence(struct object *target, const struct observation *o);
/* Returns true if the last message of s is certainly unfinished, or if it may be. */
bool is_unfinished(const struct schedule *s, bool is_certain);
/* Returns the set of queues that the next message of s would reach. */
uint32_t schedule_destinations(const struct schedule *s);
/* Works like definitions_see_deletion(), and routes the pending messages of a publish again. */
void publish_see_deletion(struct object *q);
/* If the current line is a publish, records that it may have accepted the message only now. */
void publish_note_duration(const struct script_message *m);
void publish_end(const struct line *l);

/* --- messages.c --- */

/* Returns the number of q's messages in this state. */
unsigned count_in(const struct object *q, enum copy_state state);
unsigned count_all(const struct object *q);
/* Returns true if a limit of q may reject this many further messages. */
bool may_be_full(const struct object *q, uint64_t more);
/* Returns the earliest time at which the message reaches its retention. */
uint64_t retention_end_of(const struct copy *c);
/* Returns the earliest time at which the message may expire. */
uint64_t expiry_of(const struct copy *c);
/* Returns the latest time at which the message may reach a deadline that has this earliest time. */
uint64_t latest_of(const struct copy *c, uint64_t earliest_ms);
/* Returns the earliest time at which the message may be deleted because of its age. */
uint64_t deletion_time_of(const struct copy *c);
/* Restarts the clocks and the attempts of a redriven, moved or replayed message. */
void restart(struct copy *c, uint64_t due_ms);
/* Returns q's pending job with this id, or NULL. */
struct copy *pending_job(const struct object *q, unsigned job);
/* Returns the job id that names c in its queue unless c is dead, or 0. */
unsigned job_id_of(const struct copy *c);
/* Returns true if the ready messages of q certainly exceed a length limit, or if they may. */
bool exceeds_length(const struct object *q, bool is_certain);
/* Takes the message out of its queue. */
void remove_copy(struct copy *c);
void messages_observe(struct object *q, const struct observation *o);

/* --- delivery.c --- */

/* Puts a message behind those of its priority that are ready by ready_ms. */
void order_enter(struct copy *c, uint64_t ready_ms);
/* Places a message that has returned. has_failed is true if its holder has asked for a retry. */
void order_return(struct copy *c, unsigned holder, bool has_failed);
/* Fails the run unless the oldest message of c's expired session returns last. Call it after c has
 * returned. */
void order_check_lost(const struct copy *c);
/* Fails the run if another message had to be delivered, or else dropped, before this one. */
void order_check_next(const struct copy *c, bool is_delivery);
/* Returns the number of messages that one key may have in flight, unless q is ordered. */
uint64_t key_limit_of(const struct object *q);
/* Fails the run if the waiting message c is delivered although it is the turn of another key. */
void turn_check(const struct copy *c);
/* Puts the key of c behind the others. */
void turn_take(const struct copy *c);
/* Fails the run if a delivery of a message with this key, which may be 0, exceeds a rate. */
void rate_count_delivery(struct object *q, char key);
/* These note that a consumer has sent a snooze with a hold, and that it has taken effect. */
void hold_see_request(struct object *q, uint64_t snooze_ms);
void hold_begin(struct object *q, uint64_t snooze_ms);
/* Notes that `queue resume` ends the hold. */
void hold_end(struct object *q);
/* Returns a bound of the delay after this many failures at a consumer with a default back-off, or at another. */
uint64_t back_off_ms(const struct copy *c, unsigned failures, bool has_default, bool is_longest);

/* --- withdrawn.c --- */

/* Notes a message that is being deleted, if it is a job that is withdrawn in flight. */
void withdrawn_add(const struct copy *c);
void withdrawn_begin_line(const struct line *l);
void withdrawn_observe(const struct observation *o);
/* Fails the run if a withdrawn job forbids the delivery of c. Returns the number of those that
 * certainly count for its key. */
unsigned withdrawn_check_delivery(const struct copy *c);
/* Returns true if a withdrawn job with the id of c, or if by_key also with its key, may be running. */
bool withdrawn_may_block(const struct copy *c, bool by_key);
/* Returns the number of withdrawn jobs that may use the consumer's capacity. */
unsigned withdrawn_held_by(const struct consumer *consumer);
/* Returns the time by which all withdrawn jobs of q have ended, or only those with leases. */
uint64_t withdrawn_end_of(const struct object *q, bool is_leased);
/* Returns the certainly running withdrawn job that any number chooses, or NULL if there is none. */
const struct copy *withdrawn_running(unsigned choice, unsigned *ret_holder);

/* --- commands.c --- */

/* Returns true if a running redrive selects the forwarded dead letter c, and may return it. */
bool commands_may_return(const struct copy *c);
/* Fails the run if an operator's work puts c into a queue where a time to live may delete it, and the
 * command had no --yes. If c is NULL, only the queue's own time to live counts. */
void
commands_check_expiry(const struct object *from, const struct object *to, const struct copy *c);
void commands_begin(const struct line *l);
/* Returns true if a purge of an earlier line may still be running. */
bool may_be_purging(const struct object *q);
/* Returns true if the current line is a command that deletes messages such as this one. */
bool commands_delete(const struct copy *c);
/* Returns true if the current line's id or filter selects the message. */
bool commands_select(const struct copy *c);
/* Returns true if the current line is a purge whose messages enter the trash. */
bool commands_purge_to_trash(void);
/* Returns true if the current line is a final purge that selects c, which is in the trash. */
bool commands_erase(const struct copy *c);
/* Returns the marks of a new dead letter of q. A redrive includes those up to the last millisecond
 * of its line. */
unsigned commands_mark_dead_letter(const struct object *q);
/* Returns the marks of a message that begins to wait. A move includes the messages that the queue
 * or its topic has accepted up to the last millisecond of the move's line. */
unsigned commands_mark_waiting(const struct copy *c);
/* Ends the obligations of topics that a running purge of all messages may skip. */
void commands_skip_lags(void);
void commands_end(const struct line *l);
/* Checks the reply to a pending purge, which excuses no deletion afterwards. */
void commands_see_purge_end(struct object *q, const struct observation *o);
void commands_see_task_end(struct object *q, const struct observation *o);
/* The dlq commands include the messages that q has moved to its dead-letter queue. */
bool is_dead_letter_of(const struct copy *c, const struct object *q);

/* --- questions.c --- */

bool is_answer(const struct line *l);
/* Returns true if the topic has certainly accepted the message after the last question. */
bool question_precedes(const struct archived *a);
/* Returns true if an answer may affect the message. */
bool question_has_counted(const struct copy *c);
/* Returns true if an answer that selects the message must affect it. */
bool question_is_certain_of(const struct copy *c);
void question_begin_answer(const struct line *l);
void question_end_line(const struct line *l);
void question_see_death(struct copy *c);
void question_see_deletion(const struct object *q);
void question_see_leader_change(void);

/* --- undo.c --- */

/* Remembers the definition of an object that is being deleted. */
void undo_remember(const struct object *o);
/* Forgets the definition of o, or all definitions if o is NULL. */
void undo_forget(const struct object *o);
/* Returns true if o is deleted, and the model can follow the restore of its definition. */
bool undo_is_followed(const struct object *o);
void undo_create(struct object *o);
/* Returns true if q awaits its undo, and no limit can have stalled that. */
bool undo_must_wait(struct object *q);
/* Judges the place of an arriving message, and a delivery, in a queue that may await its undo. */
void undo_check_arrival(const struct copy *c, const struct observation *o);
void undo_check_delivery(const struct copy *c);
void undo_end_line(void);

/* --- trash.c --- */

/* Records that c leaves its queue or exchange for one of these causes, which has BIT_OF() each enum
 * bin_cause. The message must then enter the trash, unless a rule or BIN_NONE makes the removal final. */
void trash_owe(const struct copy *c, unsigned causes);
/* Works like trash_owe() for a publish that has found no queue. */
void trash_owe_unroutable(const struct copy *c, bool is_certain);
void trash_observe(const struct observation *o);
void trash_end_line(void);
void trash_begin_restore(const struct line *l);
void trash_see_restore_end(const struct object *q, const struct observation *o);
/* Fails the run if the trash still has a message that the current line must have deleted. */
void trash_end_deletion(void);
/* Returns the source of the message in the trash that any number chooses, or NULL if it is empty. */
const struct object *trash_source(unsigned choice);

/* --- deleted.c --- */

enum { SENT_IS_NOT_KEPT, SENT_MAY_BE_KEPT, SENT_IS_KEPT };

/* Notes that a purge or deletion takes the entry, if it is part of the lag of the subscription b. */
void deleted_keep_lag(struct archived *a, const struct binding *b, bool is_certain);
/* Notes the routes and lags of a queue. Call it while the queue still has its bindings. */
void deleted_see_deletion(struct object *q);
void deleted_end_line(void);
/* Owes a message that has found no queue to the bins of deleted queues. `visited` has the exchanges that
 * it has passed. Returns one of the SENT values. */
unsigned deleted_keep_sent(const struct content *c,
                           const struct object *target,
                           uint32_t visited,
                           bool is_certain);
/* Returns true if the running restore of q may copy the entry. It then may not do so again, unless the
 * copy may be that of a replay. */
bool deleted_take_lag(struct archived *a, const struct object *q, bool may_be_replay);
void deleted_see_restore_end(const struct object *q, const struct observation *o);

/* --- progress.c --- */

/* Returns true if a consumer is certain to be able to take the message now, and none of its
 * deliveries was settled or has ended since since_ms. */
bool has_ready_consumer(const struct copy *c, uint64_t since_ms);
/* Returns true if a limit of the node, or a quota of k, may hold work back. k may be NULL. */
bool is_limited_key(const struct key *k);
/* Works like is_limited_key() for all keys that are charged for q or its messages. */
bool is_limited(const struct object *q);
/* Returns true if the consumer has lost a message to an ack timeout that may close its channel. */
bool is_closing(const struct consumer *consumer);
/* Returns true if an ack timeout may have closed the consumer's AMQP 0-9-1 channel. */
bool has_timed_out(const struct consumer *consumer);
/* Returns true if that, or a failure of the current line, may have closed its AMQP channel or link.
 * Its client learns that only afterwards. */
bool may_have_closed(const struct consumer *consumer);
/* Returns the number of q's consumers. */
unsigned consumer_count(const struct object *q);
/* Returns the time at which q's last saved session ends, or 0. */
uint64_t session_end_of(const struct object *q);
/* Returns a message that a receive from q could get now, or 0. */
unsigned receivable_serial(const struct object *q);

#endif
