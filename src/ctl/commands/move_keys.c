/* Checks or copies the access keys that the clients of a moving queue use.
 *
 * A key's permissions can match other queues of the target cluster, so a key is copied only if the
 * operator asks for that. An existing key is never changed. */
#include "base/limits.h"
#include "ctl/cli/answer.h"
#include "ctl/commands/move.h"

#include <stdio.h>
#include <string.h>

/* Requests "key export". The reply has the exit code CTL_NOT_FOUND if the key does not exist. */
static enum ctl_exit
export_key(struct move_cluster *c, const char *id, struct control_reply *key)
{
    return move_request(c, WORDS("key", "export", id), CTL_NOT_FOUND, key);
}

static void
exported_key_fini(struct control_reply *key)
{
    if (key->json.size > 0)
        explicit_bzero(key->json.data, key->json.size);
    control_reply_fini(key);
}

static bool
is_same(const struct control_reply *a, const struct control_reply *b, const char *field)
{
    return slice_equal(reply_text(&a->fields, field), reply_text(&b->fields, field));
}

/* A retry after a lost reply finds that the key exists, which is not an error. A check sends
 * only the key's id. */
static enum ctl_exit
import_key(struct move_cluster *target, const struct control_reply *key, bool is_check)
{
    struct options *o = &target->options;
    struct control_reply reply = {.exit = CTL_DONE};
    struct bytes data = {.is_secret = true};
    bytes_put_slice(&data, reply_text(&key->fields, is_check ? "id" : "data"));
    bytes_put_u8(&data, 0);
    o->given[OPTION_DRY_RUN] = is_check;
    o->given[OPTION_FORCE] = o->is_forced;
    enum ctl_exit code =
        move_request(target, WORDS("key", "import", (const char *)data.data), CTL_EXISTS, &reply);
    o->given[OPTION_DRY_RUN] = o->given[OPTION_FORCE] = false;
    bytes_fini(&data);
    control_reply_fini(&reply);
    return code;
}

static enum ctl_exit
move_key(const struct options *o,
         struct move_cluster *source,
         struct move_cluster *target,
         const char *id,
         bool is_check)
{
    struct control_reply here = {.exit = CTL_DONE};
    struct control_reply there = {.exit = CTL_DONE};
    enum ctl_exit code = export_key(source, id, &here);
    if (code == CTL_DONE)
        code = export_key(target, id, &there);
    bool is_missing = there.exit == CTL_NOT_FOUND;
    if (code != CTL_DONE || here.exit == CTL_NOT_FOUND) {
        /* Skip the key after an error. Also skip a key that has been deleted from the
         * source cluster. A key without a secret can still have clients with certificates. */
    } else if (is_missing && o->keys == NULL) {
        code = ctl_fail(o, CTL_REFUSED,
                        "clients or subscriptions may use the access key '%s', which "
                        "the target cluster "
                        "lacks. Add '--keys copy' to copy "
                        "such keys with all their permissions, or '--keys ignore'",
                        id);
    } else if (is_missing) {
        code = import_key(target, &here, is_check);
        if (code == CTL_DONE && is_check)
            ctl_note(o, "the move copies the access key '%s', which allows %.*s", id,
                     (int)reply_text(&here.fields, "allow").size,
                     (const char *)reply_text(&here.fields, "allow").data);
    } else if (reply_text(&here.fields, "secret").size > 0 && !is_same(&here, &there, "secret")) {
        code = ctl_fail(o, CTL_REFUSED,
                        "the access key '%s' has another secret in the target cluster, "
                        "which would reject its clients. "
                        "Give them a key with a new name, or add '--keys ignore'",
                        id);
    } else if (reply_bool(&there.fields, "expired") && !reply_bool(&here.fields, "expired")) {
        code = ctl_fail(o, CTL_REFUSED,
                        "the access key '%s' has expired in the target cluster, which would reject "
                        "its clients. "
                        "Extend it there with 'key set --expires', or add '--keys ignore'",
                        id);
    } else if (is_check &&
               (!is_same(&here, &there, "allow") ||
                reply_u64(&here.fields, "expires_ms") != reply_u64(&there.fields, "expires_ms"))) {
        ctl_note(o,
                 "the access key '%s' has other permissions or another expiry in the target "
                 "cluster, and "
                 "keeps them",
                 id);
    }
    exported_key_fini(&here);
    exported_key_fini(&there);
    return code;
}

enum ctl_exit
move_keys(const struct options *o,
          struct move_cluster *source,
          struct move_cluster *target,
          struct slice ids,
          bool is_check)
{
    enum ctl_exit code = CTL_DONE;
    struct slice element;
    if (ids.size == 0 || (o->keys != NULL && strcmp(o->keys, "ignore") == 0))
        return CTL_DONE;
    while (code == CTL_DONE && reply_next(&ids, &element)) {
        /* An access key id never contains JSON escapes, so just remove the quotes. */
        char id[LIMIT_ACCESS_ID_BYTES + 1];
        (void)snprintf(id, sizeof id, "%.*s", element.size < 2 ? 0 : (int)element.size - 2,
                       (const char *)element.data + 1);
        code = move_key(o, source, target, id, is_check);
    }
    return code;
}
