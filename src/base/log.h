/* Structured logging with one line per event, in logfmt or JSON.
 *
 *   ts=2026-11-30T12:00:00.123Z level=info node=1 event=leader.elected term=7
 *   {"ts":"2026-11-30T12:00:00.123Z","level":"info","node":1,"event":"leader.elected",
 *    "term":7}                                                   (all in one line)
 *
 * Event names are stable and are listed in man/holdfastd.8. Deterministic code (queue,
 * broker, protocol and the Raft logic) does not log. Never log message bodies,
 * passwords, message ids or session ids.
 *
 * Values with spaces, quotes or control characters are quoted and escaped, so every
 * line can be parsed. Any thread may log, and lines are never interleaved. */
#ifndef HF_BASE_LOG_H
#define HF_BASE_LOG_H

#include "base/log_fields.h"

/* Allow an empty printf format, which is how an event without fields is logged. */
#pragma GCC diagnostic ignored "-Wformat-zero-length"

enum log_level {
    LOG_ERROR,
    LOG_WARN,
    LOG_INFO,
    LOG_DEBUG,
};

/* Sets the log's file descriptor, node id and log level. fd is borrowed and must stay
 * open. If node is 0, the node field is omitted. */
void log_init(int fd, uint64_t node, enum log_level level);

/* Returns the descriptor that log_init() has set. */
int log_descriptor(void);

/* Sets the most verbose log level that is written. */
void log_set_level(enum log_level level);

/* Sets the output format. The default is logfmt. */
void log_set_format(enum log_format format);

/* Returns true if events of this log level are written. */
bool log_enabled(enum log_level level);
/* Parses "error", "warn", "info" or "debug". Returns ST_INVALID for any other text. */
enum status log_level_parse(const char *text, enum log_level *ret_level) MUST_USE;

/* Returns the name of a log level as a static string. */
const char *log_level_name(enum log_level level);
/* Parses "logfmt" or "json". Returns ST_INVALID for any other text. */
enum status log_format_parse(const char *text, enum log_format *ret_format) MUST_USE;

/* Returns the name of a format as a static string. */
const char *log_format_name(enum log_format format);

/* Logs an event, whose name has the form "noun.verb". The printf-style `format` must
 * produce fields of the form "key=value key=value", and may be "". Pass arbitrary text
 * through log_quote(). A line that is too long is truncated between fields and gets the
 * field truncated=true. */
void log_event(enum log_level level, const char *event, const char *format, ...) PRINTF_LIKE(3, 4);
/* Logs like log_event(), but with a rate limit (base/log_limit.h). Use it for events
 * that a client or peer can trigger at will. The next line of the event reports the
 * dropped lines as suppressed=N. Briefly takes a lock. */
void log_limited(enum log_level level, const char *event, const char *format, ...)
    PRINTF_LIKE(3, 4);
/* Returns text as a logfmt value, quoted if necessary. The result is in one of eight
 * per-thread buffers of 512 bytes and is valid until the eighth following call. Longer
 * text is truncated and ends with "...". */
const char *log_quote(const char *text);

#endif
