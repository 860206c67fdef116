/* Hides the expected output on stderr of tests that trigger an assertion, a log line or
 * an error message on purpose. */
#ifndef HF_TESTS_UNIT_QUIET_H
#define HF_TESTS_UNIT_QUIET_H

#include <stdio.h>
#include <stdlib.h>

/* Redirects stderr to /dev/null unless TEST_LOG is set. The check library writes its
 * own results to stdout. */
static inline void
quiet(void)
{
    if (getenv("TEST_LOG") == NULL && freopen("/dev/null", "w", stderr) == NULL)
        abort();
}

#endif
