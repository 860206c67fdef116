/* Stores the access keys in the replicated state, indexed by id. The rules of a key are
 * stored as text that the leader has validated. The broker builds the parsed key set
 * for the network threads (rpc/access.h) from this data. */
#ifndef HF_QUEUE_ACCESS_H
#define HF_QUEUE_ACCESS_H

#include "queue/state.h"

/* An immutable access key. A change replaces the entire struct. */
struct stored_access {
    struct tree_node in_access;  /* The node in state->access. */
    struct record_access fields; /* The slices point into bytes[]. */
    uint8_t bytes[];
};

/* Initializes the state's empty tree of access keys. */
void access_init(struct state *s);

/* Wipes and frees all access keys of the state. */
void access_fini(struct state *s);
/* Returns the access key with this id, or NULL if there is none. */
const struct stored_access *access_find(const struct state *s, struct slice id);

/* --- Internal to src/queue --- */

/* Creates an access key from a copy of `fields`, or replaces the key that has the same
 * id. */
void access_set(struct state *s, const struct record_access *fields);

/* Deletes the access key with this id, which must exist. */
void access_delete(struct state *s, struct slice id);
/* Removes the key `old` from the state's access keys and inserts the key `now`. Either
 * may be NULL. Frees nothing and adds no undo record. */
void
access_replace(struct state *s, struct stored_access *old, struct stored_access *now);

/* Appends an access key in the encoding that records and snapshots share. */
void access_encode(struct bytes *out, const struct record_access *fields);
/* Decodes an access key. ret_fields borrows from the input. Sets r->bad if the input is
 * malformed. */
void access_decode(struct reader *r, struct record_access *ret_fields);

/* Appends an access key id of 1 to LIMIT_ACCESS_ID_BYTES bytes, preceded by its
 * size. */
void access_id_encode(struct bytes *out, struct slice id);

/* Decodes an access key id, which borrows from the input. Sets r->bad if its size is
 * out of range. */
void access_id_decode(struct reader *r, struct slice *ret_id);

#endif
