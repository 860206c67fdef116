/* Implements key rotate, which keeps the operator's contexts working if it replaces their secret. */
#include "base/text/calendar.h"
#include "ctl/cli/answer.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/context.h"
#include "ctl/transport/https.h"
#include "ctl/transport/socket.h"

#include <string.h>

/* The old secret is known only if this command has used it. Without it, a context with the same key
 * id could belong to another cluster. */
static enum ctl_exit
update_contexts(const struct options *o, const struct control_reply *reply)
{
    const struct https_target *https = o->state->https;
    struct admin_key key;
    enum ctl_exit code = CTL_DONE;
    if (!admin_key_parse(slice_of(reply->json.data, reply->json.size), &key))
        return CTL_DONE;
    if (https != NULL && strcmp(https->key.id, key.id) == 0) {
        code = context_replace_key(o, https->urls, &https->key, &key);
        ctl_note(o, "this command used the old secret: replace its other copies, such as "
                    "HOLDFAST_ACCESS_KEY, a --key-file, or admin.key in the setup directory");
    } else if (https == NULL &&
               slice_contains(reply_text(&reply->fields, "allow"), slice_from_text("admin"))) {
        ctl_note(o,
                 "if a context uses the key '%s', save the new secret with 'holdfastctl context "
                 "set NAME --key-file FILE'",
                 key.id);
    }
    explicit_bzero(&key, sizeof key);
    return code;
}

void
ctl_key_rotate_warning(const struct options *o, const char *id, struct bytes *out)
{
    struct options quiet = *o;
    struct control_reply reply;
    quiet.is_json = quiet.given[OPTION_KEEP] = quiet.given[OPTION_EXPIRES] = false;
    /* The rotation itself reports a failure. */
    ctl_silence(o, true);
    enum ctl_exit code = control_request(&quiet, WORDS("key", "show", id), &reply);
    ctl_silence(o, false);
    if (code != CTL_DONE)
        return;
    uint64_t until_ms =
        reply.exit == CTL_DONE ? reply_u64(&reply.fields, "old_secret_until_ms") : 0;
    if (until_ms != 0) {
        bytes_put_text(out, "Warning: the secret from before the last rotation is valid until ");
        calendar_put(out, until_ms);
        bytes_put_text(out, ", and another rotation ends it at once. ");
    }
    control_reply_fini(&reply);
}

enum ctl_exit
ctl_key_rotate(const struct options *o, char **argv)
{
    struct control_reply reply;
    enum ctl_exit code = control_request(o, WORDS("key", "rotate", argv[0]), &reply);
    if (code != CTL_DONE)
        return code;
    code = control_print(o, &reply);
    if (code == CTL_DONE)
        code = update_contexts(o, &reply);
    control_reply_fini(&reply);
    return code;
}
