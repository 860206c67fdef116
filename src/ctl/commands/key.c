/* Implements key rotate, which keeps the operator's contexts working if it replaces their secret. */
#include "ctl/cli/answer.h"
#include "ctl/commands/commands.h"
#include "ctl/transport/context.h"
#include "ctl/transport/https.h"
#include "ctl/transport/socket.h"

#include <string.h>

static bool
has_admin_permission(struct slice reply)
{
    struct json_object key;
    json_object_init(&key);
    (void)reply_parse(reply, &key);
    struct slice rules = reply_text(&key, "allow");
    bool is_found = rules.size > 0 && memmem(rules.data, rules.size, "admin", 5) != NULL;
    json_object_fini(&key);
    return is_found;
}

/* The old secret is known only if this command has used it. Without it, a context with the same key
 * id could belong to another cluster. */
static enum ctl_exit
update_contexts(const struct options *o, struct slice reply)
{
    const struct https_target *https = o->state->https;
    struct admin_key key;
    enum ctl_exit code = CTL_DONE;
    if (!admin_key_parse(reply, &key))
        return CTL_DONE;
    if (https != NULL && strcmp(https->key.id, key.id) == 0) {
        code = context_replace_key(o, https->urls, &https->key, &key);
        ctl_note(o, "this command used the old secret: replace its other copies, such as "
                    "HOLDFAST_ACCESS_KEY, a --key-file, or admin.key in the setup directory");
    } else if (https == NULL && has_admin_permission(reply)) {
        ctl_note(o,
                 "if a context uses the key '%s', save the new secret with 'holdfastctl context "
                 "set NAME --key-file FILE'",
                 key.id);
    }
    explicit_bzero(&key, sizeof key);
    return code;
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
        code = update_contexts(o, slice_of(reply.json.data, reply.json.size));
    control_reply_fini(&reply);
    return code;
}
