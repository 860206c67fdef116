/* Simulates the copy workers of all nodes (store/copy_worker.h), and a permanent standby at a distant site.
 *
 * That standby does not count as a member for the other checks, because the cluster must not depend on it. */
#ifndef HF_SIM_STANDBY_H
#define HF_SIM_STANDBY_H

#include "tests/sim/sim.h"

/* Decides whether the run has a standby, and adds it to the nodes. Call it before they are created. */
void sim_standby_plan(struct sim *s, const struct plan *plan);

/* Returns the copy worker of a starting node. */
struct copy_worker sim_copy_worker_open(struct sim_node *n);

/* Completes or discards the current step when the node's process ends. */
void sim_copy_worker_stop(struct sim_node *n);

/* Injects the standby's next fault. */
void sim_standby_event(struct sim *s);

/* Returns true if the link between the sites is down, and is between these nodes. */
bool sim_standby_is_cut(const struct sim *s, uint32_t from, uint32_t to);

/* Returns the time that a frame needs in addition if it travels between the sites. */
uint64_t sim_standby_delay_us(struct sim *s, uint32_t from, uint64_t to, size_t size_bytes);

/* Checks the standby's copies after one of its iterations. */
void sim_standby_check(struct sim *s, struct sim_node *n);

/* Checks that the standby has caught up at the end of a run. */
void sim_standby_finish(struct sim *s);

#endif
