/* Counts which settings, records, timers and API operations the scripts have exercised, in memory
 * that forked processes share. */
#ifndef HF_TESTS_MODEL_COVERAGE_H
#define HF_TESTS_MODEL_COVERAGE_H

/* Creates the counters. Call it before the first fork. Without it, nothing is counted. */
void coverage_init(void);

/* Prints each row that was neither exercised nor exempt, and each exemption that is not needed.
 * Returns their number. */
unsigned coverage_report(void);

#endif
