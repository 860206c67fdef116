/* Stores contexts. The file `current`, next to the contexts directory, names the
 * current context. Files are replaced atomically by renaming a temporary file. */
#include "ctl/transport/context.h"

#include "base/file.h"
#include "base/json/json.h"
#include "base/text/text.h"
#include "base/text_file.h"
#include "client/connect.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/cli/handlers.h"
#include "ctl/cli/terminal.h"
#include "ctl/transport/login_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_MAX       65536
#define NAME_MAX_BYTES (sizeof((struct context *)0)->name - 1)

void
context_fini(struct context *c)
{
    bytes_fini(&c->logins);
    explicit_bzero(&c->key, sizeof c->key);
}

enum ctl_exit
context_check_urls(const struct options *o, const char *urls)
{
    char reason[768];
    const char *fault = connect_check_urls(urls, reason, sizeof reason);
    return fault == NULL ? CTL_DONE : ctl_fail(o, CTL_USAGE, "%s", fault);
}

enum ctl_exit
context_check_secret(const struct options *o, const char *urls)
{
    bool is_https = urls != NULL && dial_is_https(urls);
    if (is_https && o->login_file != NULL)
        return ctl_fail(o, CTL_USAGE,
                        "--login-file is for a queue (wss://): for an admin port "
                        "(https://), use an access key with --key-file");
    if (urls == NULL && o->key_file != NULL)
        return ctl_fail(o, CTL_USAGE,
                        "--key-file requires an address: use --url https://HOST:PORT "
                        "for an admin port, or wss://HOST:PORT for a queue");
    if (o->login_file != NULL && o->key_file != NULL)
        return ctl_fail(o, CTL_USAGE, "use either --login-file or --key-file");
    return CTL_DONE;
}

bool
context_is_name(const char *name)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    size_t size = strlen(name);
    return size > 0 && size <= NAME_MAX_BYTES && name[0] != '.' && strspn(name, letters) == size;
}

static enum ctl_exit
check_name(const struct options *o, const char *name)
{
    if (context_is_name(name))
        return CTL_DONE;
    return ctl_fail(o, CTL_USAGE,
                    "a context name must have 1 to 64 letters, digits, dots, dashes or "
                    "underscores, and must not start with a dot");
}

/* Writes the path of the configuration directory, normally ~/.config/holdfast, to `out`
 * and appends the suffix `under`. Writes an empty string if there is no home directory
 * or the path is too long. */
static void
dir_path(const char *under, char *out, size_t size)
{
    const char *config = getenv("XDG_CONFIG_HOME");
    const char *home = getenv("HOME");
    int length = -1;
    if (config != NULL && config[0] == '/')
        length = snprintf(out, size, "%s/holdfast%s", config, under);
    else if (home != NULL && home[0] == '/')
        length = snprintf(out, size, "%s/.config/holdfast%s", home, under);
    if (length < 0 || (size_t)length >= size)
        out[0] = '\0';
}

static void
context_path(const char *name, char *out, size_t size)
{
    char under[96];
    (void)snprintf(under, sizeof under, "/contexts/%s.json", name);
    dir_path(under, out, size);
}

bool
context_exists(const char *name)
{
    char path[PATH_MAX];
    context_path(name, path, sizeof path);
    return access(path, F_OK) == 0;
}

/* Reads a file, provided that this user owns it and no other user has access. */
static enum ctl_exit
read_private(const struct options *o, const char *path, struct bytes *out)
{
    struct stat st;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return ctl_fail(o, errno == ENOENT ? CTL_NOT_FOUND : CTL_DENIED, "%s: %s", path,
                        strerror(errno));
    enum ctl_exit code = CTL_DONE;
    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode) || st.st_size > FILE_MAX)
        code = ctl_fail(o, CTL_FAILED, "%s: not a context file", path);
    else if ((st.st_mode & 077) != 0 || st.st_uid != geteuid())
        code = ctl_fail(o, CTL_DENIED,
                        "%s: other users may be able to read its passwords: make sure "
                        "that you own the file, and run chmod 600 on it",
                        path);
    if (code == CTL_DONE) {
        bytes_reserve(out, FILE_MAX);
        ssize_t n = read(fd, out->data, FILE_MAX);
        out->size = n > 0 ? (size_t)n : 0;
        if (text_file_clean(out) != ST_OK)
            code = ctl_fail(o, CTL_FAILED, "%s: %s", path, text_file_error(ST_INVALID));
    }
    (void)close(fd);
    return code;
}

static enum ctl_exit
make_dirs(const struct options *o)
{
    char path[PATH_MAX];
    dir_path("/contexts", path, sizeof path);
    if (path[0] == '\0')
        return ctl_fail(o, CTL_FAILED, "HOME is not set");
    for (char *p = path + 1; p != NULL;) {
        p = strchr(p, '/');
        if (p != NULL)
            *p = '\0';
        if (mkdir(path, 0700) != 0 && errno != EEXIST)
            return ctl_fail(o, CTL_DENIED, "%s: %s", path, strerror(errno));
        if (p != NULL)
            *p++ = '/';
    }
    return CTL_DONE;
}

static enum ctl_exit
write_private(const struct options *o, const char *path, struct slice text)
{
    char temporary[PATH_MAX];
    int size = snprintf(temporary, sizeof temporary, "%s.new", path);
    if (size < 0 || (size_t)size >= sizeof temporary)
        return ctl_fail(o, CTL_FAILED, "%s: the name is too long", path);
    (void)unlink(temporary); /* An interrupted invocation may have left this file. */
    if (file_create(temporary, text) != ST_OK)
        return ctl_fail_file(o, temporary);
    if (rename(temporary, path) == 0)
        return CTL_DONE;
    int error = errno;
    (void)unlink(temporary);
    return ctl_fail(o, CTL_FAILED, "%s: %s", path, strerror(error));
}

/* Reads the name of the current context, or an empty string if there is none. */
static void
read_current(char *out, size_t size)
{
    char path[PATH_MAX];
    out[0] = '\0';
    dir_path("/current", path, sizeof path);
    struct bytes text = {0};
    if (path[0] != '\0' && text_file_read(path, FILE_MAX, &text) != ST_IO)
        (void)snprintf(out, size, "%.*s", (int)strcspn((const char *)text.data, "\n"),
                       (const char *)text.data);
    bytes_fini(&text);
}

bool
context_is_in_use(void)
{
    char name[NAME_MAX_BYTES + 1] = "";
    read_current(name, sizeof name);
    return name[0] != '\0';
}

enum ctl_exit
context_load(const struct options *o, const char *name, struct context *ret_context)
{
    struct context c = {.logins = {.is_secret = true}};
    char path[PATH_MAX];
    struct bytes text = {.is_secret = true};
    struct json_object parsed;
    if (name == NULL)
        read_current(c.name, sizeof c.name);
    if (name == NULL && c.name[0] == '\0')
        return CTL_NOT_FOUND;
    enum ctl_exit code = check_name(o, name != NULL ? name : c.name);
    if (code != CTL_DONE)
        return code;
    if (name != NULL)
        (void)snprintf(c.name, sizeof c.name, "%s", name);
    context_path(c.name, path, sizeof path);
    if (access(path, F_OK) != 0 && errno == ENOENT)
        return ctl_fail(o, CTL_NOT_FOUND, "there is no context '%s': see 'context list'", c.name);
    code = read_private(o, path, &text);
    json_object_init(&parsed);
    if (code == CTL_DONE) {
        struct slice contents = slice_of(text.data, text.size);
        bool is_valid = reply_parse(contents, &parsed);
        is_valid =
            is_valid && reply_copy_text(&parsed, "url", c.url, sizeof c.url) && c.url[0] != '\0';
        is_valid = is_valid && reply_copy_text(&parsed, "ca", c.ca, sizeof c.ca);
        is_valid = is_valid && reply_copy_text(&parsed, "host", c.host, sizeof c.host);
        const struct json_member *logins = json_find(&parsed, "logins");
        if (logins != NULL && logins->type == JSON_OBJECT)
            bytes_put_slice(&c.logins, logins->value);
        const struct json_member *key = json_find(&parsed, "key");
        is_valid = is_valid && (key == NULL || admin_key_parse(key->value, &c.key));
        if (!is_valid)
            code = ctl_fail(o, CTL_FAILED, "%s: malformed context file", path);
    }
    json_object_fini(&parsed);
    bytes_fini(&text);
    if (code == CTL_DONE)
        *ret_context = c;
    else
        context_fini(&c);
    return code;
}

/* Writes a context as JSON members. Unless with_secrets is set, "logins" lists only the
 * roles and "key" has only the id. */
static void
put_context(struct json_writer *w, const struct context *c, bool with_secrets)
{
    struct client_login login;
    json_put_string(w, "url", c->url);
    if (c->ca[0] != '\0')
        json_put_string(w, "ca", c->ca);
    if (c->host[0] != '\0')
        json_put_string(w, "host", c->host);
    if (c->key.id[0] != '\0') {
        json_object_begin(w, "key");
        json_put_string(w, "id", c->key.id);
        if (with_secrets)
            json_put_string(w, "secret", c->key.secret);
        json_object_end(w);
    }
    if (with_secrets && c->logins.size > 0)
        json_put_raw(w, "logins", slice_of(c->logins.data, c->logins.size));
    if (with_secrets)
        return;
    json_array_begin(w, "logins");
    for (size_t i = 0; i < LOGIN_ROLES; i++)
        if (login_of_role(slice_of(c->logins.data, c->logins.size), login_role(i), &login))
            json_put_string(w, NULL, login_role(i));
    json_array_end(w);
    explicit_bzero(&login, sizeof login);
}

enum ctl_exit
context_save(const struct options *o, const struct context *c)
{
    char path[PATH_MAX];
    struct bytes json = {.is_secret = true};
    struct json_writer w;
    enum ctl_exit code = check_name(o, c->name);
    if (code == CTL_DONE)
        code = make_dirs(o);
    if (code != CTL_DONE)
        return code;
    context_path(c->name, path, sizeof path);
    json_write_begin(&w, &json);
    json_object_begin(&w, NULL);
    put_context(&w, c, true);
    json_object_end(&w);
    bytes_put_u8(&json, '\n');
    code = write_private(o, path, slice_of(json.data, json.size));
    bytes_fini(&json);
    return code;
}

enum ctl_exit
context_select(const struct options *o, const char *name)
{
    char path[PATH_MAX];
    struct bytes line = {0};
    dir_path("/current", path, sizeof path);
    bytes_printf(&line, "%s\n", name);
    enum ctl_exit code = write_private(o, path, slice_of(line.data, line.size));
    bytes_fini(&line);
    return code;
}

static int
compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* Appends the sorted names of all contexts in 65-byte slots, and returns their
 * number. */
static size_t
list_names(struct bytes *out)
{
    char path[PATH_MAX];
    size_t count = 0;
    dir_path("/contexts", path, sizeof path);
    DIR *dir = path[0] != '\0' ? opendir(path) : NULL;
    const struct dirent *entry;
    while (dir != NULL && (entry = readdir(dir)) != NULL) {
        size_t size = strlen(entry->d_name);
        if (size < 6 || size - 5 > NAME_MAX_BYTES || entry->d_name[0] == '.' ||
            strcmp(entry->d_name + size - 5, ".json") != 0)
            continue;
        char *name = (char *)bytes_extend(out, NAME_MAX_BYTES + 1);
        memset(name, 0, NAME_MAX_BYTES + 1);
        memcpy(name, entry->d_name, size - 5);
        count++;
    }
    if (dir != NULL)
        (void)closedir(dir);
    if (count > 0)
        qsort(out->data, count, NAME_MAX_BYTES + 1, compare_names);
    return count;
}

static bool
have_common_url(const char *left, const char *right)
{
    struct slice a, b;
    while (dial_next_url(&left, &a))
        for (const char *at = right; dial_next_url(&at, &b);)
            if (slice_equal(a, b))
                return true;
    return false;
}

enum ctl_exit
context_replace_key(const struct options *o,
                    const char *urls,
                    const struct admin_key *old_key,
                    const struct admin_key *new_key)
{
    struct bytes names = {0};
    enum ctl_exit code = CTL_DONE;
    size_t count = list_names(&names);
    for (size_t i = 0; i < count && code == CTL_DONE; i++) {
        struct context c;
        ctl_silence(o, true);
        enum ctl_exit loaded =
            context_load(o, (const char *)names.data + i * (NAME_MAX_BYTES + 1), &c);
        ctl_silence(o, false);
        if (loaded != CTL_DONE)
            continue;
        bool has_old_key =
            strcmp(c.key.id, old_key->id) == 0 && strcmp(c.key.secret, old_key->secret) == 0;
        if (has_old_key && !have_common_url(c.url, urls)) {
            ctl_note(o,
                     "the context '%s' keeps the old secret, because it has other URLs: if it is "
                     "for this cluster, run 'holdfastctl context set %s --key-file FILE'",
                     c.name, c.name);
        } else if (has_old_key) {
            c.key = *new_key;
            code = context_save(o, &c);
            if (code == CTL_DONE)
                ctl_note(o, "the context '%s' now has the new secret", c.name);
        }
        context_fini(&c);
    }
    bytes_fini(&names);
    return code;
}

static void
list_one(const struct options *o,
         const char *name,
         const char *current,
         struct json_writer *w,
         struct grid *g)
{
    struct context c;
    bool is_used = strcmp(name, current) == 0;
    if (context_load(o, name, &c) != CTL_DONE)
        return; /* context_load() has printed the error. */
    json_object_begin(w, NULL);
    json_put_string(w, "context", name);
    json_put_bool(w, "used", is_used);
    put_context(w, &c, false);
    json_object_end(w);
    grid_put_text(g, is_used ? "*" : "");
    grid_put_text(g, name);
    grid_put_text(g, c.url);
    grid_put_text(g, c.host);
    context_fini(&c);
}

enum ctl_exit
ctl_context_list(const struct options *o, char **argv)
{
    char current[NAME_MAX_BYTES + 1];
    struct bytes names = {0};
    struct ctl_result r;
    struct grid g;
    ctl_result_init(&r);
    (void)argv;
    read_current(current, sizeof current);
    grid_init(&g, 4, 0);
    grid_put_text(&g, "");
    grid_put_text(&g, "name");
    grid_put_text(&g, "url");
    grid_put_text(&g, "host");
    json_array_begin(&r.w, "contexts");
    size_t count = list_names(&names);
    for (size_t i = 0; i < count; i++)
        list_one(o, (const char *)names.data + i * (NAME_MAX_BYTES + 1), current, &r.w, &g);
    json_array_end(&r.w);
    grid_write(&g, terminal_width(STDOUT_FILENO), &r.text);
    (void)ctl_result_end(o, &r, CTL_DONE);
    grid_fini(&g);
    bytes_fini(&names);
    return CTL_DONE;
}

static void
print_context(const struct options *o, const struct context *c)
{
    struct ctl_result r;
    struct client_login login;
    ctl_result_init(&r);
    json_put_string(&r.w, "context", c->name);
    put_context(&r.w, c, false);
    bytes_printf(&r.text, "context %s: %s", c->name, c->url);
    if (c->host[0] != '\0')
        bytes_printf(&r.text, "\nhost    %s", c->host);
    if (c->ca[0] != '\0')
        bytes_printf(&r.text, "\nca      %s", c->ca);
    if (c->key.id[0] != '\0')
        bytes_printf(&r.text, "\nkey     %s", c->key.id);
    bytes_put_text(&r.text, "\nlogins ");
    for (size_t i = 0; i < LOGIN_ROLES; i++)
        if (login_of_role(slice_of(c->logins.data, c->logins.size), login_role(i), &login))
            bytes_printf(&r.text, " %s", login_role(i));
    explicit_bzero(&login, sizeof login);
    if (c->logins.size == 0)
        bytes_put_text(&r.text, " none");
    (void)ctl_result_end(o, &r, CTL_DONE);
}

enum ctl_exit
ctl_context_show(const struct options *o, char **argv)
{
    struct context c;
    char current[NAME_MAX_BYTES + 1];
    read_current(current, sizeof current);
    if (argv[0] == NULL && current[0] == '\0')
        return ctl_fail(o, CTL_NOT_FOUND, "no context is in use");
    enum ctl_exit code = context_load(o, argv[0], &c);
    if (code != CTL_DONE)
        return code;
    print_context(o, &c);
    context_fini(&c);
    return CTL_DONE;
}

enum ctl_exit
ctl_context_use(const struct options *o, char **argv)
{
    struct context c;
    enum ctl_exit code = context_load(o, argv[0], &c);
    if (code != CTL_DONE)
        return code;
    code = context_select(o, argv[0]);
    if (code == CTL_DONE)
        print_context(o, &c);
    context_fini(&c);
    return code;
}

/* Copies text to out. Returns false if it is too long or not valid UTF-8. */
static bool
copy_text(const char *text, char *out, size_t size)
{
    size_t length = strlen(text);
    if (length >= size || !utf8_is_valid(slice_of(text, length)))
        return false;
    memcpy(out, text, length + 1);
    return true;
}

/* Applies the command's options to c. */
static enum ctl_exit
change_context(const struct options *o, struct context *c)
{
    char path[PATH_MAX];
    enum ctl_exit code = o->url != NULL ? context_check_urls(o, o->url) : CTL_DONE;
    if (code != CTL_DONE)
        return code;
    if (o->url != NULL && !copy_text(o->url, c->url, sizeof c->url))
        return ctl_fail(o, CTL_USAGE, "--url is too long or is not UTF-8 text");
    if (o->host != NULL && !copy_text(o->host, c->host, sizeof c->host))
        return ctl_fail(o, CTL_USAGE, "--host is too long or is not UTF-8 text");
    if (o->ca != NULL && realpath(o->ca, path) == NULL)
        return ctl_fail_file(o, o->ca);
    if (o->ca != NULL && !copy_text(path, c->ca, sizeof c->ca))
        return ctl_fail(o, CTL_USAGE, "--ca is too long or is not UTF-8 text");
    code = context_check_secret(o, c->url);
    if (code == CTL_DONE && o->login_file != NULL)
        code = login_merge_file(o, o->login_file, &c->logins);
    if (code == CTL_DONE && o->key_file != NULL)
        code = admin_key_read(o, o->key_file, &c->key);
    return code;
}

enum ctl_exit
ctl_context_set(const struct options *o, char **argv)
{
    struct context c = {.url = ""};
    enum ctl_exit code = check_name(o, argv[0]);
    if (code == CTL_DONE && context_exists(argv[0]))
        code = context_load(o, argv[0], &c);
    if (code == CTL_DONE)
        (void)snprintf(c.name, sizeof c.name, "%s", argv[0]);
    if (code == CTL_DONE && o->url == NULL && c.url[0] == '\0')
        code = ctl_fail(o, CTL_USAGE, "a new context needs --url");
    if (code == CTL_DONE)
        code = change_context(o, &c);
    if (code == CTL_DONE)
        code = context_save(o, &c);
    if (code == CTL_DONE)
        print_context(o, &c);
    context_fini(&c);
    return code;
}

static void
print_deleted(const struct options *o, const char *name, bool was_used)
{
    struct ctl_result r;
    ctl_result_init(&r);
    json_put_string(&r.w, "context", name);
    json_put_bool(&r.w, "deleted", true);
    json_put_bool(&r.w, "used", was_used);
    bytes_printf(&r.text, "context %s is deleted%s", name,
                 was_used ? "; no context is in use now" : "");
    (void)ctl_result_end(o, &r, CTL_DONE);
}

enum ctl_exit
ctl_context_delete(const struct options *o, char **argv)
{
    char path[PATH_MAX];
    char current[NAME_MAX_BYTES + 1];
    enum ctl_exit code = check_name(o, argv[0]);
    if (code != CTL_DONE)
        return code;
    context_path(argv[0], path, sizeof path);
    if (unlink(path) != 0)
        return errno == ENOENT ? ctl_fail(o, CTL_NOT_FOUND, "there is no context '%s'", argv[0])
                               : ctl_fail_file(o, path);
    read_current(current, sizeof current);
    dir_path("/current", path, sizeof path);
    if (strcmp(current, argv[0]) == 0 && unlink(path) != 0 && errno != ENOENT)
        return ctl_fail(o, CTL_DENIED, "%s: %s", path, strerror(errno));
    print_deleted(o, argv[0], strcmp(current, argv[0]) == 0);
    return CTL_DONE;
}
