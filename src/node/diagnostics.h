/* Runs the health monitor (diagnostics/monitor.h). It checks the cluster only while this node is
 * the leader or knows no leader.
 *
 * The admin layer requests the health values of the other nodes, and this module stores
 * their replies. Core thread only. */
#ifndef HF_NODE_DIAGNOSTICS_H
#define HF_NODE_DIAGNOSTICS_H

#include "base/histogram.h"
#include "diagnostics/forecast.h"
#include "diagnostics/monitor.h"

/* The number of recent scans for which the leader's last log index is stored. A
 * follower's lag can therefore be measured up to five minutes. */
#define DIAGNOSTICS_SAMPLES 300

struct node;

struct diagnostics {
    struct monitor monitor;
    /* Identifies the period of leadership in which the monitor's data was collected. It
     * is the value of replica_lead_count(), or 0 if this node is not the leader. */
    uint64_t leadership;
    uint64_t due_ms; /* The time of the next scan. All times here are monotonic. */
    uint64_t count;  /* The number of scans since the monitor was cleared. */
    struct {
        uint64_t at_ms;
        uint64_t last_index;
        /* The last log index at each recent scan. This is a ring, indexed by the scan
         * counter `count`. */
    } log_ends[DIAGNOSTICS_SAMPLES];
    struct reported_health {
        uint64_t node;
        uint64_t at_ms;
        uint64_t health[HEALTH_COUNT];
        struct loss_sample loss;
        char copy_address[64]; /* Belongs to HEALTH_COPY_OF. */
    } reported[LIMIT_PEERS];
    /* The unreachable members. Every node keeps this list, in any role, so that the age of an outage
     * does not restart with a change of leader. */
    struct down_peer {
        uint64_t node;
        uint64_t down_ms; /* For how long it had been unreachable at down_at_ms. */
    } down[LIMIT_PEERS];
    uint32_t down_count;
    uint64_t down_at_ms;
    struct histogram syncs; /* The fsync histogram when sync_us was last computed. */
    uint64_t sync_us;
    struct forecast forecast; /* Every node measures its own disk, in any role. */
    struct {
        uint64_t total;  /* The failures since the node started. */
        uint64_t series; /* The value of HEALTH_FAILED_LOGINS. */
        uint64_t latest_ms;
    } failed_logins;
};

/* Initializes the diagnostics state with an empty monitor. */
void diagnostics_init(struct diagnostics *r);

/* Frees the monitor's data and the depth history. */
void diagnostics_fini(struct diagnostics *r);
/* Starts a scan if one is due, or continues it. Call it in every event loop iteration. Returns true
 * if the caller should now request the health values of the monitored nodes. */
bool node_diagnostics_tick(struct node *n, uint64_t now_ms);
/* Returns true if a scan is unfinished, so the next iteration should follow at once. */
bool diagnostics_is_scanning(const struct diagnostics *r);
/* Returns the monitor for a command that runs on this node. Refreshes the cluster
 * sample, and begins the first scan of the queues if necessary. */
const struct monitor *diagnostics_monitor(struct node *n);
/* Returns this node's best estimate of cluster time. */
uint64_t diagnostics_time_ms(const struct node *n);

/* Appends this node's health values to out as a JSON object. */
void diagnostics_write_health(struct node *n, struct bytes *out);

/* Stores the health values of a peer from a JSON object that diagnostics_write_health()
 * produced. */
void diagnostics_read_health(struct node *n, uint64_t peer, struct slice json);

#endif
