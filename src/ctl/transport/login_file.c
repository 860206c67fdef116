/* Reads credential files. Users write these files by hand, so errors identify the
 * specific mistake. */
#include "ctl/transport/login_file.h"

#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"

#include <string.h>

/* --- Validation --- */

static const char *const FIELDS[] = {"username", "password", "role"};

static bool
is_field(struct slice key)
{
    for (size_t i = 0; i < sizeof FIELDS / sizeof FIELDS[0]; i++)
        if (slice_equal_text(key, FIELDS[i]))
            return true;
    return false;
}

static bool
is_role(struct slice key)
{
    for (size_t i = 0; i < LOGIN_ROLES; i++)
        if (slice_equal_text(key, login_role(i)))
            return true;
    return false;
}

/* Describes a missing username or password in reason. role is spelled as in the
 * file. */
static void
find_missing(struct slice role, const struct json_object *login, struct bytes *reason)
{
    for (size_t i = 0; i < 2 && reason->size == 0; i++)
        if (json_find(login, FIELDS[i]) == NULL)
            bytes_printf(reason, "the login of the %.*s has no %s", (int)role.size,
                         (const char *)role.data, FIELDS[i]);
}

/* Validates one role's {"username":...,"password":...} object. */
static void
find_in_login(struct slice role, struct slice text, struct bytes *reason)
{
    struct json_object o;
    json_object_init(&o);
    if (!reply_parse(text, &o))
        o.count = 0;
    for (size_t i = 0; i < o.count && reason->size == 0; i++)
        if (!is_field(o.members[i].key))
            bytes_printf(reason,
                         "the login of the %.*s has the unknown field '%.*s': use "
                         "username and password",
                         (int)role.size, (const char *)role.data, (int)o.members[i].key.size,
                         (const char *)o.members[i].key.data);
    find_missing(role, &o, reason);
    json_object_fini(&o);
}

/* Looks for a mistyped role or field in text, a JSON object in the format of
 * login_of_role(). If there is one, describes it in reason and returns true. Other
 * members, such as the queue's name and host, are ignored. */
static bool
find_fault(struct slice text, struct bytes *reason)
{
    struct json_object o;
    struct json_object inner;
    json_object_init(&o);
    json_object_init(&inner);
    const struct json_object *logins = &o;
    const struct json_member *m = reply_parse(text, &o) ? json_find(&o, "logins") : NULL;
    if (m != NULL && reply_parse(m->value, &inner))
        logins = &inner;
    for (size_t i = 0; i < logins->count && reason->size == 0; i++) {
        m = &logins->members[i];
        if (m->type != JSON_OBJECT)
            continue;
        if (is_role(m->key))
            find_in_login(m->key, m->value, reason);
        else
            bytes_printf(reason, "'%.*s' is not a role: use publisher, subscriber or admin",
                         (int)m->key.size, (const char *)m->key.data);
    }
    /* The file may contain a single login at the top level. */
    m = json_find(&o, "role");
    if (m != NULL && reason->size == 0)
        find_missing(m->value, &o, reason);
    json_object_fini(&inner);
    json_object_fini(&o);
    return reason->size > 0;
}

/* Appends a comma-separated list of the roles for which text has credentials. */
static void
put_roles(struct slice text, struct bytes *out)
{
    struct client_login login;
    for (size_t i = 0; i < LOGIN_ROLES; i++)
        if (login_of_role(text, login_role(i), &login))
            bytes_printf(out, "%s%s", out->size > 0 ? ", " : "", login_role(i));
    explicit_bzero(&login, sizeof login);
}

/* --- Files --- */

static enum ctl_exit
read_file(const struct options *o, const char *path, struct bytes *out)
{
    enum status st = login_read_file(path, out);
    if (st != ST_OK && st != ST_NOTFOUND)
        return ctl_fail_secret_file(o, "--login-file", path, st);
    struct bytes reason = {0};
    enum ctl_exit code = CTL_DONE;
    if (st != ST_OK)
        code = ctl_fail(o, CTL_FAILED,
                        "%s: the file contains no login: use the output of 'queue "
                        "create --json' or 'login rotate'",
                        path);
    else if (find_fault(slice_of(out->data, out->size), &reason))
        code =
            ctl_fail(o, CTL_FAILED, "%s: %.*s", path, (int)reason.size, (const char *)reason.data);
    bytes_fini(&reason);
    return code;
}

/* Writes the credentials of each role to `out` as a JSON object. They come from `text`,
 * or from `old` if `text` lacks that role. Returns false if `text` contains no
 * credentials. */
static bool
merge(struct slice text, struct slice old, struct bytes *out)
{
    struct client_login login;
    struct json_writer w;
    bool is_found = false;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    for (size_t i = 0; i < LOGIN_ROLES; i++) {
        bool is_new = login_of_role(text, login_role(i), &login);
        is_found |= is_new;
        if (!is_new && !login_of_role(old, login_role(i), &login))
            continue;
        json_object_begin(&w, login_role(i));
        json_put_string(&w, "username", login.username);
        json_put_string(&w, "password", login.password);
        json_object_end(&w);
    }
    json_object_end(&w);
    explicit_bzero(&login, sizeof login);
    return is_found;
}

enum ctl_exit
login_merge_file(const struct options *o, const char *path, struct bytes *logins)
{
    struct bytes text = {0};
    struct bytes merged = {.is_secret = true};
    enum ctl_exit code = read_file(o, path, &text);
    if (code == CTL_DONE &&
        !merge(slice_of(text.data, text.size), slice_of(logins->data, logins->size), &merged))
        code = ctl_fail(o, CTL_USAGE, "%s: the file contains no login", path);
    if (code == CTL_DONE) {
        bytes_fini(logins);
        *logins = merged;
    } else {
        bytes_fini(&merged);
    }
    bytes_fini(&text);
    return code;
}

enum ctl_exit
login_of_file(const struct options *o,
              const char *path,
              const char *role,
              struct client_login *ret_login)
{
    struct bytes text = {0};
    enum ctl_exit code = read_file(o, path, &text);
    struct bytes roles = {0};
    struct slice contents = slice_of(text.data, text.size);
    if (code == CTL_DONE && !login_of_role(contents, role, ret_login)) {
        put_roles(contents, &roles);
        code = ctl_fail(o, CTL_USAGE, "%s: no login for the role %s in the file%s%.*s", path, role,
                        roles.size > 0 ? ", only for " : "", (int)roles.size,
                        (const char *)roles.data);
    }
    bytes_fini(&roles);
    bytes_fini(&text);
    return code;
}
