/* Log limit: which of the lines that others cause are written.
 *
 * Who can reach a port can make us refuse a thousand times a second; the log must stay
 * readable and the disk free. Of each event the same line is written at most once in
 * ten seconds, and so are at most LOG_LIMIT_LINES distinct ones. What is left out is
 * counted, and told by the event's next line. Pure; for log_limited() (base/log.h). */
#ifndef HF_BASE_LOG_LIMIT_H
#define HF_BASE_LOG_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

#define LOG_LIMIT_EVENTS   32 /* more than call log_limited() */
#define LOG_LIMIT_LINES    16
#define LOG_LIMIT_QUIET_MS 10000

/* All zero at the start. */
struct log_limit {
    struct log_limit_event {
        uint64_t event; /* a hash; 0: free */
        uint64_t suppressed;
        struct {
            uint64_t line; /* a hash */
            uint64_t until_ms;
        } lines[LOG_LIMIT_LINES];
    } events[LOG_LIMIT_EVENTS];
};

/* True: write it; *ret_suppressed lines of the event were not since the last one that
 * was. now_ms: monotonic. */
bool log_limit_allow(struct log_limit *l,
                     uint64_t now_ms,
                     const char *event,
                     const char *fields,
                     uint64_t *ret_suppressed);

#endif
