/* Writes log lines to one file descriptor.
 *
 * Rotation is left to systemd or another reader of the descriptor. Only a relay
 * (log_relay.h) buffers lines. A line that cannot be written is lost.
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
#include "base/text/text.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define LINE_MAX_BYTES   4096
#define RAW_MAX_BYTES    (LINE_MAX_BYTES - 256) /* The caller's formatted fields. */
#define TAIL             ",\"truncated\":\"true\"}\n"
#define QUOTES           8
#define QUOTE_BYTES      512
#define ELLIPSIS         "..."
#define ELLIPSIS_BYTES   3
#define ESCAPE_MAX_BYTES 6

static struct {
    _Atomic int fd;
    _Atomic uint64_t node;
    _Atomic int level;
    _Atomic int format;
} settings = {STDERR_FILENO, 0, LOG_INFO, LOG_LOGFMT};

static _Thread_local struct log_relay *relay;

int
log_descriptor(void)
{
    return atomic_load(&settings.fd);
}

void
log_use_relay(struct log_relay *r)
{
    relay = r;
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
    if (relay != NULL)
        log_relay_write(relay, slice_of(text, l.size));
    else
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

static bool
must_escape(unsigned char c)
{
    return c < 0x20 || c == 0x7f || c == '"' || c == '\\';
}

/* Returns true if s is empty or has a character that a bare logfmt value cannot
 * contain. */
static bool
needs_quotes(struct slice s)
{
    bool needs = s.size == 0;
    for (size_t i = 0; i < s.size; i++)
        needs = needs || s.data[i] == ' ' || s.data[i] == '=' || s.data[i] >= 0x80 ||
                must_escape(s.data[i]);
    return needs;
}

/* Escapes the first character of s into out and returns the output size. Stores the
 * input size in ret_taken. Invalid UTF-8 becomes U+FFFD. */
static size_t
quote_character(struct slice s, char out[ESCAPE_MAX_BYTES + 1], size_t *ret_taken)
{
    unsigned char c = s.data[0];
    *ret_taken = 1;
    if (c == '"' || c == '\\')
        return (size_t)snprintf(out, ESCAPE_MAX_BYTES + 1, "\\%c", c);
    if (must_escape(c))
        return (size_t)snprintf(out, ESCAPE_MAX_BYTES + 1, "\\u%04x", c);
    if (c < 0x80) {
        out[0] = (char)c;
        return 1;
    }
    for (size_t size = 2; size <= 4 && size <= s.size; size++) {
        if (utf8_is_valid(slice_of(s.data, size))) {
            memcpy(out, s.data, size);
            *ret_taken = size;
            return size;
        }
    }
    return (size_t)snprintf(out, ESCAPE_MAX_BYTES + 1, "\\ufffd");
}

/* Quotes s into out. Text that does not fit is truncated at a character boundary. */
static void
quote(struct slice s, char out[QUOTE_BYTES])
{
    /* The 2 bytes leave space for the closing quote and the NUL. */
    const size_t capacity = QUOTE_BYTES - ELLIPSIS_BYTES - 2;
    size_t size = 0;
    out[size++] = '"';
    while (s.size > 0) {
        char chunk[ESCAPE_MAX_BYTES + 1];
        size_t taken;
        size_t chunk_size = quote_character(s, chunk, &taken);
        if (size + chunk_size > capacity) {
            memcpy(out + size, ELLIPSIS, ELLIPSIS_BYTES);
            size += ELLIPSIS_BYTES;
            break;
        }
        memcpy(out + size, chunk, chunk_size);
        size += chunk_size;
        s = slice_of(s.data + taken, s.size - taken);
    }
    out[size++] = '"';
    out[size] = '\0';
}

const char *
log_quote(const char *text)
{
    static _Thread_local char buffers[QUOTES][QUOTE_BYTES];
    static _Thread_local unsigned next_buffer;
    char *out = buffers[next_buffer++ % QUOTES];
    struct slice s = slice_of(text, strnlen(text, 2 * QUOTE_BYTES));
    if (s.size < QUOTE_BYTES && !needs_quotes(s)) {
        memcpy(out, text, s.size);
        out[s.size] = '\0';
    } else {
        quote(s, out);
    }
    return out;
}
