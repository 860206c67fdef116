/* Compares two runs of a script. The first is played as written. The second is plain: it has no
 * limits, no leader changes and no migrations. README.md describes what must agree. */
#ifndef HF_TESTS_MODEL_COMPARE_H
#define HF_TESTS_MODEL_COMPARE_H

#include "tests/model/observation.h"

/* Each line begins a slot of time. The durations of a script are multiples of SPACING_SECS, so that
 * the deadlines from different lines are at least 4 seconds apart. For SPACED_SLOTS slots, they also
 * stay clear of the end of a slot. */
#define SLOT_SECS    280
#define SPACING_SECS (SLOT_SECS + 4)
#define SPACED_SLOTS 54

/* Creates the record of the first run, in memory that this process shares with its children. Without
 * this call, the other functions do nothing. */
void compare_start(void);

/* Makes this process the plain run. The first run must have ended. */
void compare_begin_plain_run(void);

/* Returns true if the script is compared, or if this is its plain run. */
bool compare_is_on(void);
bool compare_is_plain(void);

/* Returns true if the runs may differ from now on, so that further lines are not compared. */
bool compare_has_ended(void);

/* Ends the comparison before the current slot, because a difference may show at any later time. */
void compare_end_if(bool condition, const char *reason);

/* Returns true if the plain run omits the line. */
bool compare_omits(const struct line *l);

/* These record an observation that the model is about to judge, and the result of a line. */
void compare_observe(const struct observation *o);
void compare_result(const struct line *l, const struct result *r);

/* Records the stored messages at the end of a line's slot. The plain run fails if the slot differs
 * from that of the first run. */
void compare_end_slot(const struct line *l);

#endif
