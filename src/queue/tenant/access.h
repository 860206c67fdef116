/* Stores the access keys in the replicated state, indexed by id. The rules of a key are
 * stored as text that the leader has validated. The broker builds the parsed key set
 * for the network threads (rpc/access.h) from this data.
 *
 * When a key is deleted or gets another secret, the state remembers a digest of its old
 * secret, even if that secret has a grace period. Beyond ACCESS_REVOKED_MAX, it forgets the oldest.
 * Only an administrator can cause that. The digests would let a reader test guesses of a secret, so
 * no reply or log line may contain them. */
#ifndef HF_QUEUE_ACCESS_H
#define HF_QUEUE_ACCESS_H

#include "queue/state.h"

#define ACCESS_REVOKED_MAX  65536
#define ACCESS_DIGEST_BYTES sizeof(uint64_t)

/* An immutable access key. A change replaces the entire struct. */
struct stored_access {
    struct tree_node in_access; /* The node in state->access. */
    struct map_node in_by_number;
    struct tenant *tenant;       /* A reference to the tenant with the key's id. */
    struct record_access fields; /* The slices point into bytes[]. */
    uint8_t bytes[];
};

/* Initializes the state's empty tree of access keys. */
void access_init(struct state *s);

/* Wipes and frees all access keys of the state. */
void access_fini(struct state *s);
/* Returns the access key with this id, or NULL if there is none. */
struct stored_access *access_find(const struct state *s, struct slice id);
/* Returns the access key with this number, or NULL if there is none. Takes constant time. */
const struct stored_access *access_find_number(const struct state *s, uint32_t number);

/* Returns true if the key has expired at the UNIX time wall_ms. */
static inline bool
access_has_expired(const struct record_access *key, uint64_t wall_ms)
{
    return key->expires_ms != 0 && key->expires_ms <= wall_ms;
}

/* Returns the format version that the key with these fields needs. */
unsigned access_since(const struct record_access *key);

/* Returns true if any key has lost this secret, even if it has it again. A loss before format version
 * 3 counts only for the key's own id. The empty secret counts as lost after the deletion of the key
 * with this id. Takes linear time. */
bool access_is_revoked(const struct state *s, struct slice id, struct slice secret);

/* Forgets all revoked secrets. Only for a state without an undo log, from which a backup is
 * extracted. */
void access_drop_revoked(struct state *s);

/* --- Internal to src/queue --- */

/* Creates an access key from a copy of `fields`, or replaces the key that has the same
 * id. A new key gets the next number, and a replacement keeps the number. */
void access_set(struct state *s, const struct record_access *fields);

/* Sets the time of the last use of the access key with this id, if it exists. */
void access_set_used(struct state *s, struct slice id, uint64_t used_ms);

/* Adds an access key from a snapshot, with the number in `fields`. Its id and number must be
 * unused. */
void access_load(struct state *s, const struct record_access *fields);

/* Wipes and frees an access key that is not in the replicated state. `access` may be
 * NULL. */
void access_free(struct state *s, struct stored_access *access);

/* Reverses access_set() or access_delete(), which replaced `old` with `now`. */
void access_undo(struct state *s, struct stored_access *old, struct stored_access *now);

/* Deletes the access key with this id, which must exist. */
void access_delete(struct state *s, struct slice id);

/* Appends an access key in the encoding that records and snapshots share. */
void access_encode(struct bytes *out, const struct record_access *fields);
/* Decodes an access key. ret_fields borrows from the input. Sets r->bad if the input is
 * malformed. */
void access_decode(struct reader *r, struct record_access *ret_fields);

#endif
