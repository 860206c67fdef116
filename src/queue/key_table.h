/* Lists the message keys of a delay segment (queue/backlog/backlog.h), so that the segment holds
 * back only later messages with those keys.
 *
 * A key table is an immutable blob with one row for each message of the file that has a key. The
 * manifest entries of a segment share it, and a snapshot stores it unchanged. man/holdfast-files.5
 * defines the rows. A row contains a 64-bit hash instead of the key. A collision can delay a
 * message, but it cannot reorder the messages of a key. Internal to src/queue. */
#ifndef HF_QUEUE_KEY_TABLE_H
#define HF_QUEUE_KEY_TABLE_H

#include "queue/backlog/backlog.h"

/* Returns the hash of a message key, which is the same on all nodes. */
uint64_t key_table_hash(struct slice key);

/* Appends a row for m, which has this number in its segment. Does nothing if m has no key. */
void key_table_put_row(struct bytes *rows, const struct message *m, uint32_t number);

/* Returns a new table with the rows of `table`, which may be NULL, and those in `rows`. Sorts
 * `rows` in place. */
struct blob *key_table_merge(const struct blob *table, struct bytes *rows);

/* Returns true if g still contains a message with this key hash and a lower order number.
 * Adds the cost of the search to *steps. */
bool key_table_has_earlier(const struct backlog_segment *g,
                           uint64_t hash,
                           uint64_t order,
                           uint64_t *steps);

/* Returns true if `table` is a well-formed key table for a file of message_count messages. */
bool key_table_is_valid(struct slice table, uint32_t message_count);

#endif
