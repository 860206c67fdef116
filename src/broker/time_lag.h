/* Stores the lag of cluster time (replica/clock.h), and tells when removing it is harmless.
 * The broker must be leading, and leadership must not be in transfer. Core thread only. */
#ifndef HF_BROKER_TIME_LAG_H
#define HF_BROKER_TIME_LAG_H

#include <stdbool.h>
#include <stdint.h>

struct broker;

/* Replicates a new value of state.time_lag_ms. */
void broker_set_time_lag(struct broker *b, uint64_t lag_ms);

/* Returns true if the cluster holds nothing that a forward step of cluster time could end early. */
bool broker_may_step_time(struct broker *b);

#endif
