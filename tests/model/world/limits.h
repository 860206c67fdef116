/* Turns the constants that hide code from small scripts into variables, which the `node` line sets.
 * files.mk includes this header first when it compiles the sources that use them. */
#ifndef HF_TESTS_MODEL_LIMITS_H
#define HF_TESTS_MODEL_LIMITS_H

#include "base/limits.h"
#include "broker/backlog/scan_window.h"
#include "broker/core/memory.h"
#include "broker/topic/archive.h"
#include "queue/task.h"
#include "queue/topic/topic.h"

/* The counts have 16 bits, so that they compare with signed and unsigned numbers as constants do.
 * world_start() has its own defaults, so a change of the server's constants changes no script. */
struct world_limits {
    uint16_t bulk, task_step, listed;
    uint32_t archive_segment, budget_min, prefetch_min, short_bytes, backlogs, stats, read;
};

extern struct world_limits world_limits;

#undef LIMIT_BULK_MESSAGES
#undef TASK_STEP_MESSAGES
#undef ARCHIVE_SEGMENT_BYTES
#undef ARCHIVE_READ_BYTES
#undef WINDOW_BYTES
#undef PREFETCH_MIN_BYTES

#define LIMIT_BULK_MESSAGES   (world_limits.bulk)
#define TASK_STEP_MESSAGES    (world_limits.task_step)
#define LISTED_MAX            (world_limits.listed)
#define ARCHIVE_SEGMENT_BYTES (world_limits.archive_segment)
#define BUDGET_MIN_BYTES      (world_limits.budget_min)
#define PREFETCH_MIN_BYTES    (world_limits.prefetch_min)
#define SHORT_BYTES           (world_limits.short_bytes)
#define BACKLOGS_BYTES        (world_limits.backlogs)
#define SEAL_BYTES            (world_limits.stats)
#define READ_UNIT_BYTES       (world_limits.read)
#define ARCHIVE_READ_BYTES    (world_limits.read / 4)
#define WINDOW_BYTES          (4 * (uint64_t)world_limits.read)

/* A small pool saves page faults in each forked process. */
#define CHUNK_MESSAGES 32

/* The ordinary build checks the assertions about the constants. */
#define _Static_assert(...)

#endif
