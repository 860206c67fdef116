/* Decides where the bin of a purge begins and ends, so that its restore returns that purge and nothing
 * else. The purges of clients within one minute still share a bin, because nobody is offered their undo
 * and a client may purge very often.
 *
 * The functions do nothing before the format version BIN_NOTES_SINCE. Leader only, and core thread
 * only. */
#ifndef HF_BROKER_TRASH_PURGE_BINS_H
#define HF_BROKER_TRASH_PURGE_BINS_H

#include "queue/state.h"

struct broker;
struct subscription;

/* Closes the bins that now receive the purged messages of q and of its dead-letter queue. Call it before
 * and after an operator's purge. */
void purge_bins_close(struct broker *b, const struct queue *q);

/* Closes the bin of q if it has a lag, which a restore must return before any later message. */
void purge_bins_close_after_lag(struct broker *b, const struct queue *q);

/* Remembers the first `count` messages of a subscription's lag, which are about to be skipped. */
void purge_bins_keep_lag(struct broker *b, const struct subscription *sub, uint64_t count);

#endif
