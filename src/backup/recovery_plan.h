/* Describes what `cluster recover` keeps and loses, in the same way for a stopped node and for a
 * running standby. */
#ifndef HF_BACKUP_RECOVERY_PLAN_H
#define HF_BACKUP_RECOVERY_PLAN_H

#include "backup/data_files.h"
#include "base/json/json.h"
#include "queue/history_events.h"

struct recovery_plan {
    struct recovery_point point;
    struct missing_files missing;
};

/* Sets plan->missing from the state s, and appends the text of the question to `out`, without a
 * final newline. plan->point must be set. s is NULL if the files are known to be complete.
 * `subject` is "standby" or "node". */
void recovery_plan_describe(struct recovery_plan *plan,
                            const struct data_files *files,
                            const struct state *s,
                            const char *subject,
                            struct bytes *out);

/* Writes the members of the JSON reply that come from the plan. */
void recovery_plan_put_json(const struct recovery_plan *plan, struct json_writer *w);

#endif
