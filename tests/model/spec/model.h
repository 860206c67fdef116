/* The model is a test oracle. It judges what happens to each message by the manuals, which are the
 * specification, and tolerates whatever it cannot decide.
 *
 * The model does not predict which consumer is served or when background work runs. It follows the
 * lines of a script and the observations, and fails the run if one of these properties is violated:
 *
 *   Owed       A confirmed publish reaches each queue that the bindings have selected.
 *   Excused    A message leaves a queue or a consumer only by a documented rule.
 *   Faithful   Each delivery is of a stored message, is unchanged, and is in time and in order.
 *   Permitted  A key does only what its permissions allow.
 *   Honest     A command reports what it has done, and an accepted setting takes effect.
 *   Live       Work that is due is done, and a request is rejected only for a reason.
 *
 * Read state.h first, then definitions.c, publish.c, messages.c, delivery.c, commands.c and progress.c. The model
 * has no paging, log or budgets, and includes no header of the server. */
#ifndef HF_TESTS_MODEL_MODEL_H
#define HF_TESTS_MODEL_MODEL_H

#include "tests/model/observation.h"

/* Starts a line that was sent at now_ms. Its observations follow. Both arguments are borrowed until
 * model_end_line() returns. */
void model_begin_line(const struct line *l, const struct result *r, uint64_t now_ms);

/* Judges one observation and updates the model. */
void model_observe(const struct observation *o);

/* Checks that the line has had the effects that its result reports. */
void model_end_line(uint64_t now_ms);

/* Checks that everything that was due has happened. The server must have run without requests and
 * without a leap in time for GRACE_MS. */
void model_check_progress(void);

/* Checks that no queue holds or is owed a message. */
void model_check_empty(void);

/* The time within which the server must do work that is due. */
#define GRACE_MS 30000

#endif
