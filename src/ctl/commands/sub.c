/* Implements sub, which prints and acknowledges messages until it is interrupted,
 * reaches --count or cannot write its output.
 *
 * A pipe or socket gets one message at a time, and the message is settled only when the reader has
 * taken it. A reader that stops therefore costs no message that it has not read. */
#include "base/text/plural.h"
#include "base/text/printable.h"
#include "base/text/text.h"
#include "ctl/cli/interrupt.h"
#include "ctl/cli/reader.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/library.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

struct sub {
    struct library library;
    bool has_reader; /* True if standard output is a pipe or socket. */
    struct reader_watch reader;
    bool is_terminal;
    struct bytes line;
    uint64_t printed;
    uint64_t revoked;          /* The printed messages that the server had taken back meanwhile. */
    enum reader_result output; /* The result of printing the latest message. */
    int output_errno;
};

static bool
settles(const struct options *o)
{
    return !o->has_no_ack && !o->is_copy;
}

/* Replaces s->line with the output for a message. */
static void
format_message(struct sub *s, const struct holdfast_message *m)
{
    const struct options *o = s->library.o;
    const struct slice body = o->is_json ? slice_from_text(m->frame) : slice_of(m->body, m->size);
    bytes_clear(&s->line);
    if (!o->is_json && m->is_binary && !o->is_binary && m->size > 0)
        base64_put(&s->line, body);
    else if (o->is_json || s->is_terminal)
        printable_put(&s->line, body);
    else
        bytes_put_slice(&s->line, body);
    bytes_put_u8(&s->line, '\n');
}

/* Prints s->line. With --count, a program may wait for the exit before it reads, so --timeout limits the
 * wait for the reader. */
static enum reader_result
print_line(struct sub *s)
{
    const struct options *o = s->library.o;
    s->reader.is_at_end = s->printed + 1 == o->count;
    if (s->has_reader && settles(o))
        return reader_hand_over(&s->reader, slice_of(s->line.data, s->line.size),
                                o->count != 0 ? o->timeout_secs * 1000 : 0);
    (void)fwrite(s->line.data, 1, s->line.size, stdout);
    return fflush(stdout) == 0 && !ferror(stdout) ? READER_DONE : READER_FAILED;
}

/* Handles a delivery. Messages for which it returns HOLDFAST_KEEP are requeued when the
 * command ends. */
static enum holdfast_verdict
message_cb(struct holdfast_message *m, void *context)
{
    struct sub *s = context;
    const struct options *o = s->library.o;
    if (s->output != READER_DONE || interrupt_is_pending())
        return HOLDFAST_KEEP;
    format_message(s, m);
    s->output = print_line(s);
    if (s->output != READER_DONE) {
        s->output_errno = errno;
        holdfast_stop(s->library.client);
        return HOLDFAST_KEEP;
    }
    s->printed++;
    s->revoked += holdfast_cancelled(m) != HOLDFAST_NOT_CANCELLED;
    if (o->reject_reason != NULL)
        return holdfast_reject(m, o->reject_reason);
    return o->has_no_ack && !o->is_copy ? HOLDFAST_KEEP : HOLDFAST_ACK;
}

/* Reports why the output has ended, and how many messages have left the queue. If is_confirmed is
 * false, the server may not have received the last acks. */
static enum ctl_exit
fail_output(const struct sub *s, bool is_confirmed)
{
    const struct options *o = s->library.o;
    const uint64_t settled = o->has_no_ack ? 0 : s->printed - s->revoked;
    const bool is_timeout = s->output == READER_TIMED_OUT;
    const char *cause = is_timeout ? "nothing has read it in time (read it while the command runs, "
                                     "raise --timeout, or redirect it to a file)"
                                   : strerror(s->output == READER_FAILED ? s->output_errno : EPIPE);
    if (o->is_copy)
        return ctl_fail(o, CTL_FAILED, "standard output: %s", cause);
    return ctl_fail(o, is_timeout ? CTL_TIMEOUT : CTL_FAILED,
                    "standard output: %s: %s%" PRIu64 " message%s %s %s. The others are not "
                    "acknowledged, and stay in the queue",
                    cause, is_confirmed ? "" : "at most ", settled, plural(settled),
                    settled == 1 ? "was" : "were",
                    o->reject_reason != NULL ? "rejected" : "acknowledged");
}

static enum ctl_exit
consume(struct sub *s, const struct options *o)
{
    const struct holdfast_consume_options options = {
        .handler = message_cb,
        .context = s,
        .prefetch = (uint32_t)o->capacity - 1,
        .requeues_kept = true,
        .max_messages = o->count,
        .idle_timeout_ms = o->count != 0 ? (uint32_t)o->timeout_secs * 1000 : 0,
    };
    struct holdfast_error error;
    if (s->has_reader && !reader_watch_init(&s->reader, s->library.client))
        return ctl_fail(o, CTL_FAILED, "cannot watch standard output: %s", strerror(errno));
    int failure = holdfast_consume(s->library.client, o->queue, &options, &error);
    if (s->has_reader)
        reader_watch_fini(&s->reader);
    /* A JSON error must not follow an unread message, behind which it could block. */
    o->state->has_document |= s->has_reader && s->output != READER_DONE;
    const bool is_complete = o->count != 0 && s->printed == o->count;
    if (s->output == READER_FAILED || s->output == READER_TIMED_OUT ||
        (s->reader.has_gone && !is_complete && !interrupt_is_pending()))
        return fail_output(s, failure == 0);
    if (failure != 0)
        return library_fail(&s->library, &error);
    if (s->library.is_broken && interrupt_is_pending())
        return library_fail_outage(&s->library);
    if (s->printed < o->count && !interrupt_is_pending())
        return ctl_fail(o, CTL_TIMEOUT, "timed out waiting for a message");
    return CTL_DONE;
}

enum ctl_exit
ctl_sub(const struct options *o, char **argv)
{
    struct sub s = {.has_reader = reader_exists(), .is_terminal = isatty(STDOUT_FILENO) != 0};
    (void)argv;
    if (o->reject_reason != NULL && (o->has_no_ack || o->is_copy))
        return ctl_fail(o, CTL_USAGE, "--reject cannot be combined with --no-ack or --copy");
    if (o->has_no_ack && o->count > o->capacity)
        return ctl_fail(o, CTL_USAGE,
                        "with --no-ack, all messages stay in flight, so --count must "
                        "not exceed --capacity");
    enum ctl_exit code = library_open(&s.library, o, "subscriber");
    if (code != CTL_DONE)
        return code;
    interrupt_set_client(s.library.client);
    interrupt_catch();
    code = consume(&s, o);
    interrupt_set_client(NULL);
    /* consume() has already reported any failure. */
    (void)holdfast_close(s.library.client, NULL);
    bytes_fini(&s.line);
    return code;
}
