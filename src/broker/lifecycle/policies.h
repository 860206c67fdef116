/* Stores policies, and gives the declared queues and exchanges their values (decision "policies").
 *
 * The values are overrides in the object's metadata, and the settings that follow from them. A new
 * object gets them with the record that creates it. After a change of a policy, a pass visits the
 * existing objects in turns, and changes each in one log entry.
 *
 * The overrides follow from the declaration and the stored policies alone, so the pass has no
 * replicated position. A new leader repeats it, and logs only what still differs. An object that is
 * frozen, or for which there is no memory, is tried again by TIMER_RECHECK. Leader only, core thread only. */
#ifndef HF_BROKER_POLICIES_H
#define HF_BROKER_POLICIES_H

#include "base/text/virtual_host.h"
#include "broker/core/timer.h"
#include "queue/message/ledger_fields.h"
#include "rpc/error.h"

/* A declaration may have to compile and try all patterns of its host. */
#define HOST_POLICIES_MAX  1024
#define HOST_PATTERN_BYTES (32u << 10)

struct broker;
struct leader_queue;

/* The broker's state for this module. */
struct policy_pass {
    struct timer timer; /* Set while the pass is unfinished. */
    uint64_t next;      /* The number of the queue at which the pass continues, or 0. */
    bool needs_another; /* True if another pass must follow. */
    bool is_for_all;    /* If false, only the policies of `host` have changed. */
    char host[VIRTUAL_HOST_BYTES + 1];
    struct actor actor;      /* The author of all these changes, or else the cluster. */
    struct bytes endangered; /* See policies_take_endangered(). */
};

/* Returns true if the limits on policies allow these valid fields to be stored. */
bool policies_have_space(const struct state *s, const struct record_policy *fields);

/* Stores or deletes a policy or a host for the current actor, and begins the pass. The caller has
 * checked the fields, the limits and the permissions. Returns 0 or an error code. */
enum failure policies_set(struct broker *b, const struct record_policy *fields) MUST_USE;

/* Returns the queue or exchange of a host that follows `after`, or the first if that is NULL. Returns
 * NULL at the end. For the default host, it also returns the objects of all other hosts. */
const struct queue *
policies_next_candidate(const struct state *s, struct slice host, const struct queue *after);

/* Appends a warning if policies_set() with these fields may delete messages. Takes one turn at most,
 * and warns too if that is not enough. */
void policies_warn(struct broker *b, const struct record_policy *fields, struct bytes *out);

/* What a change of a policy does to the routes of delayed messages. */
struct stranding {
    const struct queue
        *queue;     /* A delay queue or an exchange that would lose its route, or NULL. */
    uint64_t count; /* The number of its delayed messages. */
    char missing[STORED_NAME_BYTES + 1]; /* The target of its new route if that does not exist. */
    bool may_affect_delayed; /* False if the policy matches no object that has delayed messages. */
};

/* Searches for one turn for delayed messages that policies_set() with these fields would leave without
 * their route. A route to an existing target may replace it, except in a deletion. */
struct stranding policies_find_stranded(struct broker *b, const struct record_policy *fields);

/* Calls match_cb() for each object that the policy with these fields matches, whatever its priority.
 * Without a definition, that is the stored policy, which must exist. Takes one turn at most, and
 * returns false if that is not enough. */
bool policies_visit_matches(struct broker *b,
                            const struct record_policy *fields,
                            void (*match_cb)(void *ctx, const struct queue *q),
                            void *ctx);

/* Returns the static name of the setting with which an operator has replaced the value of this
 * attribute of q, or NULL. Also works on a follower, as does the next function. */
const char *policies_replacing_setting(const struct queue *q, struct slice attribute);
/* Returns the name of the policy that gave q a rule of these drops, even if it no longer applies.
 * The name borrows from q's metadata, and is empty if there is no such policy. */
struct slice policies_name_dropping(const struct queue *q, struct drops drops);

/* Logs the result of policies_name_dropping(), so that it survives a change of q's settings. */
void policies_note_dropping(struct broker *b, const struct queue *q);

/* Returns true while a pass is unfinished. */
bool policies_are_pending(const struct broker *b);

/* Moves the queues that may have lost messages to a policy since the last call into the empty buffer.
 * Each has two C strings, which are its name and the warning. The list has a bounded size. */
void policies_take_endangered(struct broker *b, struct bytes *ret_list);

/* The metadata and the settings that an object must get. */
struct policy_effect {
    struct blob *metadata; /* The caller releases it. */
    uint64_t settings[SETTING_COUNT];
    const char *warning; /* See deletion_warning(). */
};

/* Computes the effect of the policies on q, if its declaration becomes that in `map`. Returns false
 * if q stays as it is. */
bool
policies_plan(struct broker *b, const struct queue *q, struct slice map, struct policy_effect *ret);
/* Gives q the result of policies_plan(). q must not be frozen. */
void policies_store(struct broker *b, const struct queue *q, const struct policy_effect *effect);
/* Gives q the values of its policies now, or as soon as that is possible. */
void policies_apply(struct broker *b, const struct queue *q);

/* Begins the pass of a new leader. The first step uses the rest of the current turn. */
void policies_begin(struct broker *b);
/* Continues the pass for one turn. */
void policies_step(struct broker *b);
/* Abandons the pass at the end of the leadership. */
void policies_end(struct broker *b);

#endif
