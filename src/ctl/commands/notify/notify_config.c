/* Parses the file of --config, and checks the variables. */
#include "ctl/commands/notify/notify_config.h"

#include "base/text_file.h"
#include "base/tls/pem_fault.h"
#include "base/user/secret.h"
#include "ctl/cli/exit.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FILE_MAX_BYTES 65536
#define BLANKS         " \t\r"

/* Returns a different bit for each variable that the file may set, and 0 for any other name. */
static unsigned
bit_of(const char *name)
{
    static const char *const names[] = {
        "HOLDFAST_ADMIN_URL",     "HOLDFAST_ACCESS_KEY",  "HOLDFAST_CA",
        "HOLDFAST_HOST",          "HOLDFAST_SMTP_URL",    "HOLDFAST_SMTP_USER",
        "HOLDFAST_SMTP_PASSWORD", "HOLDFAST_MAIL_FROM",   "HOLDFAST_MAIL_TO",
        "HOLDFAST_WEBHOOK_URL",   "HOLDFAST_CONSOLE_URL", "HOLDFAST_NOTIFY_CA",
        "HOLDFAST_NOTIFY_SEND",   "https_proxy",          "no_proxy",
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (strcmp(name, names[i]) == 0)
            return 1u << i;
    return 0;
}

static char *
trim(char *text)
{
    text += strspn(text, BLANKS);
    for (size_t size = strlen(text); size > 0 && strchr(BLANKS, text[size - 1]) != NULL;)
        text[--size] = '\0';
    return text;
}

/* Sets the variable of a line NAME=VALUE, and adds its bit to *seen. */
static enum ctl_exit
load_line(const struct options *o, unsigned number, char *line, unsigned *seen)
{
    line = trim(line);
    if (line[0] == '\0' || line[0] == '#')
        return CTL_DONE;
    const char *name = trim(strsep(&line, "="));
    /* Any other text could be a part of a secret. */
    bool is_name = bit_of(name) != 0 || slice_begins_with(slice_from_text(name), "HOLDFAST_");
    if (line == NULL || !is_name)
        return ctl_fail(o, CTL_USAGE,
                        "%s:%u: the line must be HOLDFAST_NAME=VALUE, or begin with #", o->config,
                        number);
    if (bit_of(name) == 0 || (*seen & bit_of(name)) != 0)
        return ctl_fail(o, CTL_USAGE, "%s:%u: %.*s %s", o->config, number, (int)strcspn(name, " :"),
                        name,
                        bit_of(name) == 0 ? "is not a setting of notify: see holdfastctl(8)"
                                          : "is set twice: separate several values with commas");
    *seen |= bit_of(name);
    char *value = trim(line);
    size_t size = strlen(value);
    if (size >= 2 && (value[0] == '\'' || value[0] == '"') && value[size - 1] == value[0]) {
        value[size - 1] = '\0';
        value++;
    } else if (secret_has_comment(slice_from_text(value))) {
        return ctl_fail(o, CTL_USAGE,
                        "%s:%u: a # comment follows the value: move it to its own line, or put "
                        "the whole value in quotes",
                        o->config, number);
    }
    return setenv(name, value, 1) == 0 ? CTL_DONE : ctl_fail_file(o, o->config);
}

enum ctl_exit
notify_config_load(const struct options *o)
{
    struct bytes text = {.is_secret = true};
    enum ctl_exit code = CTL_DONE;
    enum status st = text_file_read(o->config, FILE_MAX_BYTES, &text);
    if (st == ST_RANGE)
        code = ctl_fail(o, CTL_USAGE, "%s: the file exceeds %d bytes", o->config, FILE_MAX_BYTES);
    else if (st != ST_OK)
        code = ctl_fail(o, CTL_USAGE, "--config: %s: %s", o->config, text_file_error(st));
    unsigned seen = 0;
    char *rest = (char *)text.data;
    for (unsigned number = 1; code == CTL_DONE && rest != NULL; number++)
        code = load_line(o, number, strsep(&rest, "\n"), &seen);
    bytes_fini(&text);
    return code;
}

static const char *
variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

/* Returns the categories that a list names, or 0 if it is invalid. */
static unsigned
parse_categories(const char *list)
{
    /* The words are in the order of their bits. */
    static const char *const words[] = {"critical",  "dead-letters", "losses",  "tasks",
                                        "failovers", "no-consumer",  "warnings"};
    unsigned all = 0;
    for (size_t size; *(list += strspn(list, ", ")) != '\0'; list += size) {
        unsigned bits = 0;
        size = strcspn(list, ", ");
        for (unsigned i = 0; i < sizeof words / sizeof words[0]; i++)
            if (slice_equal_text(slice_of(list, size), words[i]) ||
                slice_equal_text(slice_of(list, size), "all"))
                bits |= 1u << i;
        if (bits == 0)
            return 0;
        all |= bits;
    }
    return all;
}

/* Adds the addresses of a list, which commas or spaces separate. Returns what is wrong, or NULL. */
static const char *
add_recipients(struct notify_config *c, const char *list)
{
    static const char not_plain[] =
        "HOLDFAST_MAIL_TO must be plain addresses, such as ann@example.net,bob@example.net";
    while (list != NULL && *(list += strspn(list, ", ")) != '\0') {
        struct slice address = slice_of(list, strcspn(list, ", "));
        list += address.size;
        if (!outgoing_is_address(address))
            return not_plain;
        bool is_repeated = false;
        for (size_t i = 0; i < c->recipient_count; i++)
            is_repeated |= slice_equal_text(address, c->recipients[i]);
        if (is_repeated)
            continue;
        if (c->recipient_count == NOTIFY_RECIPIENTS_MAX)
            return "HOLDFAST_MAIL_TO has too many addresses: use a mailing list";
        memcpy(c->recipients[c->recipient_count++], address.data, address.size);
    }
    return c->recipient_count == 0 ? not_plain : NULL;
}

/* Reads the recipients. Returns what is wrong with the mail settings, or NULL. */
static const char *
check_mail(struct notify_config *c)
{
    const struct outgoing *mail = &c->mail;
    const char *to = variable("HOLDFAST_MAIL_TO");
    if (mail->url == NULL)
        return to != NULL ? "HOLDFAST_MAIL_TO also needs HOLDFAST_SMTP_URL" : NULL;
    if (!outgoing_is_smtp_url(mail->url))
        return "HOLDFAST_SMTP_URL must be smtp://HOST:PORT for STARTTLS or smtps://HOST:PORT for "
               "TLS. A login belongs in HOLDFAST_SMTP_USER and HOLDFAST_SMTP_PASSWORD";
    if ((mail->user == NULL) != (mail->password == NULL))
        return "a login needs both HOLDFAST_SMTP_USER and HOLDFAST_SMTP_PASSWORD";
    if (mail->from == NULL || !outgoing_is_address(slice_from_text(mail->from)))
        return "HOLDFAST_MAIL_FROM must be one plain address, such as holdfast@example.net";
    return add_recipients(c, to);
}

static const char *
check(struct notify_config *c)
{
    const char *wrong = check_mail(c);
    if (wrong != NULL)
        return wrong;
    if (c->mail.url == NULL && c->webhook.url == NULL)
        return "there is no destination: set HOLDFAST_SMTP_URL or HOLDFAST_WEBHOOK_URL, in the "
               "environment or in the file of --config";
    if (c->webhook.url != NULL && !outgoing_is_webhook_url(c->webhook.url))
        return "HOLDFAST_WEBHOOK_URL must be an https or http URL";
    if (c->console_url != NULL && !outgoing_is_webhook_url(c->console_url))
        return "HOLDFAST_CONSOLE_URL must be an https or http URL";
    if (c->categories == 0)
        return "--send and HOLDFAST_NOTIFY_SEND take a list of critical, dead-letters, losses, "
               "tasks, failovers, no-consumer, warnings and all";
    return NULL;
}

enum ctl_exit
notify_config_get(const struct options *o, struct notify_config *ret)
{
    const char *ca = variable("HOLDFAST_NOTIFY_CA");
    const char *send = o->send != NULL ? o->send : variable("HOLDFAST_NOTIFY_SEND");
    *ret = (struct notify_config){
        .mail = {.url = variable("HOLDFAST_SMTP_URL"),
                 .ca = ca,
                 .user = variable("HOLDFAST_SMTP_USER"),
                 .password = variable("HOLDFAST_SMTP_PASSWORD"),
                 .from = variable("HOLDFAST_MAIL_FROM")},
        .webhook = {.url = variable("HOLDFAST_WEBHOOK_URL"), .ca = ca},
        .console_url = variable("HOLDFAST_CONSOLE_URL"),
        .send = send != NULL ? send : "critical,dead-letters,losses,tasks,failovers,no-consumer",
    };
    ret->categories = parse_categories(ret->send);
    const char *wrong = check(ret);
    if (wrong != NULL)
        return ctl_fail(o, CTL_USAGE, "%s", wrong);
    if (ca != NULL && access(ca, R_OK) != 0)
        return ctl_fail(o, CTL_USAGE, "HOLDFAST_NOTIFY_CA: %s: %s", ca, strerror(errno));
    if (ca != NULL && (wrong = pem_find_fault(ca, false)) != NULL)
        return ctl_fail(o, CTL_USAGE, "HOLDFAST_NOTIFY_CA: %s: %s", ca, wrong);
    return CTL_DONE;
}
