/* Parses the fields that a caller of log_event() formatted, such as `key=value key="a
 * \"value\""`, and writes them as logfmt or JSON.
 *
 * The output is well formed for any input. A truncated value gets a closing quote, a
 * control character is escaped or ends the value, and invalid UTF-8 is replaced. A
 * field that does not fit is omitted entirely. The module is deterministic. */
#ifndef HF_BASE_LOG_FIELDS_H
#define HF_BASE_LOG_FIELDS_H

#include "base/bytes.h"

enum log_format {
    LOG_LOGFMT,
    LOG_JSON,
};

/* A log line that is being built in the caller's buffer. It is not NUL-terminated. */
struct log_line {
    char *text;
    size_t size;
    size_t capacity; /* The size of the buffer. */
    enum log_format format;
    bool is_truncated; /* True if any input was omitted. */
};

/* Appends all fields in the text `raw` to a log line, each preceded by a space
 * (logfmt) or a comma (JSON). The reserved keys ts, level, node and event get the
 * suffix "_". Set is_truncated if `raw` was cut off, so that its last value is
 * marked with "...". */
void log_fields_put(struct log_line *l, struct slice raw, bool is_truncated);
/* Appends one field and escapes its value. */
void log_field_put(struct log_line *l, const char *key, const char *text);

#endif
