/* Reads the early layout of format version 1, which builds up to commit fb7bd1db0 wrote. It has no
 * version number of its own. "The early layout" in man/holdfast-files.5 lists the differences.
 *
 * A state is early from the first early record or queue frame until the first EPOCH record in the
 * current layout, which converts it. Every leader writes that record before any other, so all nodes
 * convert at the same log index, and a leader never has an early state.
 *
 * An early state keeps its rows in the early layout, and so do its digest, its snapshots and the
 * blocks that it seals. A node that replays a STATS_SEAL record therefore writes the same bytes as
 * a node whose snapshot already includes that record. No file is ever rewritten. */
#ifndef HF_QUEUE_EARLY_LAYOUT_H
#define HF_QUEUE_EARLY_LAYOUT_H

#include "queue/record/record.h"

struct queue;
struct state;
struct stats_history;

/* The error message for data that is even older. */
#define EARLY_LAYOUT_UNREADABLE                                                                    \
    "the data was written by a pre-release version of Holdfast that this version cannot read: "    \
    "run the version that wrote it"

/* Decodes a record whose fields are invalid in the current layout. If they are valid in the early
 * one, counts the record as read and sets r->is_early. Otherwise returns ST_CORRUPT. */
enum status
early_layout_decode(struct entry_reader *r, struct slice fields, struct record *record) MUST_USE;

/* Call this before a record is applied, if the record or the state is early. */
void early_layout_before_record(struct state *s, const struct record *record, bool is_early);

/* Call this with the bytes that follow the drops in a queue frame, before q is added to s. The first
 * queue decides whether the snapshot is early. */
void early_layout_before_queue(struct state *s, struct queue *q, struct slice rest);

/* Converts an early state to the current layout. Does nothing for another state. */
void early_layout_convert(struct state *s);

/* Converts the statistics rows of a sealed block. Returns NULL if they are not early. The caller
 * owns the result. */
struct stats_history *early_layout_convert_block(struct slice rows);

#endif
