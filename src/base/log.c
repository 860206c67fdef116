/* Writes log lines to one file descriptor.
 *
 * A running node passes its lines to the relay (log_relay.h). Other programs write them
 * directly, and lose a line that cannot be written.
 *
 * The log settings are process-wide. They are atomics, because every thread logs and
 * SIGHUP can change the log level.
 *
 * Invariant: regardless of the caller's input, a line is well formed, has at most
 * LINE_MAX_BYTES including its newline, and contains no other control character. */
#include "base/log.h"

#include "base/bytes.h"
#include "base/log_limit.h"
#include "base/log_relay.h"
#include "base/now.h"

#include <limits.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define LINE_MAX_BYTES PIPE_BUF
#define RAW_MAX_BYTES  (LINE_MAX_BYTES - 256) /* The caller's formatted fields. */
#define TAIL           ",\"truncated\":\"true\"}\n"

static struct {
    _Atomic int fd;
    _Atomic uint64_t node;
    _Atomic int level;
    _Atomic int format;
} settings = {STDERR_FILENO, 0, LOG_INFO, LOG_LOGFMT};

int
log_descriptor(void)
{
    return atomic_load(&settings.fd);
}

void
log_init(int fd, uint64_t node, enum log_level level)
{
    atomic_store(&settings.fd, fd);
    atomic_store(&settings.node, node);
    log_set_level(level);
}

void
log_set_level(enum log_level level)
{
    atomic_store_explicit(&settings.level, (int)level, memory_order_relaxed);
}

void
log_set_format(enum log_format format)
{
    atomic_store_explicit(&settings.format, (int)format, memory_order_relaxed);
}

bool
log_enabled(enum log_level level)
{
    return (int)level <= atomic_load_explicit(&settings.level, memory_order_relaxed);
}

const char *
log_level_name(enum log_level level)
{
    static const char *const names[] = {
        [LOG_ERROR] = "error", [LOG_WARN] = "warn", [LOG_INFO] = "info", [LOG_DEBUG] = "debug"};
    return (unsigned)level <= LOG_DEBUG ? names[level] : "unknown";
}

enum status
log_level_parse(const char *text, enum log_level *ret_level)
{
    for (int i = LOG_ERROR; i <= LOG_DEBUG; i++) {
        if (strcmp(text, log_level_name((enum log_level)i)) == 0) {
            *ret_level = (enum log_level)i;
            return ST_OK;
        }
    }
    return ST_INVALID;
}

const char *
log_format_name(enum log_format format)
{
    return format == LOG_JSON ? "json" : "logfmt";
}

enum status
log_format_parse(const char *text, enum log_format *ret_format)
{
    for (int i = LOG_LOGFMT; i <= LOG_JSON; i++) {
        if (strcmp(text, log_format_name((enum log_format)i)) == 0) {
            *ret_format = (enum log_format)i;
            return ST_OK;
        }
    }
    return ST_INVALID;
}

static struct {
    pthread_mutex_t lock;
    struct log_limit of;
} limit = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* Appends formatted text without escaping. The text must be short and well formed. */
static void PRINTF_LIKE(2, 3) append(struct log_line *l, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int length = vsnprintf(l->text + l->size, l->capacity - l->size, format, args);
    va_end(args);
    if (length > 0 && (size_t)length < l->capacity - l->size)
        l->size += (size_t)length;
}

static void
append_header(struct log_line *l, enum log_level level, const char *event)
{
    struct timespec now = {0};
    struct tm utc = {0};
    bool is_json = l->format == LOG_JSON;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    (void)gmtime_r(&now.tv_sec, &utc);
    append(l, is_json ? "{\"ts\":\"" : "ts=");
    append(l, "%04d-%02d-%02dT%02d:%02d:%02d.%03ldZ", utc.tm_year + 1900, utc.tm_mon + 1,
           utc.tm_mday, utc.tm_hour, utc.tm_min, utc.tm_sec, now.tv_nsec / 1000000);
    append(l, is_json ? "\",\"level\":\"%s\"" : " level=%s", log_level_name(level));
    uint64_t node = atomic_load(&settings.node);
    if (node != 0)
        append(l, is_json ? ",\"node\":%llu" : " node=%llu", (unsigned long long)node);
    append(l, is_json ? ",\"event\":\"%s\"" : " event=%s", event);
}

/* Writes one log line. `raw` is the event's fields as vsnprintf() formatted them, and
 * `length` is the result of that call. `suppressed` is the number of lines that the
 * rate limit dropped, and is logged only if it is not 0. */
static void
write_line(enum log_level level,
           const char *event,
           const char raw[RAW_MAX_BYTES],
           int length,
           uint64_t suppressed)
{
    char text[LINE_MAX_BYTES];
    struct log_line l = {
        .text = text,
        .capacity = sizeof(text) - (sizeof(TAIL) - 1),
        .format = (enum log_format)atomic_load_explicit(&settings.format, memory_order_relaxed),
    };
    size_t size = length < 0 ? 0 : (size_t)length;
    bool is_truncated = size >= RAW_MAX_BYTES;
    append_header(&l, level, event);
    if (suppressed > 0)
        append(&l, l.format == LOG_JSON ? ",\"suppressed\":%llu" : " suppressed=%llu",
               (unsigned long long)suppressed);
    log_fields_put(&l, slice_of(raw, is_truncated ? RAW_MAX_BYTES - 1 : size), is_truncated);
    l.capacity = sizeof(text);
    if (l.is_truncated)
        log_field_put(&l, "truncated", "true");
    append(&l, l.format == LOG_JSON ? "}" : "");
    text[l.size++] = '\n';
    if (!log_relay_write(slice_of(text, l.size)))
        (void)!write(log_descriptor(), text, l.size);
}

void
log_event(enum log_level level, const char *event, const char *format, ...)
{
    if (!log_enabled(level))
        return;
    char raw[RAW_MAX_BYTES];
    va_list args;
    va_start(args, format);
    int length = vsnprintf(raw, sizeof(raw), format, args);
    va_end(args);
    write_line(level, event, raw, length, 0);
}

void
log_limited(enum log_level level, const char *event, const char *format, ...)
{
    if (!log_enabled(level))
        return;
    char raw[RAW_MAX_BYTES];
    va_list args;
    va_start(args, format);
    int length = vsnprintf(raw, sizeof(raw), format, args);
    va_end(args);
    uint64_t suppressed = 0;
    pthread_mutex_lock(&limit.lock);
    bool is_written = log_limit_allow(&limit.of, now_monotonic_ms(), event, raw, &suppressed);
    pthread_mutex_unlock(&limit.lock);
    if (is_written)
        write_line(level, event, raw, length, suppressed);
}
