/* Counts the drops of each queue. A drop is a removal in the ledger (queue/message/ledger.h) by
 * which a rule of the queue has deleted a message that nobody had finished. A rejection and an
 * operator's command cause none. A message's own time to live causes one only if it should have
 * forwarded the message, and the route led nowhere.
 *
 * A queue keeps only its latest series of drops, which ends after DROPS_SERIES_MS without one.
 * Messages with durability 0 are counted separately, as in the ledger. Core thread only. */
#ifndef HF_QUEUE_DROPS_H
#define HF_QUEUE_DROPS_H

#include "queue/state.h"

#define DROPS_SERIES_MS (UINT64_C(24) * 3600 * 1000)

struct backlog_segment;

/* Returns the latest series of q's messages of any durability. Its count is 0 if it has ended. */
struct drops drops_current(const struct queue *q, uint64_t now_ms);

/* Returns true if expect-drops is set for q. The setting of a dedicated queue also applies to its
 * NAME.dlq. */
bool drops_are_expected(const struct queue *q);

/* --- Internal to src/queue --- */

/* Adds drops to the replicated series of q. This is a state operation, as are the next three. */
void drops_add(struct state *s, struct queue *q, struct drops more);
/* Counts the removal of the resident message m, if that is a drop. */
void drops_count_message(struct state *s, const struct message *m, enum removal_reason reason);
/* Counts the removal of all remaining messages of g, if they are drops. */
void drops_count_segment(struct state *s,
                         struct queue *q,
                         const struct backlog_segment *g,
                         enum removal_reason reason);
/* Counts the expiry of a paged-out job with these clocks, if that is a drop. */
void drops_count_job(struct state *s, struct queue *q, struct message_clocks clocks);

/* Appends a series. */
void drops_put(struct bytes *out, const struct drops *d);
/* Decodes the output of drops_put(). Sets r->bad if it is truncated or invalid. */
void drops_get(struct reader *r, struct drops *ret);

#endif
