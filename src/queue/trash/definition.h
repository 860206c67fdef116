/* Keeps the definition of a deleted queue or topic in the first bin of its deletion.
 *
 * Every node copies the definition while it applies QUEUE_DELETE. It is a sequence of parts, each of
 * which is restored or left out as a whole (broker/trash/recreate.h). A BIN_EDIT record removes the
 * parts that are done, so the remaining parts are also the position of an unfinished restore.
 *
 * Invariants:
 *
 *   D1 The parts are ordered by kind. If bin.restored_to is 0, the first one is the bin's source.
 *   D2 The definition of a dedicated queue includes its NAME.dlq, whose own bins have none.
 *   D3 A definition has at most BIN_DEFINITION_MAX_BYTES. Its first part counts the parts that did not
 *      fit.
 *
 * man/holdfast-files.5 has the encoding. Core thread only. */
#ifndef HF_QUEUE_TRASH_DEFINITION_H
#define HF_QUEUE_TRASH_DEFINITION_H

#include "queue/trash/trash.h"

#include <string.h>

/* Snapshots store these numbers. */
enum part_kind {
    PART_QUEUE,    /* A queue or topic with its settings, passwords and metadata. */
    PART_LINK,     /* A queue's setting dead-letter-queue. The source is at either end. */
    PART_BINDING,  /* A subscription, which has all bindings between two ends. */
    PART_SCHEDULE, /* A schedule. */
    PART_KINDS
};

/* Identifies the access key that has created a route or owns a schedule, as it was at the deletion. */
struct part_key {
    uint32_t number; /* KEY_NONE if there is no such key. */
    uint32_t rules_crc;
};

struct queue_part {
    enum queue_tier tier;
    bool is_dedicated;
    bool is_paused;
    uint32_t omitted; /* See D3. */
    uint64_t settings[SETTING_COUNT];
    struct login_secret logins[ROLE_COUNT];
    struct previous_login previous_logins[ROLE_COUNT];
    struct slice owner;
    struct slice metadata;
};

/* A decoded part. The slices borrow from the definition. */
struct definition_part {
    enum part_kind kind;
    /* The stored name of the queue, the link's source, the binding's topic or the schedule's queue. */
    struct slice name;
    /* The number that this queue had. For a link, it is the number of the dead-letter queue. */
    uint64_t number;
    struct part_key key;
    union {
        struct queue_part queue;
        struct slice dead_letter_queue; /* The stored name, for PART_LINK. */
        /* position.cursor is valid even if the subscription was live, and is then the topic's end. */
        struct subscription_fields binding;
        struct schedule_fields schedule;
    };
};

struct definition_reader {
    struct reader reader;
    uint32_t count; /* The number of parts that were read. */
    struct definition_part part;
};

/* Visits the parts of a bin's definition, if it has one. `each` is a struct definition_reader. The
 * body must not edit the definition. */
#define DEFINITION_FOREACH(each, bin)                                                              \
    for (struct definition_reader each = definition_open(bin); definition_next(&each);)

/* Returns true if the cluster's format version keeps definitions. */
static inline bool
trash_keeps_definitions(const struct state *s)
{
    return format_has(s->format_version, TRASH_DEFINITIONS_SINCE);
}

/* Returns true if m is in a bin, and a restore would make it a dead letter of `to`. A dead letter that
 * found no destination is an ordinary message in any queue but its source, as if it had been forwarded. */
static inline bool
message_returns_dead(const struct message *m, const struct queue *to)
{
    const struct bin *bin = m->queue->bin;
    return m->state == MESSAGE_DEAD && bin != NULL && trash_keeps_definitions(to->state) &&
           (bin->cause != TRASH_UNROUTABLE || strcmp(bin->source_name, to->name) == 0);
}

/* Returns true if the bin has a definition, or some parts of one. */
static inline bool
bin_has_definition(const struct queue *bin)
{
    return bin->bin->definition != NULL;
}

/* Returns true if the bin has the definition of a queue that no restore has created yet. */
static inline bool
bin_awaits_restore(const struct queue *bin)
{
    return bin_has_definition(bin) && bin->bin->restored_to == 0;
}

/* Returns the queue that a restore has created from the bin, or NULL if there is none any more. */
struct queue *bin_restored_queue(const struct queue *bin);

/* Returns true if the bin has had no space for any of its unroutable messages. It stays to report them. */
static inline bool
bin_only_counts_missed(const struct queue *bin)
{
    return bin->bin->cause == TRASH_UNROUTABLE && bin_missed(bin) > 0 &&
           bin->ledger.entered == bin_missed(bin);
}

/* Returns true if the bin has no use any more. An emptied bin stays as long as the queue that was
 * created from it, so that a repeated restore succeeds. */
bool bin_is_spent(const struct queue *bin);

/* Returns the newest bin that awaits the restore of the queue or topic with this stored name, or NULL. */
struct queue *trash_find_definition(const struct state *s, struct slice name);

/* Returns true if the deletion of q would leave a definition, provided that its cause is not
 * TRASH_FINAL. */
bool trash_keeps_definition_of(const struct queue *q);

/* Returns a reader before the first part of the bin's definition, from which it borrows. */
struct definition_reader definition_open(const struct queue *bin);

/* Decodes the next part into r->part. Returns false at the end, or after it has set r->reader.bad. */
bool definition_next(struct definition_reader *r);

/* Returns true for a subscription that has outlived the bin's queue. A restore never creates it, and
 * only reports if it is missing. */
bool bin_part_is_survivor(const struct queue *bin, const struct definition_part *part);

/* Finds the subscription of the bin's source to the topic with this stored name. Returns false if there
 * is none. The options borrow from the definition. */
bool bin_find_binding(const struct queue *bin,
                      struct slice topic,
                      struct subscription_options *ret_options);

/* Returns the part_key of the access key with this id as it is now. */
struct part_key part_key_of(const struct state *s, struct slice id);

/* Erases the passwords in all definitions. Adds no undo record, so it is only for the state of a
 * loaded backup. */
void definitions_drop_passwords(struct state *s);

/* --- Internal to src/queue --- */

/* Returns a new blob with the definition of q, which is about to be deleted. */
struct blob *definition_copy(const struct state *s, const struct queue *q);

/* Appends an encoded part. */
void definition_put(struct bytes *out, const struct definition_part *part);

/* Returns true if `encoded` is a valid definition of a bin with these fields, or is empty. */
bool definition_is_valid(struct slice encoded, const struct bin *fields, struct slice source_name);

/* Applies a BIN_EDIT record. */
void bin_edit(struct state *s, struct queue *bin, const struct record_bin_edit *edit);

#endif
