/* Overrides the C library's __assert_fail(), which every failed assert() in the process
 * calls, including those in libraries.
 *
 * Other fatal messages of the C library, such as those about heap corruption or stack
 * smashing, cannot be intercepted. They go to stderr unchanged. In every case,
 * base/process/crash_log.h then logs the backtrace. */
#include "server/crash.h"

#include "base/assert_hook.h"
#include "base/log.h"
#include "base/process/crash_log.h"

#include <assert.h>
#include <event2/event.h>
#include <stdlib.h>

void
__assert_fail(const char *assertion, const char *file, unsigned int line, const char *function)
{
    crash_log_prepare_abort();
    assert_hook_call(assertion);
    log_event(LOG_ERROR, "node.assertion",
              "file=%s line=%u function=%s assertion=%s consequence=aborting", log_quote(file),
              line, log_quote(function), log_quote(assertion));
    abort();
}

static void
library_cb(int severity, const char *text)
{
    enum log_level level = severity == EVENT_LOG_ERR    ? LOG_ERROR
                           : severity == EVENT_LOG_WARN ? LOG_WARN
                           : severity == EVENT_LOG_MSG  ? LOG_INFO
                                                        : LOG_DEBUG;
    log_limited(level, "library.message", "library=libevent text=%s", log_quote(text));
}

static void
fatal_cb(int error)
{
    crash_log_prepare_abort();
    log_event(LOG_ERROR, "library.fatal", "library=libevent error=%d consequence=aborting", error);
    abort();
}

void
crash_init(void)
{
    event_set_log_callback(library_cb);
    event_set_fatal_callback(fatal_cb);
}
