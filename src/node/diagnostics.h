/* Rounds: a node keeps its survey (diagnostics/monitor.h) up to date while it leads or knows no
 * leader. What only another node knows of itself is asked of it by control, and noted
 * here. Core thread. */
#ifndef HF_NODE_DIAGNOSTICS_H
#define HF_NODE_DIAGNOSTICS_H

#include "base/histogram.h"
#include "diagnostics/monitor.h"

#define DIAGNOSTICS_SAMPLES 300 /* so a lag is measured up to five minutes */

struct node;

struct diagnostics {
    struct monitor monitor;
    uint64_t leadership; /* that the survey is of: replica_lead_count(); 0: of none */
    uint64_t due_ms;     /* monotonic, as the other times */
    uint64_t count;      /* since the survey began */
    struct {
        uint64_t at_ms;
        uint64_t last_index;
    } log_ends[DIAGNOSTICS_SAMPLES]; /* a ring, by count */
    struct reported_health {
        uint64_t node;
        uint64_t at_ms;
        uint64_t health[HEALTH_COUNT];
    } reported[LIMIT_PEERS];
    struct histogram syncs; /* as they were when sync_us was computed */
    uint64_t sync_us;
};

void diagnostics_init(struct diagnostics *r);
void diagnostics_fini(struct diagnostics *r);
/* Once a turn. True: it is time to ask the nodes of the survey for their health. */
bool node_diagnostics_tick(struct node *n, uint64_t now_ms);
/* For a command that is answered here: at most a round old, and of the present role. */
const struct monitor *diagnostics_monitor(struct node *n);
/* The cluster's time, as well as this node knows it. */
uint64_t diagnostics_time_ms(const struct node *n);

/* This node's health as a JSON object, and that of another one from such an object. */
void diagnostics_write_health(struct node *n, struct bytes *out);
void diagnostics_read_health(struct node *n, uint64_t peer, struct slice json);

#endif
