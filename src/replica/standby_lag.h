/* Tracks how far the newest complete copy (replica/standby.h) of each standby is behind.
 *
 * A standby reports its copy to all peers. The leader notes the last time at which that copy lacked no
 * committed entry. The lag is the time since then, or since the copy's last entry if that is later.
 * While the standby is unreachable, the lag is at least the time since its last report.
 *
 * All nodes pass on their records once a second. A record therefore outlives a change of leader and the
 * restarts of all but one node. Only the records of unreachable standbys are stored (node/outages.h).
 *
 * The body of a STANDBY_FRAME is a list of records, in which all times are cluster time:
 *
 *   offset size
 *   0      8    the standby's id
 *   8      8    its last applied index if its state is complete, otherwise 0
 *   16     8    the time of its newest complete copy, or 0
 *   24     8    the time until which that copy, or else its last one, lacked nothing, or 0
 *   32     8    the time of its last report, or 0
 *   40     8    the time since which it is known to be a standby
 *
 * The transport must send the frame only to peers that support STANDBY_FRAME_VERSION. Core thread only. */
#ifndef HF_REPLICA_STANDBY_LAG_H
#define HF_REPLICA_STANDBY_LAG_H

#include "base/standby_lag.h"
#include "raft/rlog.h"

#define STANDBY_FRAME         74
#define STANDBY_FRAME_VERSION 3 /* A format version. */

struct replica;

/* Returns the lag of a standby, which may be this node. Returns zeros for any other id. The result is
 * exact only on the serving leader. */
struct standby_lag standby_lag_of(const struct replica *r, uint64_t id);

/* Appends the records of the other standbys that are unreachable, as the body of a STANDBY_FRAME. */
void standby_lag_put_outages(const struct replica *r, struct bytes *out);

/* Processes the body of a STANDBY_FRAME. `peer` is 0 for stored records. Returns ST_INVALID if it is
 * malformed. */
enum status standby_lag_receive(struct replica *r, uint64_t peer, struct slice body) MUST_USE;

/* --- Private to src/replica --- */

struct standby_record {
    uint64_t id;
    uint64_t index;
    uint64_t as_of_ms;
    uint64_t current_ms;
    uint64_t heard_ms;
    uint64_t since_ms;
    /* The remaining fields are not sent. */
    uint64_t fresh_until_ms; /* The monotonic time at which the standby counts as unreachable. */
    bool has_reported;       /* True if the standby has sent a record on its current link. */
    /* For a standby of an earlier release, an entry that it is to store, and the time of its commit. */
    uint64_t probe_index;
    uint64_t probe_ms;
};

struct standby_records {
    struct standby_record records[RLOG_MEMBERS_MAX];
    uint32_t count;
    uint64_t sent_ms;
};

/* Creates a record for each new standby, and deletes those of other nodes. */
void standby_lag_set_members(struct replica *r, const struct rlog_members *members);

/* Notes that the link to a peer has come up or gone down, and sends a new peer the records. */
void standby_lag_set_link(struct replica *r, uint64_t peer, bool is_up);

/* Updates the records, and sends them when that is due. Call it in each iteration. */
void standby_lag_tick(struct replica *r);

#endif
