/* Words the questions that count messages before a purge or deletion. */
#include "base/text/plural.h"
#include "base/text/text.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/handlers.h"
#include "ctl/transport/socket.h"

static void
put_purge(const struct options *o,
          const struct json_object *dry,
          const char *what,
          struct bytes *out)
{
    struct slice name = slice_from_text(o->queue != NULL ? o->queue : "");
    if (dry == NULL) {
        bytes_printf(out, "Delete the %ss", what);
    } else {
        uint64_t count = reply_u64(dry, "purged") + reply_u64(dry, "skipped");
        name = reply_text(dry, "queue");
        bytes_printf(out, "Delete %llu %s%s", (unsigned long long)count, what, plural(count));
    }
    if (o->filter != NULL)
        bytes_printf(out, " matching '%s'", o->filter);
    bytes_put_text(out, name.size > 0 ? " from the queue " : " from the queue");
    bytes_put_slice(out, name);
    if (dry != NULL && reply_u64(dry, "in_trash") > 0)
        bytes_printf(out, ", and %llu from its trash",
                     (unsigned long long)reply_u64(dry, "in_trash"));
    bytes_put_u8(out, '?');
}

void
ctl_msg_purge_question(const struct options *o, const struct json_object *dry, struct bytes *out)
{
    put_purge(o, dry, o->is_all ? "waiting or in-flight message" : "waiting message", out);
}

void
ctl_dlq_purge_question(const struct options *o, const struct json_object *dry, struct bytes *out)
{
    put_purge(o, dry, "dead letter", out);
}

void
ctl_trash_delete_question(const struct options *o, const struct json_object *dry, struct bytes *out)
{
    if (dry == NULL)
        return;
    unsigned long long count = reply_u64(dry, "deleted");
    bytes_printf(out, "Delete %llu message%s", count, plural(count));
    if ((count = reply_u64(dry, "definitions")) > 0)
        bytes_printf(out, " and %llu definition%s", count, plural(count));
    if ((count = reply_u64(dry, "schedules")) > 0)
        bytes_printf(out, " and %llu schedule%s", count, plural(count));
    if (o->filter != NULL)
        bytes_printf(out, " matching '%s'", o->filter);
    bytes_printf(out, " from the trash for good%s?",
                 o->is_forced ? ", and all that still arrive" : "");
}

static void
put_dependents(const struct json_object *dry, struct bytes *out)
{
    const struct slice note = reply_text(dry, "sources_note");
    if (note.size > 0 && json_unescape(note, out) == ST_OK)
        bytes_put_u8(out, ' ');
}

void
ctl_dependents_warning(const struct options *o, const char *name, struct bytes *out)
{
    struct options dry = *o;
    struct control_reply reply;
    dry.is_dry_run = dry.given[OPTION_DRY_RUN] = true;
    dry.is_json = dry.given[OPTION_AS_OF] = dry.given[OPTION_FORCE] = false;
    /* The deletion itself reports a failure. */
    ctl_silence(o, true);
    enum ctl_exit code =
        control_request(&dry, WORDS(o->state->command->noun, "delete", name), &reply);
    ctl_silence(o, false);
    if (code != CTL_DONE)
        return;
    put_dependents(&reply.fields, out);
    control_reply_fini(&reply);
}

void
ctl_delete_question(const struct options *o, const struct json_object *dry, struct bytes *out)
{
    if (dry == NULL)
        return;
    unsigned long long count = reply_u64(dry, "messages") + reply_u64(dry, "lag");
    unsigned long long delayed = reply_u64(dry, "exchange_delayed");
    put_dependents(dry, out);
    bytes_printf(out, "Delete the %s ", o->state->command->noun);
    bytes_put_slice(out, reply_text(dry, "name"));
    bytes_printf(out, " with %llu message%s", count, plural(count));
    if (delayed > 0)
        bytes_printf(out, ", up to %llu delayed for it", delayed);
    bytes_put_text(out, o->is_forced ? ", and all that still arrive?" : "?");
}
