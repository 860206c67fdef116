/* Parses credentials files. The text format is first converted to the JSON format. */
#include "ctl/transport/logins.h"

#include "base/text/split.h"
#include "base/text/text.h"
#include "base/text_file.h"
#include "client/fields.h"

#include <string.h>

#define FILE_MAX 65536

const char *
login_role(size_t i)
{
    static const char *const roles[LOGIN_ROLES] = {"publisher", "subscriber", "admin"};
    return roles[i];
}

/* Replaces f with its member `key` if that member is an object. Returns true on
 * success. */
static bool
descend(struct fields *f, const char *key)
{
    const struct slice *object = fields_find(f, key, JSON_OBJECT);
    return object != NULL && fields_parse(f, *object);
}

/* Returns true if the credentials in f apply to role. They must either name that role
 * or contain only a username and a password. */
static bool
is_of_role(const struct fields *f, const char *role)
{
    const struct slice *named = fields_find(f, "role", JSON_STRING);
    return named != NULL ? slice_equal_text(*named, role) : f->count == 2;
}

bool
login_of_role(struct slice text, const char *role, struct client_login *ret_login)
{
    struct fields f;
    struct client_login login = {.username = ""};
    if (!fields_parse(&f, text))
        return false;
    (void)descend(&f, "logins");
    bool is_valid = (descend(&f, role) || is_of_role(&f, role)) &&
                    fields_copy(&f, "username", login.username, sizeof login.username) &&
                    fields_copy(&f, "password", login.password, sizeof login.password) &&
                    login.username[0] != '\0';
    if (is_valid)
        *ret_login = login;
    explicit_bzero(&login, sizeof login);
    return is_valid;
}

/* Returns the next token of a line and advances *rest. Returns an empty slice at the
 * end. */
static struct slice
next_word(struct slice *rest)
{
    const uint8_t *at = rest->data;
    const uint8_t *end = slice_end(*rest);
    while (at < end && *at == ' ')
        at++;
    const uint8_t *begin = at;
    while (at < end && *at != ' ')
        at++;
    *rest = slice_of(at, (size_t)(end - at));
    return slice_of(begin, (size_t)(at - begin));
}

/* Converts a line "ROLE username NAME password SECRET" to a JSON member. Returns false
 * for any other line. */
static bool
put_line(struct json_writer *w, struct slice line)
{
    struct slice role = next_word(&line);
    bool is_login = slice_equal_text(next_word(&line), "username");
    struct slice username = next_word(&line);
    is_login &= slice_equal_text(next_word(&line), "password");
    struct slice password = next_word(&line);
    for (size_t i = 0; i < LOGIN_ROLES && is_login && password.size > 0; i++) {
        if (!slice_equal_text(role, login_role(i)))
            continue;
        json_object_begin(w, login_role(i));
        json_put_text(w, "username", username);
        json_put_text(w, "password", password);
        json_object_end(w);
        return true;
    }
    return false;
}

/* Replaces text output with the equivalent JSON. Returns false if it contains no
 * credentials. */
static bool
read_lines(struct bytes *text)
{
    struct bytes out = {.is_secret = true};
    struct json_writer w;
    bool is_found = false;
    json_write_begin(&w, &out);
    json_object_begin(&w, NULL);
    for (struct slice rest = slice_of(text->data, text->size); rest.size > 0;)
        is_found |= put_line(&w, split_next(&rest, '\n'));
    json_object_end(&w);
    bytes_fini(text);
    *text = out;
    return is_found;
}

enum status
login_read_file(const char *path, struct bytes *out)
{
    struct fields f;
    out->is_secret = true;
    enum status st = text_file_read(path, FILE_MAX, out);
    if (st != ST_OK)
        return st;
    struct slice text = slice_of(out->data, out->size);
    return fields_parse(&f, text) || (utf8_is_valid(text) && read_lines(out)) ? ST_OK : ST_NOTFOUND;
}
