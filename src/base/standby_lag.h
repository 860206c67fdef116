/* Describes the newest complete copy of a standby. replica/standby_lag.h computes it. */
#ifndef HF_BASE_STANDBY_LAG_H
#define HF_BASE_STANDBY_LAG_H

#include <stdint.h>

struct standby_lag {
    bool is_reachable; /* If false, the copy is described as the standby last reported it. */
    bool is_complete;  /* True if the standby's current state is complete. */
    uint64_t index;    /* The last entry of that state, or 0 if it is not complete. */
    /* The cluster time of the newest complete copy, which may be a kept one. It is 0 if none is known. */
    uint64_t as_of_ms;
    bool has_lost_copy; /* True if the standby has had a complete copy, and now has none. */
    uint64_t lag_ms;    /* A standby that has never been complete lags since it was added. */
};

#endif
