/* Parses the formats of an access key. */
#include "ctl/transport/access_key.h"

#include "base/text_file.h"
#include "base/user/secret.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"

#include <stdio.h>
#include <string.h>

#define FILE_MAX 65536

static bool
parse_json(struct slice text, struct admin_key *key)
{
    struct json_object o;
    json_object_init(&o);
    bool is_key = reply_parse(text, &o) && reply_copy_text(&o, "id", key->id, sizeof key->id) &&
                  reply_copy_text(&o, "secret", key->secret, sizeof key->secret);
    json_object_fini(&o);
    return is_key && key->id[0] != '\0' && key->secret[0] != '\0';
}

static bool
parse_words(const char *text, struct admin_key *key)
{
    char more = 0;
    if (sscanf(text, " %128[A-Za-z0-9_.@-]: %128[^\t\r\n] %c", key->id, key->secret, &more) == 2) {
        for (size_t size = strlen(key->secret); key->secret[size - 1] == ' ';)
            key->secret[--size] = '\0';
        return true;
    }
    const char *printed = strncmp(text, "id ", 3) == 0 ? text : strstr(text, "  id ");
    return printed != NULL && sscanf(printed, " id %128s secret %128s", key->id, key->secret) == 2;
}

bool
admin_key_parse(struct slice text, struct admin_key *ret_key)
{
    struct admin_key key = {.id = ""};
    struct bytes string = {.is_secret = true};
    bytes_put_slice(&string, secret_unwrap(text));
    bytes_put_u8(&string, 0);
    bool is_key = parse_json(text, &key) || parse_words((const char *)string.data, &key);
    if (is_key)
        *ret_key = key;
    explicit_bzero(&key, sizeof key);
    bytes_fini(&string);
    return is_key;
}

enum ctl_exit
admin_key_read(const struct options *o, const char *path, struct admin_key *ret_key)
{
    struct bytes text = {.is_secret = true};
    enum ctl_exit code = CTL_DONE;
    enum status st = text_file_read(path, FILE_MAX, &text);
    if (st != ST_OK)
        code = ctl_fail_secret_file(o, "--key-file", path, st);
    else if (!admin_key_parse(slice_of(text.data, text.size), ret_key))
        code = ctl_fail(o, CTL_FAILED,
                        "%s: the file contains no access key: use the output of 'key "
                        "create' or 'key rotate'",
                        path);
    bytes_fini(&text);
    return code;
}
