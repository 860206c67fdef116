/* Prints the results, errors and confirmation prompts of holdfastctl commands. */
#include "ctl/cli/output.h"

#include "base/json/json.h"
#include "base/text/printable.h"
#include "base/text/text.h"
#include "ctl/cli/options.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

void
ctl_write(FILE *file, struct slice text)
{
    struct bytes escaped = {.is_secret = true};
    printable_put(&escaped, text);
    if (escaped.size > 0)
        (void)fwrite(escaped.data, 1, escaped.size, file);
    bytes_fini(&escaped);
}

static void
write_line(FILE *file, struct slice text)
{
    ctl_write(file, text);
    (void)fputc('\n', file);
}

void
ctl_write_body(struct slice body)
{
    if (isatty(STDOUT_FILENO) != 0)
        ctl_write(stdout, body);
    else if (body.size > 0)
        (void)fwrite(body.data, 1, body.size, stdout);
    (void)fputc('\n', stdout);
}

static void
write_message(const char *text)
{
    (void)fflush(stdout);
    (void)fputs("holdfastctl: ", stderr);
    write_line(stderr, slice_from_text(text));
}

enum ctl_exit
ctl_fail(const struct options *o, enum ctl_exit code, const char *format, ...)
{
    char text[sizeof o->state->error];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (o->state->is_silenced) {
        memcpy(o->state->silenced, text, sizeof text);
        return code;
    }
    write_message(text);
    if (o->state->error[0] == '\0')
        memcpy(o->state->error, text, sizeof text);
    return code;
}

void
ctl_silence(const struct options *o, bool is_silenced)
{
    o->state->is_silenced = is_silenced;
}

void
ctl_note(const struct options *o, const char *format, ...)
{
    char text[4096];
    va_list args;
    if (o->state->is_silenced)
        return;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    write_message(text);
}

void
ctl_reply(const struct options *o, struct slice json, struct slice text)
{
    if (o->is_json) {
        if (json.size == 0)
            json = slice_from_text("{}");
        write_line(stdout, json);
        o->state->has_document = true;
    } else if (text.size > 0) {
        write_line(stdout, text);
    }
}

void
ctl_result_init(struct ctl_result *r)
{
    *r = (struct ctl_result){.json.is_secret = true, .text.is_secret = true};
    json_write_begin(&r->w, &r->json);
    json_object_begin(&r->w, NULL);
}

enum ctl_exit
ctl_result_end(const struct options *o, struct ctl_result *r, enum ctl_exit code)
{
    json_object_end(&r->w);
    if (code == CTL_DONE)
        ctl_reply(o, slice_of(r->json.data, r->json.size), slice_of(r->text.data, r->text.size));
    bytes_fini(&r->json);
    bytes_fini(&r->text);
    return code;
}

void
ctl_reply_line(const struct options *o, struct slice json, struct slice text)
{
    if (o->is_json)
        write_line(stdout, json);
    else if (text.size > 0)
        write_line(stdout, text);
    (void)fflush(stdout);
}

bool
ctl_can_ask(const struct options *o)
{
    return !o->is_sure && isatty(STDIN_FILENO) != 0;
}

bool
ctl_confirm(const struct options *o, const char *question)
{
    char line[16];
    if (o->is_sure)
        return true;
    if (isatty(STDIN_FILENO) == 0) {
        (void)ctl_fail(o, CTL_USAGE, "%s Cannot ask for confirmation without a terminal: use --yes",
                       question);
        return false;
    }
    ctl_write(stderr, slice_from_text(question));
    (void)fputs(" [y/N] ", stderr);
    if (fgets(line, sizeof line, stdin) != NULL && (line[0] == 'y' || line[0] == 'Y'))
        return true;
    (void)ctl_fail(o, CTL_USAGE, "not confirmed: nothing was done");
    return false;
}

void
ctl_end(const struct options *o, bool is_stream, enum ctl_exit code)
{
    struct bytes out = {0};
    struct json_writer w;
    if (!o->is_json || o->state->has_document || (is_stream && code == CTL_DONE))
        return;
    json_write_begin(&w, &out);
    json_object_begin(&w, NULL);
    if (code != CTL_DONE) {
        size_t size = strlen(o->state->error);
        struct slice error = slice_of(o->state->error, size);
        /* Trim the message to valid UTF-8. It may be truncated or quote invalid
         * input. */
        while (!utf8_is_valid(error))
            error.size--;
        json_put_text(&w, "error", error);
        json_put_u64(&w, "exit", code);
    }
    json_object_end(&w);
    write_line(stdout, slice_of(out.data, out.size));
    o->state->has_document = true;
    bytes_fini(&out);
}

void
ctl_advanced(const struct options *o)
{
    if (o->state->advanced_cb != NULL)
        o->state->advanced_cb(o->state->advanced_ctx);
}
