/* Keeps the notes of a bin, which are the replicated facts about it besides its messages:
 *
 * - Whether it is closed before the end of its period.
 * - Its lags. A lag is a range of a topic's archive that the source had yet to read when it was purged
 *   or deleted. A restore copies that range after the bin's messages.
 * - The latest unroutable message that an operator should hear of.
 *
 * The lag of a deletion has no end until its subscription delivers again, so it also covers the
 * messages that the topic gets meanwhile. The messages that were taken outlast the topic's
 * archive-days, but not its size limit or a shortage of disk space.
 *
 * The leader changes the notes with BIN_NOTE records. Core thread only. */
#ifndef HF_QUEUE_TRASH_BIN_NOTES_H
#define HF_QUEUE_TRASH_BIN_NOTES_H

#include "queue/trash/trash.h"

#define BIN_LAGS_MAX         100
#define BIN_LAG_OPEN         UINT64_MAX /* The end of a lag that grows with its topic. */
/* A series of unroutable messages ends after this time without one. */
#define UNROUTABLE_SERIES_MS (UINT64_C(3600) * 1000)

struct subscription;

struct bin_lag {
    uint64_t topic;       /* The topic's number. */
    struct cursor cursor; /* The next message to restore. */
    uint64_t end;         /* The sequence number after the last message, or BIN_LAG_OPEN. */
    uint64_t taken_end;   /* Its end at the time of the purge or deletion. */
    uint64_t from_ms;     /* The messages that were accepted before this time are skipped. */
};

struct bin_notes {
    bool is_closed;
    uint64_t unroutable_ms; /* The time of the reported message, or 0 if there is none. */
    uint64_t series_ms;     /* The time of the first message of its series in this bin. */
    uint8_t key_size;       /* Its routing key. */
    uint8_t key[UINT8_MAX];
    uint32_t lag_count;
    /* The undo log points into the lags, so each is allocated once and stays until the bin is freed. */
    uint32_t allocated_count;
    struct bin_lag **lags;
};

/* Returns true if the cluster's format version has notes. */
static inline bool
trash_keeps_notes(const struct state *s)
{
    return format_has(s->format_version, BIN_NOTES_SINCE);
}

/* Returns the notes of a bin, which are zero if it has none. */
const struct bin_notes *bin_notes(const struct queue *bin);

/* Returns true if a purge or deletion can remember the lag of this subscription. */
bool bin_can_keep_lag(const struct subscription *sub);

/* Returns the number of archived messages in a lag, whether or not they match the subscription's
 * filter. Returns 0 if the topic was deleted. */
uint64_t bin_lag_size(const struct state *s, const struct bin_lag *lag);

/* Returns the total bin_lag_size() of a bin. */
uint64_t bin_lag_count(const struct queue *bin);

/* Returns the part of bin_lag_count() that has left its archives, and so cannot return. */
uint64_t bin_trimmed_count(const struct queue *bin);

/* Returns the number of the messages of the bin and its lags that can still return. */
uint64_t bin_restorable_count(const struct queue *bin);

/* Works like bin_lag_count(), but omits the messages that a topic has got since the deletion. */
uint64_t bin_taken_lag_count(const struct queue *bin);

/* Returns the first lag of the bin that a restore can copy into q, or NULL. q must have the name of the
 * bin's source, and a subscription to the lag's topic. */
const struct bin_lag *bin_next_lag(const struct queue *bin, const struct queue *q);

/* --- Internal to src/queue --- */

/* Applies a BIN_NOTE record to the queue or bin q. */
void bin_note_apply(struct state *s, struct queue *q, const struct record_bin_note *note);

/* Returns true if the record fits the queue or bin q. */
bool bin_note_fits(const struct queue *q, const struct record_bin_note *note);

/* Remembers the lags of a queue that is about to be deleted. */
void bin_take_lags(struct state *s, const struct queue *q, enum trash_cause cause);

/* Ends the open lags of the named queue whose subscriptions deliver again. Call it after a queue or a
 * subscription has been created. */
void bin_end_lags(struct state *s, struct slice queue);

/* Moves bin_next_lag() to `cursor`, and returns by how many messages it has advanced. */
uint64_t
bin_advance_lag(struct state *s, struct queue *bin, const struct queue *q, struct cursor cursor);

/* Returns true if the notes, which may be NULL, are not zero. */
bool bin_notes_are_set(const struct bin_notes *notes);

/* Appends the notes, which may be NULL. man/holdfast-files.5 has the encoding. */
void bin_notes_put(struct bytes *out, struct bin_notes *const *notes);

/* Decodes the notes into a new object, or into NULL if they are zero. Sets r->bad if they are invalid.
 * The caller frees the result, also then. */
void bin_notes_get(struct reader *r, struct bin_notes **ret_notes);

/* Frees the notes, which may be NULL. */
void bin_notes_free(struct bin_notes *notes);

#endif
