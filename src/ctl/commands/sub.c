/* Implements sub, which prints and acknowledges messages until it is interrupted,
 * reaches --count or cannot write its output. */
#include "base/text/text.h"
#include "ctl/cli/interrupt.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/library.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

struct sub {
    struct library library;
    uint64_t printed;
    enum ctl_exit code;
};

/* Prints a message. Returns false if writing to standard output fails. */
static bool
print_message(const struct options *o, const struct holdfast_message *m)
{
    struct slice line = o->is_json ? slice_from_text(m->frame) : slice_of(m->body, m->size);
    struct bytes encoded = {0};
    if (!o->is_json && m->is_binary && !o->is_binary && m->size > 0) {
        base64_encode(line, bytes_extend(&encoded, base64_encoded_size(line.size)));
        line = slice_of(encoded.data, encoded.size);
    }
    if (o->is_json)
        ctl_reply_line(o, line, slice_of(NULL, 0));
    else
        ctl_write_body(line);
    bytes_fini(&encoded);
    return fflush(stdout) == 0 && !ferror(stdout);
}

/* Handles a delivery. Messages for which it returns HOLDFAST_KEEP are requeued when the
 * command ends. */
static enum holdfast_verdict
message_cb(struct holdfast_message *m, void *context)
{
    struct sub *s = context;
    const struct options *o = s->library.o;
    if (s->code != CTL_DONE || interrupt_is_pending())
        return HOLDFAST_KEEP;
    if (!print_message(o, m)) {
        s->code = ctl_fail(o, CTL_FAILED, "standard output: %s: the message is not acknowledged",
                           strerror(errno));
        holdfast_stop(s->library.client);
        return HOLDFAST_KEEP;
    }
    s->printed++;
    if (o->reject_reason != NULL)
        return holdfast_reject(m, o->reject_reason);
    return o->has_no_ack && !o->is_copy ? HOLDFAST_KEEP : HOLDFAST_ACK;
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
    int failure = holdfast_consume(s->library.client, o->queue, &options, &error);
    if (s->code != CTL_DONE)
        return s->code;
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
    struct sub s = {.code = CTL_DONE};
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
    return code;
}
