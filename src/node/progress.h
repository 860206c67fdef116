/* Reports startup progress to the log and the service manager, at most once per second.
 * The stages run in this order:
 *
 *   Stage     Unit      Work
 *   log       segments  reads and verifies the log
 *   snapshot  bytes     loads the snapshot into the state
 *   replay    entries   applies later entries, when the node already has a leader */
#ifndef HF_NODE_PROGRESS_H
#define HF_NODE_PROGRESS_H

#include "node/sd_notify.h"

#include <stdbool.h>

struct progress {
    const char *stage; /* NULL if no stage is in progress. */
    uint64_t begin_ms;
    uint64_t reported_ms;
};

/* Reports that done of total units are complete. now_ms is monotonic. stage must be a
 * static string and is compared by address. The first call for a stage only starts its
 * timer. */
void progress_update(struct progress *p,
                     struct notify *notify,
                     const char *stage,
                     uint64_t done,
                     uint64_t total,
                     uint64_t now_ms);
/* Ends the current stage, if there is one, and logs its duration. */
void progress_end(struct progress *p, uint64_t total, uint64_t now_ms);

#endif
