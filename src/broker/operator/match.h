/* Selects messages by their contents, for every search, list, redrive, move, promotion and purge.
 *
 * Only the leader evaluates these conditions, and log records name the selected messages in another
 * way. The cost depends on the size of each message, so a scan reads about MATCH_STEP_BYTES in one
 * step. Core thread only. */
#ifndef HF_BROKER_MATCH_H
#define HF_BROKER_MATCH_H

#include "queue/state.h"

#define MATCH_STEP_BYTES (512u << 10)

struct broker;
struct description;

/* What one step of a scan has read. Starts zeroed. */
struct match_budget {
    uint64_t read_bytes;
    struct uuid last; /* The id of the last message that was counted. */
};

/* What a paged-out message must have to meet the condition on its text. */
struct match_probe {
    struct slice part; /* Borrowed from the conditions. If it is empty, every message may match. */
    bool may_be_in_id;
    /* The binary id that publisher_id_text() would write as the text, if there is one. */
    size_t binary_size;
    uint8_t binary[LIMIT_MATCH_BYTES / 2];
};

/* Returns the size that m counts as when it is described (protocol/content/cost.h). */
uint64_t match_cost_bytes(const struct message *m);

/* Initializes *ret as the description of m (protocol/content/description.h), and charges the work.
 * A corrupt message gets an empty one. The caller must call description_fini(). */
void match_describe(const struct broker *b, const struct message *m, struct description *ret);

/* Returns true if m meets the conditions, and charges the work. Without conditions, returns true
 * at no cost. */
bool
match_message(const struct broker *b, const struct message_match *match, const struct message *m);

/* Initializes a probe for the conditions, which must outlive it. */
void match_probe_init(struct match_probe *probe, const struct message_match *match);
/* Returns true if match_message() would certainly reject the literal message with this id and
 * encoding (scan_skip_cb), and charges the work. */
bool match_probe_excludes(const struct broker *b,
                          const struct match_probe *probe,
                          const struct uuid *id,
                          struct slice stored);

/* Counts m as read and returns true, or returns false if the step must end before m. A step always
 * reads its first message, and never ends between two copies with the same id. */
bool match_budget_admits(struct match_budget *budget, const struct message *m);

#endif
