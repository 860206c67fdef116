/* Implements "queue restore" and "topic restore". A holdfastd child process converts
 * the backup to an import stream (queue/import.h), which is one serialized queue or
 * topic. This file sends the stream to the leader in chunks.
 *
 * Each reply says how much of the stream has been replicated, and at which offset the
 * leader expects the next chunk. The bytes that are not yet replicated stay in memory,
 * so that they can be sent again. They amount to at most one message and one chunk. */
#include "ctl/commands/import.h"

#include "base/limits.h"
#include "base/now.h"
#include "base/text/calendar.h"
#include "base/text/plural.h"
#include "base/text/text.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/cli/progress.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/holdfastd.h"
#include "ctl/transport/socket.h"

#include <poll.h>
#include <string.h>
#include <time.h>

/* A chunk in base64 must fit in LIMIT_CONTROL_LINE_BYTES. */
#define CHUNK_BYTES        (512u << 10)
/* A frame of the stream starts with a u8 type and the u32 size of its contents. */
#define FRAME_HEADER_BYTES 5
#define RETRY_PAUSE_MS     200
#define SILENCE_MS         60000  /* The import stops after this time without a reply. */
#define STALL_MS           300000 /* The import stops after this time without progress. */
#define CONTINUE_HINT                                                                              \
    "Run the same command again to continue, or remove the incomplete import with: "               \
    "holdfastctl task cancel"

struct sender {
    const struct options *o;
    struct import_result *result;
    struct daemon_pipe exporter;
    struct bytes window; /* The part of the stream that may still have to be sent. */
    /* The offset of `window` in the stream, counted from the end of the header
     * frame. */
    uint64_t window_offset;
    struct bytes encoded; /* The current chunk in base64, with a terminating NUL. */
    struct progress progress;
    /* The next three fields come from the last reply. */
    uint64_t next_offset;
    uint64_t total;
    char waits_for[256]; /* The leader's reason for pausing the import, or empty. */
};

/* --- Requests --- */

/* Sends a request, and repeats it for up to SILENCE_MS while no leader replies. Returns CTL_DONE
 * if a leader has replied, even with an error. The caller must free *reply in any case. */
static enum ctl_exit
request(const struct sender *s, const char *const *argv, struct control_reply *reply)
{
    const struct options *o = s->o;
    bool has_begun = s->result->task[0] != '\0';
    uint64_t until_ms = now_monotonic_ms() + SILENCE_MS;
    struct options plain = control_plain_options(o);
    for (;;) { /* Bounded by until_ms. */
        ctl_silence(o, true);
        enum ctl_exit code = control_request(&plain, argv, reply);
        ctl_silence(o, false);
        if (code == CTL_DONE && reply->exit != CTL_NO_LEADER && reply->exit != CTL_TIMEOUT)
            return CTL_DONE;
        if (code != CTL_DONE && !has_begun)
            return ctl_fail(o, code, "%s", o->state->silenced);
        if (now_monotonic_ms() >= until_ms)
            return ctl_fail(o, code == CTL_DONE ? reply->exit : code, "%s%s%s",
                            code == CTL_DONE ? "there is no leader" : o->state->silenced,
                            has_begun ? ". " CONTINUE_HINT " " : "", s->result->task);
        control_reply_fini(reply);
        (void)poll(NULL, 0, RETRY_PAUSE_MS);
    }
}

static void
print_notes(struct sender *s, struct slice text)
{
    const uint8_t *end;
    while (text.size > 0 && (end = memchr(text.data, '\n', text.size)) != NULL) {
        ctl_progress_end(&s->progress);
        ctl_note(s->o, "%.*s", (int)(end - text.data), (const char *)text.data);
        text = slice_of(end + 1, (size_t)(slice_end(text) - end - 1));
    }
}

static enum ctl_exit
read_progress(struct sender *s, const struct control_reply *reply)
{
    struct import_result *result = s->result;
    s->waits_for[0] = '\0';
    bool is_valid = reply->fields.count > 0 &&
                    reply_copy_text(&reply->fields, "task", result->task, sizeof result->task) &&
                    reply_copy_text(&reply->fields, "queue", result->name, sizeof result->name) &&
                    reply_copy_text(&reply->fields, "waits_for", s->waits_for, sizeof s->waits_for);
    if (is_valid) {
        result->is_finished = reply_bool(&reply->fields, "finished");
        result->messages = reply_u64(&reply->fields, "messages");
        result->remaining = reply_u64(&reply->fields, "remaining_archived");
        result->size_bytes = reply_u64(&reply->fields, "offset");
        s->next_offset = reply_u64(&reply->fields, "next_offset");
        s->total = reply_u64(&reply->fields, "total");
        print_notes(s, slice_of(reply->text.data, reply->text.size));
    }
    return is_valid && s->next_offset >= result->size_bytes &&
                   s->next_offset - result->size_bytes <= LIMIT_ENTRY_BYTES
               ? CTL_DONE
               : ctl_fail(s->o, CTL_FAILED, "cannot parse the node's reply");
}

/* Runs an import command and stores the progress that it reports. Prints any error, except that
 * it returns CTL_EXISTS silently. */
static enum ctl_exit
call(struct sender *s, const char *const *argv)
{
    struct control_reply reply = {.exit = CTL_FAILED};
    enum ctl_exit code = request(s, argv, &reply);
    if (code == CTL_DONE && reply.exit != CTL_DONE) {
        ctl_progress_end(&s->progress);
        code = reply.exit == CTL_EXISTS ? CTL_EXISTS : control_print(s->o, &reply);
    } else if (code == CTL_DONE) {
        code = read_progress(s, &reply);
    }
    control_reply_fini(&reply);
    return code;
}

/* --- The stream --- */

static void
drop(struct bytes *b, size_t size)
{
    if (size > 0)
        memmove(b->data, b->data + size, b->size - size);
    b->size -= size;
}

/* Encodes `size` bytes of s->window, starting at index `at`, as base64. The result is
 * valid until the next call. */
static const char *
encode(struct sender *s, size_t at, size_t size)
{
    bytes_clear(&s->encoded);
    base64_encode(slice_of(s->window.data + at, size),
                  bytes_extend(&s->encoded, base64_encoded_size(size)));
    bytes_put_u8(&s->encoded, 0);
    return (const char *)s->encoded.data;
}

static enum ctl_exit
fail_stream(const struct sender *s)
{
    return ctl_fail(s->o, CTL_FAILED,
                    "the backup does not match the progress of the import: delete the "
                    "incomplete queue or topic, and start again");
}

static enum ctl_exit
send_header(struct sender *s, const char *move)
{
    enum ctl_exit code = daemon_read(s->o, &s->exporter, &s->window, CHUNK_BYTES);
    if (code != CTL_DONE)
        return code;
    if (s->window.size < FRAME_HEADER_BYTES ||
        get_u32(s->window.data + 1) > s->window.size - FRAME_HEADER_BYTES)
        return fail_stream(s);
    size_t size = FRAME_HEADER_BYTES + get_u32(s->window.data + 1);
    code = call(s, WORDS("import", "begin", encode(s, 0, size), move));
    drop(&s->window, size);
    return code;
}

/* Removes from s->window the bytes that the cluster has replicated. Then reads from the
 * holdfastd child process until s->window contains the next chunk or the stream
 * ends. */
static enum ctl_exit
advance_window(struct sender *s)
{
    uint64_t offset = s->result->size_bytes;
    enum ctl_exit code = CTL_DONE;
    while (code == CTL_DONE && s->window_offset < offset) {
        code = daemon_read(s->o, &s->exporter, &s->window, CHUNK_BYTES);
        size_t size = s->window.size < offset - s->window_offset
                          ? s->window.size
                          : (size_t)(offset - s->window_offset);
        if (size == 0)
            break;
        drop(&s->window, size);
        s->window_offset += size;
    }
    size_t sent = (size_t)(s->next_offset - offset);
    if (code == CTL_DONE)
        code = daemon_read(s->o, &s->exporter, &s->window, sent + CHUNK_BYTES);
    if (code != CTL_DONE)
        return code;
    bool ends_in_frame = sent > 0 && s->window.size <= sent;
    return s->window_offset != offset || ends_in_frame ? fail_stream(s) : CTL_DONE;
}

static enum ctl_exit
send_chunk(struct sender *s)
{
    char offset[24];
    size_t at = (size_t)(s->next_offset - s->window_offset);
    size_t size = s->window.size - at < CHUNK_BYTES ? s->window.size - at : CHUNK_BYTES;
    (void)snprintf(offset, sizeof offset, "%llu", (unsigned long long)s->next_offset);
    return call(s, WORDS("import", "write", s->result->task, offset, encode(s, at, size)));
}

static enum ctl_exit
send_frames(struct sender *s)
{
    uint64_t progress_ms = now_monotonic_ms();
    bool has_noted_wait = false;
    enum ctl_exit code;
    while ((code = advance_window(s)) == CTL_DONE && s->window.size > 0 &&
           (code = send_chunk(s)) == CTL_DONE) {
        ctl_progress_update(&s->progress, s->result->messages, s->total);
        if (s->result->size_bytes > s->window_offset) {
            progress_ms = now_monotonic_ms();
            ctl_advanced(s->o);
            continue;
        }
        uint64_t stalled_ms = now_monotonic_ms() - progress_ms;
        if (stalled_ms >= STALL_MS)
            return ctl_fail(s->o, CTL_REFUSED,
                            "the import has made no progress for five minutes. %s " CONTINUE_HINT
                            " %s",
                            s->waits_for, s->result->task);
        if (s->waits_for[0] == '\0')
            continue;
        if (stalled_ms >= 1000 && !has_noted_wait) {
            ctl_progress_end(&s->progress);
            ctl_note(s->o, "the import is waiting: %s", s->waits_for);
            has_noted_wait = true;
        }
        (void)poll(NULL, 0, RETRY_PAUSE_MS);
    }
    return code;
}

enum ctl_exit
import_send(const struct options *o,
            const char *file,
            const char *name,
            const char *new_name,
            const char *move,
            struct import_result *ret_result)
{
    char since[24];
    uint64_t since_ms = 0;
    if (o->since != NULL &&
        calendar_parse(o->since, 1000 * (uint64_t)time(NULL), &since_ms) != ST_OK)
        return ctl_fail(o, CTL_USAGE, "--since takes a time like 2026-11-09T10:00:05.120Z");
    (void)snprintf(since, sizeof since, "%llu", (unsigned long long)since_ms);
    const char *arguments[] = {"holdfastd", "--backup-export",
                               file,        "--queue",
                               name,        "--since",
                               since,       new_name != NULL ? "--as" : NULL,
                               new_name,    NULL};
    struct sender s = {.o = o, .result = ret_result};
    *ret_result = (struct import_result){.is_finished = false};
    enum ctl_exit code = ctl_check_file(o, file);
    if (code == CTL_DONE)
        code = daemon_open(o, arguments, &s.exporter);
    if (code != CTL_DONE)
        return code;
    ctl_progress_begin(&s.progress, "import", PROGRESS_COUNT);
    code = send_header(&s, move);
    if (code == CTL_DONE && !ret_result->is_finished && ret_result->size_bytes > 0)
        ctl_note(o, "continuing the import after %llu of %llu message%s",
                 (unsigned long long)ret_result->messages, (unsigned long long)s.total,
                 plural(s.total));
    if (code == CTL_DONE && !ret_result->is_finished)
        code = send_frames(&s);
    ctl_progress_end(&s.progress);
    daemon_close(&s.exporter);
    bytes_fini(&s.window);
    bytes_fini(&s.encoded);
    return code;
}

enum ctl_exit
import_read_headers(const struct options *o, const char *file, struct bytes *headers)
{
    return daemon_run(o, WORDS("holdfastd", "--backup-export", file), headers);
}

/* Returns the header frame of the queue `name`, or an empty slice if `rest` has none. */
static struct slice
find_header(struct slice rest, const char *name)
{
    const uint8_t *nul;
    while (rest.size > 0 && (nul = memchr(rest.data, 0, rest.size)) != NULL) {
        const uint8_t *frame = nul + 1;
        size_t left = (size_t)(slice_end(rest) - frame);
        if (left < FRAME_HEADER_BYTES || get_u32(frame + 1) > left - FRAME_HEADER_BYTES)
            break;
        size_t size = FRAME_HEADER_BYTES + get_u32(frame + 1);
        if (strcmp((const char *)rest.data, name) == 0)
            return slice_of(frame, size);
        rest = slice_of(frame + size, left - size);
    }
    return slice_of(NULL, 0);
}

enum ctl_exit
import_create(const struct options *o,
              const struct bytes *headers,
              const char *name,
              const char *move)
{
    struct import_result result = {.is_finished = false};
    struct sender s = {.o = o, .result = &result};
    struct slice header = find_header(slice_of(headers->data, headers->size), name);
    if (header.size == 0)
        return ctl_fail(o, CTL_NOT_FOUND, "the backup has no queue '%s'", name);
    bytes_put_slice(&s.window, header);
    enum ctl_exit code = call(&s, WORDS("import", "begin", encode(&s, 0, header.size), move));
    bytes_fini(&s.window);
    bytes_fini(&s.encoded);
    return code;
}

enum ctl_exit
import_finish(const struct options *o, struct import_result *result)
{
    struct sender s = {.o = o, .result = result};
    char size[24];
    (void)snprintf(size, sizeof size, "%llu", (unsigned long long)result->size_bytes);
    return call(&s, WORDS("import", "finish", result->task, size));
}

/* --- queue restore and topic restore --- */

static void
print_result(const struct options *o, const struct import_result *result)
{
    bool is_topic = name_is_topic(slice_from_text(result->name));
    struct ctl_result r;
    ctl_result_init(&r);
    json_put_string(&r.w, "queue", name_plain_text(result->name));
    json_put_string(&r.w, "task", result->task);
    json_put_u64(&r.w, "messages", result->messages);
    bytes_printf(&r.text, "%s %s is restored with %llu %smessage%s", is_topic ? "topic" : "queue",
                 name_plain_text(result->name), (unsigned long long)result->messages,
                 is_topic ? "archived " : "", plural(result->messages));
    if (result->remaining > 0) {
        json_put_u64(&r.w, "remaining_archived", result->remaining);
        bytes_printf(&r.text,
                     "; remaining: %llu not yet read from a topic's archive, so keep the backup",
                     (unsigned long long)result->remaining);
    }
    (void)ctl_result_end(o, &r, CTL_DONE);
}

/* Tells the operator what a copy lacks (backup/export.c), and how to use it. */
static void
explain_copy(const struct options *o, const char *original, const char *copy)
{
    if (name_is_topic(slice_from_text(copy)))
        ctl_note(o,
                 "the copy has no subscriptions or alternate exchange, and its schedules are "
                 "paused. Connect it with 'subscription bind QUEUE --topic %s --from TIME' and "
                 "'schedule resume'",
                 name_plain_text(copy));
    else
        ctl_note(o,
                 "the copy does nothing by itself: it has no subscriptions, bindings, dead-letter "
                 "target, retention, message-ttl-ms, length limit or limited lifetime, and its "
                 "schedules are paused. Return its messages with 'msg move --queue %s --to %s', or "
                 "connect it with 'subscription bind %s --topic TOPIC', 'queue set' and "
                 "'schedule resume'",
                 copy, original, copy);
}

enum ctl_exit
ctl_restore_queue(const struct options *o, char **argv)
{
    char topic[STORED_NAME_BYTES + 1];
    const char *name = argv[0];
    struct import_result result;
    if (strcmp(o->state->command->noun, "topic") == 0) {
        (void)snprintf(topic, sizeof topic, TOPIC_NAME_PREFIX "%s", name_plain_text(name));
        name = topic;
    }
    enum ctl_exit code = import_send(o, argv[1], name, o->new_name, NULL, &result);
    if (code == CTL_EXISTS)
        return ctl_fail(o, code,
                        "'%s' already exists and was not created from this backup: delete "
                        "it first, or choose another name with --as",
                        name_plain_text(o->new_name != NULL ? o->new_name : name));
    if (code == CTL_DONE && result.is_finished)
        return ctl_fail(o, CTL_EXISTS,
                        "'%s' has already been restored from this backup: to restore it "
                        "again, delete it first or choose another name with --as",
                        name_plain_text(result.name));
    if (code == CTL_DONE)
        code = import_finish(o, &result);
    if (code == CTL_DONE)
        print_result(o, &result);
    if (code == CTL_DONE && strcmp(name, result.name) != 0)
        explain_copy(o, name, result.name);
    return code;
}
