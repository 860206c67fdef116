/* Decides what one destination of holdfastctl notify is told, and when. This module uses no clock,
 * file or socket. now_ms is monotonic, and wall_ms is the time since 1970.
 *
 * A notice stands for one problem, or for all notifications with the same action and name. It is
 * pending until a message has reported it. Every message reports all pending notices. These rules
 * keep the messages few:
 *
 *   N1 A missing node, an outage and a warning start only after they have lasted for the grace period.
 *      Every problem ends only after it has been absent for that long. That time doubles whenever
 *      the problem returns within 30 grace periods, up to that length.
 *   N2 A message waits until nothing new has come for a sixth of the grace period, but not for longer
 *      than the grace period. A further event of a pending notice is new too, so that a burst is counted
 *      in full. It extends the wait by at most a fifth of that period, because a queue may keep failing.
 *   N3 A notification that repeats a reported one causes no message for 30 grace periods. For a past
 *      outage, that time begins with one grace period and doubles as in N1.
 *   N4 After a burst of five messages, queues cause one message in five grace periods. The problems of
 *      nodes and of the cluster are exempt, because N1 limits them. So is a past outage.
 *
 * A failed poll does not prove an outage, which is why N1 waits. The notification cluster.leader does
 * prove one afterwards. It then ends the outage if that has started, and otherwise becomes the notice
 * of a past outage. */
#ifndef HF_CTL_COMMANDS_NOTICES_H
#define HF_CTL_COMMANDS_NOTICES_H

#include "base/container/tree.h"
#include "base/json/json.h"

/* The arguments of printf() for a slice and "%.*s". */
#define SLICE_ARGS(s) (int)(s).size, (s).size > 0 ? (const char *)(s).data : ""

/* Further notices about queues are only counted. */
#define NOTICES_MAX 20000

enum notice_rank {
    RANK_OUTAGE, /* The cluster has no leader, or cannot be reached. */
    RANK_CLUSTER_PROBLEM,
    RANK_QUEUE_PROBLEM,
    RANK_EVENT,
};

struct notice {
    struct tree_node in_all;
    enum notice_rank rank;
    struct bytes fields; /* The latest problem or event, as a JSON object. */
    bool is_pending;
    bool is_critical;       /* The only critical event is a past outage. */
    uint64_t start_wall_ms; /* The start of the problem, or the first pending event. */
    /* For an event: */
    uint64_t events;         /* The number of pending events. */
    uint64_t down_ms;        /* A lower bound for the length of the latest past outage. */
    uint64_t count;          /* The sum of "count" in the details of the pending events. */
    uint64_t quiet_until_ms; /* See N3. */
    /* For a problem: */
    bool has_started;
    bool is_reported; /* True if a message has reported its start. */
    bool is_eased;    /* True if it continues as a warning that is not selected. */
    uint64_t node;
    uint64_t poll;       /* The number of the last poll that found it. */
    uint64_t present_ms; /* For how long it has been observed. */
    uint64_t absent_ms;
    uint64_t last_wall_ms; /* When it was last observed. */
    bool has_ended;
    unsigned endings; /* How often it has recently ended (N1). A past outage uses this too. */
    char key[];       /* The kind or action, a space, and the subject. */
};

struct notices {
    struct tree all;
    unsigned categories; /* The bits of enum notify_category. */
    uint64_t grace_ms;
    uint64_t omitted; /* The notifications beyond NOTICES_MAX since the last message. */
    /* The number of problems that the cluster has counted but not listed, if they can be selected. */
    uint64_t unlisted;
    uint64_t poll;
    uint64_t poll_ms;
    bool had_leader;        /* True if the previous poll has reached a leader. */
    uint64_t lost_ms;       /* Otherwise, the first of the polls that have reached none. */
    uint64_t news_ms;       /* When something new last came (N2). */
    uint64_t first_news_ms; /* The first such time since the last message, or 0. */
    uint64_t budget_ms;     /* The time at which a full burst is available again (N4). */
};

/* Initializes an empty set. grace_ms must not be 0. */
void notices_init(struct notices *s, unsigned categories, uint64_t grace_ms);
/* Frees all notices. */
void notices_fini(struct notices *s);

/* Returns the notice after n, or the first one if n is NULL. Returns NULL at the end. */
struct notice *notices_next(const struct notices *s, const struct notice *n);
/* Returns the notice that reports the same dead letters as n, or NULL. These are the problem dead-letters,
 * unless it has ended, and the event dlq.grown of the same queue. Both must be pending. */
const struct notice *notices_find_twin(const struct notices *s, const struct notice *n);

/* Copies an event of holdfast-audit(7), unless it is not selected. Actions that begin with "notify."
 * are always selected. */
void notices_add_event(struct notices *s, struct slice event, uint64_t now_ms);
/* Starts and ends problems according to a reply of "problem list". The kinds "unreachable" and
 * "access-denied" stand for a poll that has failed. The latter is always selected. */
void notices_observe(struct notices *s,
                     const struct json_object *reply,
                     uint64_t now_ms,
                     uint64_t wall_ms);

/* Returns true if any event is pending. */
bool notices_have_events(const struct notices *s);
/* Returns true if a message should be sent now. */
bool notices_are_due(const struct notices *s, uint64_t now_ms);
/* Records that a message has reported all pending notices. */
void notices_settle(struct notices *s, uint64_t now_ms);

/* Writes the problems that have started as the member "problems". Events are not saved, because they
 * can be read again. */
void notices_save(const struct notices *s, struct json_writer *w);
/* Adds the problems of an object that notices_save() has written. Skips malformed ones. */
void notices_load(struct notices *s, const struct json_object *saved, uint64_t now_ms);

#endif
