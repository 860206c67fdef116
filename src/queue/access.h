/* Access keys, as every node keeps them: who may do what (rpc/access.h), by id. A
 * key's rules are text here, which the leader has checked. For src/queue and the
 * broker, which makes the set for the network threads of them. */
#ifndef HF_QUEUE_ACCESS_H
#define HF_QUEUE_ACCESS_H

#include "queue/state.h"

/* Never changed: another one takes its place. */
struct stored_access {
    struct tree_node in_access;  /* state->access, by id */
    struct record_access fields; /* of what stands in bytes[] */
    uint8_t bytes[];
};

void access_init(struct state *s);
void access_fini(struct state *s);
/* NULL: there is none. */
const struct stored_access *access_find(const struct state *s, struct slice id);

/* --- For src/queue --- */

/* A new key, or other fields of one. */
void access_set(struct state *s, const struct record_access *fields);
void access_delete(struct state *s, struct slice id);
/* Takes old out and puts now in; either may be NULL. */
void
access_replace(struct state *s, struct stored_access *old, struct stored_access *now);

/* In records and images alike. */
void access_encode(struct bytes *out, const struct record_access *fields);
/* Sets the reader bad when it is malformed. Borrows. */
void access_decode(struct reader *r, struct record_access *ret_fields);
void access_id_encode(struct bytes *out, struct slice id);
void access_id_decode(struct reader *r, struct slice *ret_id);

#endif
