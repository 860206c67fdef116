/* Records the times in which the cluster had no leader (decision "history").
 *
 * A leader logs an entry at least every OUTAGE_MARK_MS, so the last entry before an EPOCH record
 * shows when the previous leader was lost. If that is long ago, the notification cluster.leader
 * states the time. The history reads the outages from those notifications. */
#ifndef HF_BROKER_OUTAGES_H
#define HF_BROKER_OUTAGES_H

#include <stdint.h>

#define OUTAGE_MARK_MS 20000
#define OUTAGE_MIN_MS  60000
/* The member of the details of cluster.leader that has the start of the outage. */
#define OUTAGE_DETAIL  "outage_from_ms"

/* The leader of an earlier format version may be of a release that does not mark the time. */
#define OUTAGE_MARKS_SINCE 2

struct broker;

struct outage {
    uint64_t from_ms;
    uint64_t to_ms;
};

/* Logs an empty entry if the broker leads and has logged nothing for OUTAGE_MARK_MS. Leadership must
 * not be in transfer. */
void broker_mark_time(struct broker *b);

/* Returns the start of the outage that this leadership has ended, or 0 if that was shorter than
 * OUTAGE_MIN_MS. This node has known no leader for leaderless_ms. */
uint64_t outage_start_ms(const struct broker *b, uint64_t leaderless_ms);

/* Stores the outages that have ended after since_ms, oldest first, and returns their number. If there
 * are more than `max`, which is at least 1, stores the newest. Leader only. */
uint32_t
outages_read(const struct broker *b, uint64_t since_ms, uint32_t max, struct outage *ret_outages);

#endif
