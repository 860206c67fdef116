/* Implements notify, which polls a cluster and sends mail or posts to a webhook.
 *
 * The webhook and each mail address are separate destinations. Each has its own position, notices and
 * file, so one that fails neither stops nor repeats the messages of the others. One round does this
 * for each destination:
 *
 *   1. It reads the problems, and the notifications after its position.
 *   2. If a message is due (notices.h), it sends one. After a failure, it tries again later, unless
 *      the destination refuses only this text.
 *   3. It saves its problems, and the position up to which everything has been reported.
 *
 * A crash between steps 2 and 3 repeats a message. No failure of the cluster, a destination or the
 * file ends the command, because nobody would hear of that. */
#include "ctl/commands/commands.h"

#include "base/crc32c.h"
#include "base/file.h"
#include "base/minmax.h"
#include "base/now.h"
#include "base/text/text.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/exit.h"
#include "ctl/cli/interrupt.h"
#include "ctl/commands/notify/notice_text.h"
#include "ctl/commands/notify/notify_config.h"
#include "ctl/transport/https.h"
#include "ctl/transport/socket.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define GRACE_SECS   120
#define POLL_DIVISOR 24 /* The pause between two polls is this fraction of the grace period. */
#define POLL_MAX_MS  5000
#define PAGES_MAX    1000 /* The pages of one poll. They hold more events than a cluster stores. */
#define FILE_MAX_BYTES (64u << 20)

/* The number and the time of an event. Another cluster can have the number, but not the pair. */
struct position {
    bool is_known; /* False until the first poll, which starts after the newest event. */
    uint64_t number;
    uint64_t at_ms;
};

struct destination {
    const char *name;
    const char *recipient; /* The mail address, or NULL for the webhook. */
    char path[PATH_MAX];
    struct notices notices;
    struct position read;
    struct position reported;
    uint64_t from_ms;   /* Unless it is 0, a restored cluster is being searched from this time. */
    uint64_t retry_ms;  /* The monotonic time before which no message is sent. */
    uint64_t pause_ms;  /* The last pause after a failure, or 0. */
    struct bytes saved; /* The contents of the file. */
    bool
        is_corrupt; /* True while an unreadable file is kept, because no message has reported it. */
    bool is_unsaved; /* True while a failure to write the file has been logged. */
};

struct notifier {
    const struct options *o;
    struct notify_config config;
    struct destination destinations[1 + NOTIFY_RECIPIENTS_MAX];
    size_t count;
    size_t turn; /* The destination that is tried first, modulo `count`. */
    uint64_t grace_ms;
    int dir_fd;
    char cluster[80];
    char console_url[HTTPS_NAME_BYTES + 16]; /* Used unless the configuration has one. */
    char failure[1024];                      /* Why the last request has failed. */
    bool is_failing; /* True while a failure of the polls has been logged. */
};

static uint64_t
wall_ms(void)
{
    return 1000 * (uint64_t)time(NULL);
}

static void
add_own_event(struct notices *s, const char *action, uint64_t count)
{
    char event[160];
    (void)snprintf(event, sizeof event,
                   "{\"at_ms\":%" PRIu64 ",\"action\":\"%s\",\"details\":{\"count\":%" PRIu64 "}}",
                   wall_ms(), action, count);
    notices_add_event(s, slice_from_text(event), now_monotonic_ms());
}

/* --- The cluster --- */

/* Sends a command without printing anything. On failure, stores the cause in n->failure and returns
 * the exit code. The caller releases the reply in either case. */
static enum ctl_exit
ask(struct notifier *n, const char *const *words, struct control_reply *ret_reply)
{
    struct options plain = control_plain_options(n->o);
    plain.is_json = false;
    *ret_reply = (struct control_reply){.exit = CTL_FAILED};
    ctl_silence(&plain, true);
    enum ctl_exit code = control_request(&plain, words, ret_reply);
    if (code == CTL_DONE && ret_reply->exit != CTL_DONE)
        code = control_print(&plain, ret_reply);
    ctl_silence(&plain, false);
    if (code != CTL_DONE)
        (void)snprintf(n->failure, sizeof n->failure, "%.960s%s", plain.state->silenced,
                       strstr(plain.state->silenced, "--ca ") != NULL ? ". HOLDFAST_CA sets --ca"
                                                                      : "");
    return code;
}

/* Links to the admin port that has just answered, or to that of the local node. */
static void
find_console(struct notifier *n)
{
    const struct https_target *https = n->o->state->https;
    struct control_reply reply = {.exit = CTL_FAILED};
    struct json_object listener;
    char host[256] = "";
    json_object_init(&listener);
    if (https != NULL && https->host != NULL) {
        (void)snprintf(n->console_url, sizeof n->console_url, "https://%s%s", https->host,
                       strrchr(https->name, ':'));
    } else if (https != NULL) {
        (void)snprintf(n->console_url, sizeof n->console_url, "https://%s", https->name);
    } else if (gethostname(host, sizeof host - 1) == 0 &&
               ask(n, WORDS("node", "ports"), &reply) == CTL_DONE) {
        struct slice rest = reply_array(&reply.fields, "listeners");
        for (struct slice text; rest.size > 0 && reply_next(&rest, &text);)
            if (reply_parse(text, &listener) &&
                slice_equal_text(reply_text(&listener, "key"), "admin-listen"))
                (void)snprintf(n->console_url, sizeof n->console_url, "https://%s:%" PRIu64, host,
                               reply_u64(&listener, "port"));
    }
    json_object_fini(&listener);
    control_reply_fini(&reply);
}

static enum ctl_exit
ask_for_problems(struct notifier *n, struct control_reply *ret_reply)
{
    enum ctl_exit code = ask(n, WORDS("problem", "list"), ret_reply);
    if (code == CTL_DONE) {
        (void)reply_copy_text(&ret_reply->fields, "cluster_name", n->cluster, sizeof n->cluster);
        find_console(n);
    }
    return code;
}

/* Takes the events of a page and advances the position. Returns true if another page follows. */
static bool
take_page(struct destination *d, const struct json_object *page)
{
    const struct position last = {true, reply_u64(page, "last"), reply_u64(page, "last_ms")};
    uint64_t after_ms = reply_u64(page, "after_ms");
    struct slice rest = reply_array(page, "events");
    if (d->read.number > last.number || (after_ms != 0 && after_ms != d->read.at_ms)) {
        add_own_event(&d->notices, "notify.restored", 0);
        d->from_ms = d->read.at_ms + 1;
        d->read.number = 0;
        return true;
    }
    if (reply_bool(page, "restored") && d->from_ms == 0)
        add_own_event(&d->notices, "notify.restored", 0);
    if (reply_u64(page, "evicted") > 0 && d->from_ms == 0)
        add_own_event(&d->notices, "notify.gap", reply_u64(page, "evicted"));
    for (struct slice event; rest.size > 0 && reply_next(&rest, &event);)
        notices_add_event(&d->notices, event, now_monotonic_ms());
    if (!d->read.is_known)
        d->reported = last;
    d->read = last;
    if (!reply_bool(page, "more"))
        d->from_ms = 0;
    return reply_bool(page, "more");
}

static enum ctl_exit
read_events(struct notifier *n, struct destination *d)
{
    enum ctl_exit code = CTL_DONE;
    bool has_more = true;
    for (int i = 0; i < PAGES_MAX && has_more && !interrupt_is_pending(); i++) {
        struct control_reply page;
        char query[128];
        (void)snprintf(query, sizeof query,
                       "{\"cmd\":\"notifications\",\"after\":%" PRIu64 ",\"from_ms\":%" PRIu64 "}",
                       d->read.is_known ? d->read.number : (uint64_t)INT64_MAX, d->from_ms);
        code = ask(n, WORDS("admin", "events", query), &page);
        has_more = code == CTL_DONE && take_page(d, &page.fields);
        control_reply_fini(&page);
    }
    return code;
}

static void
put_failure(const struct notifier *n, enum ctl_exit code, struct json_writer *w)
{
    char host[256] = "";
    char text[sizeof host + 64];
    /* A node stops accepting access keys some seconds after it has lost its leader. */
    if (strstr(n->failure, HTTPS_NO_NODE) != NULL) {
        json_put_string(w, "kind", "no-leader");
        json_put_string(
            w, "text",
            "The nodes that answer have no leader, so they cannot accept or deliver messages.");
        json_put_text(w, "cause", utf8_prefix(slice_from_text(n->failure), sizeof n->failure));
        json_put_string(w, "next",
                        "Start the nodes that are down, or repair the network between them. "
                        "'holdfastctl problems' on a running node names them.");
        return;
    }
    (void)gethostname(host, sizeof host - 1);
    (void)snprintf(text, sizeof text, "holdfastctl notify on %s cannot read from the cluster.",
                   host);
    json_put_string(w, "kind", code == CTL_DENIED ? "access-denied" : "unreachable");
    json_put_text(w, "text", utf8_prefix(slice_from_text(text), sizeof text));
    json_put_text(w, "cause", utf8_prefix(slice_from_text(n->failure), sizeof n->failure));
    json_put_string(w, "next",
                    code == CTL_DENIED
                        ? "Check its access key. Until then, nothing else is reported."
                        : "Start the nodes that are down, or repair the network. Until then, "
                          "nothing else is reported.");
}

/* Replaces a reply with one whose only problem is the failure of the last request. */
static void
describe_failure(const struct notifier *n, enum ctl_exit code, struct control_reply *reply)
{
    struct json_writer w;
    bytes_clear(&reply->json);
    json_write_begin(&w, &reply->json);
    json_object_begin(&w, NULL);
    json_array_begin(&w, "problems");
    json_object_begin(&w, NULL);
    json_put_string(&w, "severity", "critical");
    put_failure(n, code, &w);
    json_object_end(&w);
    json_array_end(&w);
    json_object_end(&w);
    (void)reply_parse(slice_of(reply->json.data, reply->json.size), &reply->fields);
}

static void
poll_cluster(struct notifier *n)
{
    struct control_reply reply;
    enum ctl_exit code = ask_for_problems(n, &reply);
    bool has_leader = code == CTL_DONE && reply_u64(&reply.fields, "leader") != 0;
    for (size_t i = 0; i < n->count && has_leader && code == CTL_DONE; i++)
        code = read_events(n, &n->destinations[i]);
    if (code != CTL_DONE)
        describe_failure(n, code, &reply);
    /* A node that is ready may belong to another cluster, so the next poll asks another. */
    if (code != CTL_DONE && n->o->state->https != NULL)
        n->o->state->https->next_address++;
    if (!interrupt_is_pending()) {
        if (code != CTL_DONE && !n->is_failing)
            ctl_note(n->o, "cannot read from the cluster, and will keep trying: %s", n->failure);
        if (code == CTL_DONE && n->is_failing)
            ctl_note(n->o, "the cluster answers again");
        n->is_failing = code != CTL_DONE;
        for (size_t i = 0; i < n->count; i++)
            notices_observe(&n->destinations[i].notices, &reply.fields, now_monotonic_ms(),
                            wall_ms());
    }
    control_reply_fini(&reply);
}

/* --- Messages --- */

static void
print_sent(const struct options *o, const struct destination *d, struct slice subject)
{
    struct ctl_result r;
    ctl_result_init(&r);
    json_put_string(&r.w, "destination", d->name);
    bytes_printf(&r.text, "sent by %s", d->name);
    if (d->recipient != NULL) {
        json_put_string(&r.w, "recipient", d->recipient);
        bytes_printf(&r.text, " to %s", d->recipient);
    }
    json_put_text(&r.w, "subject", subject);
    json_object_end(&r.w);
    bytes_printf(&r.text, ": %.*s", SLICE_ARGS(subject));
    ctl_reply_line(o, slice_of(r.json.data, r.json.size), slice_of(r.text.data, r.text.size));
    bytes_fini(&r.json);
    bytes_fini(&r.text);
}

/* Reports the pending notices, and prints the outcome. */
static enum outgoing_result
send_message(const struct notifier *n, const struct destination *d, const struct notices *s)
{
    const char *console_url =
        n->config.console_url != NULL ? n->config.console_url : n->console_url;
    struct notice_text t;
    struct bytes data = {0};
    struct bytes error = {0};
    enum outgoing_result result = OUTGOING_SENT;
    notice_text_init(&t, s, n->cluster, console_url);
    struct slice subject = slice_of(t.subject.data, t.subject.size);
    if (d->recipient != NULL) {
        notice_text_put_mail(&t, &data);
        result = outgoing_mail(&n->config.mail, d->recipient, subject,
                               slice_of(data.data, data.size), &error);
        if (result != OUTGOING_SENT)
            (void)ctl_fail(n->o, CTL_FAILED, "cannot send by mail to %s through %s: %.*s",
                           d->recipient, n->config.mail.url,
                           SLICE_ARGS(slice_of(error.data, error.size)));
    } else {
        notice_text_put_webhook(&t, s, n->cluster, outgoing_service_of(n->config.webhook.url),
                                &data);
        result = outgoing_post(&n->config.webhook, slice_of(data.data, data.size), &error);
        if (result != OUTGOING_SENT)
            (void)ctl_fail(n->o, CTL_FAILED, "cannot send by webhook: %.*s",
                           SLICE_ARGS(slice_of(error.data, error.size)));
    }
    if (result == OUTGOING_SENT)
        print_sent(n->o, d, subject);
    notice_text_fini(&t);
    bytes_fini(&data);
    bytes_fini(&error);
    return result;
}

/* Sends a few fixed words in place of a refused message, whose notices would otherwise be in every later
 * one. If these are refused too, the text was not the cause, and the notices must wait. */
static enum outgoing_result
send_substitute(const struct notifier *n, const struct destination *d)
{
    struct notices s;
    notices_init(&s, n->config.categories, n->grace_ms);
    add_own_event(&s, "notify.refused", 0);
    enum outgoing_result result = send_message(n, d, &s);
    notices_fini(&s);
    return result;
}

/* If the mail server fails, all addresses pause, because each would cost a timeout or a failed login.
 * The next address then goes first, in case only this one causes the failure. round_ms is the start
 * of the round, so that the pause cannot end between two addresses. */
static void
send_if_due(struct notifier *n, struct destination *d, uint64_t round_ms)
{
    if (round_ms < d->retry_ms || !notices_are_due(&d->notices, now_monotonic_ms()))
        return;
    enum outgoing_result result = send_message(n, d, &d->notices);
    if (result == OUTGOING_REFUSED)
        result = send_substitute(n, d);
    if (result == OUTGOING_SENT) {
        notices_settle(&d->notices, now_monotonic_ms());
        d->pause_ms = 0;
        return;
    }
    d->pause_ms = clamp_u64(2 * d->pause_ms, n->grace_ms / 8, n->grace_ms);
    d->retry_ms = now_monotonic_ms() + d->pause_ms;
    if (result != OUTGOING_FAILED)
        return;
    n->turn = (size_t)(d - n->destinations) + 1;
    for (struct destination *other = n->destinations; other < n->destinations + n->count; other++) {
        if (other->recipient == NULL)
            continue;
        other->retry_ms = d->retry_ms;
        other->pause_ms = d->pause_ms;
    }
}

/* --- Files --- */

static bool
replace_file(const struct notifier *n, const char *path, struct slice text)
{
    char temporary[PATH_MAX + 4];
    (void)snprintf(temporary, sizeof temporary, "%s.new", path);
    (void)unlink(temporary);
    return file_create(temporary, text) == ST_OK && rename(temporary, path) == 0 &&
           fsync(n->dir_fd) == 0;
}

/* Writes the file if its contents have changed. */
static void
save(const struct notifier *n, struct destination *d)
{
    struct bytes text = {0};
    struct json_writer w;
    if (d->from_ms == 0 && !notices_have_events(&d->notices))
        d->reported = d->read;
    d->is_corrupt &= notices_have_events(&d->notices);
    if (d->is_corrupt)
        return;
    json_write_begin(&w, &text);
    json_object_begin(&w, NULL);
    json_put_string(&w, "cluster", n->cluster);
    json_put_string(&w, "console", n->console_url);
    if (d->reported.is_known) {
        json_put_u64(&w, "number", d->reported.number);
        json_put_u64(&w, "at_ms", d->reported.at_ms);
    }
    notices_save(&d->notices, &w);
    json_object_end(&w);
    struct slice contents = slice_of(text.data, text.size);
    bool is_saved = slice_equal(contents, slice_of(d->saved.data, d->saved.size)) ||
                    replace_file(n, d->path, contents);
    if (!is_saved && !d->is_unsaved)
        ctl_note(n->o, "cannot save the position: %s: %s", d->path, strerror(errno));
    d->is_unsaved = !is_saved;
    bytes_clear(&d->saved);
    if (is_saved)
        bytes_put_slice(&d->saved, contents);
    bytes_fini(&text);
}

static enum ctl_exit
load(struct notifier *n, struct destination *d)
{
    struct bytes text = {0};
    struct json_object saved;
    enum ctl_exit code = CTL_DONE;
    json_object_init(&saved);
    enum status st = file_read(d->path, FILE_MAX_BYTES, &text);
    if (st == ST_OK && text.size > 0 && reply_parse(slice_of(text.data, text.size), &saved)) {
        d->read = (struct position){json_find(&saved, "number") != NULL,
                                    reply_u64(&saved, "number"), reply_u64(&saved, "at_ms")};
        d->reported = d->read;
        (void)reply_copy_text(&saved, "cluster", n->cluster, sizeof n->cluster);
        (void)reply_copy_text(&saved, "console", n->console_url, sizeof n->console_url);
        notices_load(&d->notices, &saved, now_monotonic_ms());
    } else if (st != ST_IO) {
        add_own_event(&d->notices, "notify.gap", 0);
        d->is_corrupt = true;
    } else if (errno != ENOENT) {
        code = ctl_fail_file(n->o, d->path);
    }
    json_object_fini(&saved);
    bytes_fini(&text);
    return code;
}

/* Returns true for the file of a mail address that is no longer configured. */
static bool
is_orphan(const struct notifier *n, const char *path)
{
    for (size_t i = 0; i < n->count; i++)
        if (strcmp(path, n->destinations[i].path) == 0)
            return false;
    return fnmatch("/mail-*.json", strrchr(path, '/'), 0) == 0;
}

/* Replaces `oldest` with the contents of the file if it has an earlier position than *at_ms. */
static void
keep_older(const char *path, struct bytes *oldest, uint64_t *at_ms)
{
    struct bytes text = {0};
    struct json_object saved;
    json_object_init(&saved);
    if (file_read(path, FILE_MAX_BYTES, &text) == ST_OK && text.size > 0 &&
        reply_parse(slice_of(text.data, text.size), &saved) &&
        json_find(&saved, "number") != NULL && reply_u64(&saved, "at_ms") < *at_ms) {
        *at_ms = reply_u64(&saved, "at_ms");
        bytes_clear(oldest);
        bytes_put(oldest, text.data, text.size);
    }
    json_object_fini(&saved);
    bytes_fini(&text);
}

/* A new address may be the correction of a removed one, so it gets the oldest position of the removed
 * addresses. Their files are then deleted. */
static enum ctl_exit
inherit_positions(const struct notifier *n)
{
    struct dirent **names = NULL;
    struct bytes oldest = {0};
    uint64_t at_ms = UINT64_MAX;
    char path[PATH_MAX];
    enum ctl_exit code = CTL_DONE;
    int count = scandir(n->o->dir, &names, NULL, NULL);
    for (int i = 0; i < count; i++) {
        (void)snprintf(path, sizeof path, "%s/%s", n->o->dir, names[i]->d_name);
        if (is_orphan(n, path))
            keep_older(path, &oldest, &at_ms);
    }
    for (const struct destination *d = n->destinations; d < n->destinations + n->count; d++)
        if (oldest.size > 0 && d->recipient != NULL && access(d->path, F_OK) != 0 &&
            !replace_file(n, d->path, slice_of(oldest.data, oldest.size)))
            code = ctl_fail_file(n->o, d->path);
    for (int i = 0; i < count; i++) {
        (void)snprintf(path, sizeof path, "%s/%s", n->o->dir, names[i]->d_name);
        if (code == CTL_DONE && is_orphan(n, path))
            (void)unlink(path);
        free(names[i]);
    }
    free(names);
    bytes_fini(&oldest);
    return code;
}

static enum ctl_exit
open_directory(struct notifier *n)
{
    const char *dir = n->o->dir;
    if (dir == NULL)
        return ctl_fail(
            n->o, CTL_USAGE,
            "notify needs --dir, a directory in which it keeps its position, or --test");
    if ((mkdir(dir, 0700) != 0 && errno != EEXIST) ||
        (n->dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0 || access(dir, W_OK) != 0)
        return ctl_fail_file(n->o, dir);
    if (flock(n->dir_fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return ctl_fail(n->o, CTL_EXISTS, "%s: another holdfastctl notify uses this directory",
                        dir);
    return CTL_DONE;
}

/* --- The command --- */

/* Prints a note if the access key hides the nodes. Fails like ask() if it hides everything. */
static enum ctl_exit
check_key(struct notifier *n)
{
    struct control_reply reply;
    char allow[4096] = "";
    bool sees_any = false;
    bool sees_all = false;
    if (n->o->state->https == NULL)
        return CTL_DONE;
    if (ask(n, WORDS("key", "self"), &reply) != CTL_DONE ||
        !reply_copy_text(&reply.fields, "allow", allow, sizeof allow))
        sees_any = sees_all = true;
    control_reply_fini(&reply);
    for (char *rule, *rest = allow; (rule = strsep(&rest, " ")) != NULL;) {
        const char *granted = strrchr(rule, ':');
        bool sees = granted != NULL &&
                    (strstr(granted, "monitor") != NULL || strstr(granted, "inspect") != NULL ||
                     strstr(granted, "manage") != NULL || strstr(granted, "admin") != NULL);
        sees_any |= sees;
        sees_all |= sees && granted == rule + 1 && rule[0] == '*';
    }
    if (!sees_any) {
        (void)snprintf(n->failure, sizeof n->failure,
                       "the access key may see no queue: give it the permission monitor, as in "
                       "--allow '*:monitor'");
        return CTL_DENIED;
    }
    if (!sees_all)
        ctl_note(n->o, "the access key sees only some queues, and no nodes: those need *:monitor");
    return CTL_DONE;
}

static enum ctl_exit
run_test(struct notifier *n)
{
    struct control_reply reply;
    enum ctl_exit outcome = CTL_DONE;
    enum ctl_exit code = ask_for_problems(n, &reply);
    control_reply_fini(&reply);
    if (code == CTL_DONE)
        code = check_key(n);
    if (code == CTL_DONE)
        ctl_note(n->o, "would watch the cluster %s for: %s", n->cluster, n->config.send);
    enum outgoing_result result = OUTGOING_SENT;
    for (size_t i = 0; i < n->count && result != OUTGOING_FAILED; i++) {
        add_own_event(&n->destinations[i].notices, "notify.test", code != CTL_DONE);
        result = send_message(n, &n->destinations[i], &n->destinations[i].notices);
        outcome = result == OUTGOING_SENT ? outcome : CTL_FAILED;
    }
    return code == CTL_DONE ? outcome
                            : ctl_fail(n->o, code, "cannot read from the cluster: %s", n->failure);
}

static enum ctl_exit
run_forever(struct notifier *n)
{
    enum ctl_exit code = open_directory(n);
    if (code == CTL_DONE)
        code = inherit_positions(n);
    for (size_t i = 0; i < n->count && code == CTL_DONE; i++)
        code = load(n, &n->destinations[i]);
    interrupt_catch();
    for (bool is_first = true; code == CTL_DONE && !interrupt_is_pending(); is_first = false) {
        poll_cluster(n);
        uint64_t round_ms = now_monotonic_ms();
        for (size_t i = 0, first = n->turn; i < n->count; i++) {
            struct destination *d = &n->destinations[(first + i) % n->count];
            if (!interrupt_is_pending())
                send_if_due(n, d, round_ms);
            save(n, d);
        }
        if (is_first && !n->is_failing)
            ctl_note(n->o, "watching the cluster %s for: %s", n->cluster, n->config.send);
        if (!interrupt_is_pending())
            (void)poll(NULL, 0, (int)min_u64(n->grace_ms / POLL_DIVISOR, POLL_MAX_MS));
    }
    return code;
}

static void
add_destination(struct notifier *n, const char *name, const char *recipient)
{
    struct destination *d = &n->destinations[n->count++];
    *d = (struct destination){.name = name, .recipient = recipient};
    const char *dir = n->o->dir != NULL ? n->o->dir : "";
    /* An address can be too long for a file name, and can contain a slash. */
    if (recipient != NULL)
        (void)snprintf(d->path, sizeof d->path, "%s/mail-%08" PRIx32 ".json", dir,
                       crc32c(0, recipient, strlen(recipient)));
    else
        (void)snprintf(d->path, sizeof d->path, "%s/webhook.json", dir);
    notices_init(&d->notices, n->config.categories, n->grace_ms);
}

enum ctl_exit
ctl_notify(const struct options *o, char **argv)
{
    struct notifier n = {.o = o, .dir_fd = -1};
    (void)argv;
    n.grace_ms = 1000 * (o->given[OPTION_GRACE] ? o->grace_secs : GRACE_SECS);
    enum ctl_exit code = notify_config_get(o, &n.config);
    if (code != CTL_DONE)
        return code;
    if (n.config.webhook.url != NULL)
        add_destination(&n, "webhook", NULL);
    for (size_t i = 0; i < n.config.recipient_count; i++)
        add_destination(&n, "mail", n.config.recipients[i]);
    code = o->is_test ? run_test(&n) : run_forever(&n);
    for (size_t i = 0; i < n.count; i++) {
        notices_fini(&n.destinations[i].notices);
        bytes_fini(&n.destinations[i].saved);
    }
    if (n.dir_fd >= 0)
        (void)close(n.dir_fd);
    return code;
}
