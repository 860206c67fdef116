/* The rate limiter of log_limited() (base/log.h).
 *
 * A remote client can trigger thousands of errors per second, which must not flood the
 * log or fill the disk. Within ten seconds, each event writes at most LOG_LIMIT_LINES
 * distinct lines and no line twice. Suppressed lines are counted and reported with the
 * event's next line. The module is deterministic. */
#ifndef HF_BASE_LOG_LIMIT_H
#define HF_BASE_LOG_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

/* The number of event names that can be tracked. It exceeds the number of events that
 * use log_limited(). */
#define LOG_LIMIT_EVENTS   32
#define LOG_LIMIT_LINES    16
#define LOG_LIMIT_QUIET_MS 10000

/* The limiter's state. Initialize it to zero. */
struct log_limit {
    struct log_limit_event {
        uint64_t event; /* The hash of the event name, or 0 if unused. */
        uint64_t suppressed;
        struct {
            /* The hash of the fields of a recently written line, for recognizing a
             * repetition. */
            uint64_t line;
            uint64_t until_ms;
        } lines[LOG_LIMIT_LINES];
    } events[LOG_LIMIT_EVENTS];
};

/* Returns true if the line may be written. In that case, ret_suppressed receives the
 * number of lines suppressed since the event's previous line. now_ms is monotonic. */
bool log_limit_allow(struct log_limit *l,
                     uint64_t now_ms,
                     const char *event,
                     const char *fields,
                     uint64_t *ret_suppressed);

#endif
