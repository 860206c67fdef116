/* Implements pub, which publishes its argument or each line of standard input.
 *
 * With the client library, the complete lines of a read are sent as a group, and each group is
 * confirmed before the next is sent. A line after a failed one can therefore be stored, so a failure
 * reports the fate of every line. The admin request "addmsg" of a control socket has one message. */
#include "base/json/json_tree.h"
#include "base/mem.h"
#include "base/text/calendar.h"
#include "base/text/text.h"
#include "base/text_file.h"
#include "base/topic_name.h"
#include "client/message.h"
#include "client/publisher.h"
#include "command/attributes.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/interrupt.h"
#include "ctl/commands/admin.h"
#include "ctl/transport/library.h"
#include "ctl/transport/login.h"
#include "rpc/error.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define GROUP_LINES 1000
#define READ_BYTES  (1u << 20)

enum fate { FATE_STORED, FATE_UNCERTAIN, FATE_NOT_STORED };

/* The messages that are sent together. */
struct group {
    size_t count;
    struct holdfast_publication messages[GROUP_LINES];
    struct holdfast_outcome outcomes[GROUP_LINES];
    bool is_uncertain[GROUP_LINES]; /* True if a failed message may be stored. */
};

struct pub {
    const struct options *o;
    struct library library;
    struct group *group;
    uint64_t count;       /* The number of messages before the group, which are all confirmed. */
    size_t longest_bytes; /* The size of the longest line so far. */
    uint64_t at_ms;       /* The value of --at, or 0. */
    struct json_node attribute_tree;
    struct holdfast_attribute *attributes; /* Borrows from attribute_tree. */
};

static const struct {
    const char *name;
    const char *note;
} JOB_RESULTS[] = {
    [HOLDFAST_JOB_CREATED] = {"created", NULL},
    [HOLDFAST_JOB_KEPT] = {"kept", "kept: nothing was stored, because this job is pending"},
    [HOLDFAST_JOB_REPLACED] = {"replaced", "replaced: the pending job with this id was deleted"},
    [HOLDFAST_JOB_IN_FLIGHT] = {"in_flight",
                                "in flight: nothing was stored, because a consumer has this job"},
};

static struct holdfast_publication
publication_of(const struct options *o, struct slice body)
{
    struct holdfast_publication m = {.body = body.data,
                                     .size = body.size,
                                     .is_binary = o->is_binary,
                                     .job_id = o->job_id,
                                     .replaces_job = o->is_replace};
    if (o->given[OPTION_DURABILITY])
        m.durability = o->durability == 0 ? HOLDFAST_ZERO : (int)o->durability;
    if (o->given[OPTION_DELAY])
        m.delay_secs = o->delay_secs == 0 ? HOLDFAST_ZERO : (int)o->delay_secs;
    m.priority = o->priority != NULL ? (uint32_t)strtoul(o->priority, NULL, 10) : 0;
    m.ttl_secs = (uint32_t)o->ttl_secs;
    m.key = o->key;
    m.kind = o->kind;
    m.subject = o->subject;
    m.dedupid = o->dedup_id;
    return m;
}

static enum ctl_exit
send_to_socket(const struct options *o,
               const struct holdfast_publication *m,
               struct holdfast_publish_result *result,
               bool *ret_is_uncertain)
{
    struct admin a;
    admin_init(&a, o);
    json_put_bool(&a.w, "extended", true);
    message_put(&a.w, m);
    enum ctl_exit code = admin_send_request(&a, "addmsg");
    uint16_t refusal = reply_code(&a.fields);
    *ret_is_uncertain = refusal == 0 || failure_kind(refusal) == FAILURE_KIND_SERVER ||
                        failure_kind(refusal) == FAILURE_KIND_DONE;
    if (code == CTL_DONE && !reply_copy_text(&a.fields, "id", result->id, sizeof result->id))
        code = ctl_fail(o, CTL_FAILED, "cannot parse the reply");
    result->is_duplicate = code == CTL_DONE && reply_bool(&a.fields, "duplicate");
    result->had_started = code == CTL_DONE && reply_bool(&a.fields, "started");
    char job[16] = "";
    if (code == CTL_DONE && reply_copy_text(&a.fields, "job", job, sizeof job))
        for (enum holdfast_job_result i = HOLDFAST_JOB_CREATED; i <= HOLDFAST_JOB_IN_FLIGHT; i++)
            if (strcmp(job, JOB_RESULTS[i].name) == 0)
                result->job = i;
    admin_end(&a);
    return code;
}

/* Prints the message id, or the number of recipients in copy mode. The JSON form
 * matches the server's reply. */
static void
print_result(const struct options *o, const struct holdfast_publish_result *result)
{
    char text[HOLDFAST_ID_SIZE];
    char json[128];
    if (o->is_copy) {
        (void)snprintf(text, sizeof text, "%u", result->subscribers);
        (void)snprintf(json, sizeof json, "{\"status\":\"Success.\",\"subscribers\":%s}", text);
    } else if (result->job != HOLDFAST_JOB_NONE) {
        (void)snprintf(text, sizeof text, "%s", result->id);
        (void)snprintf(
            json, sizeof json, "{\"id\":\"%s\",\"status\":\"Success.\",\"job\":\"%s\"%s}", text,
            JOB_RESULTS[result->job].name, result->had_started ? ",\"started\":true" : "");
    } else {
        (void)snprintf(text, sizeof text, "%s", result->id);
        (void)snprintf(json, sizeof json, "{\"id\":\"%s\",\"status\":\"Success.\"%s}", text,
                       result->is_duplicate ? ",\"duplicate\":true" : "");
    }
    ctl_reply_line(o, slice_from_text(json), slice_from_text(text));
    if (result->had_started)
        ctl_note(o, "replaced: the job with this id had started, and its delivery was withdrawn");
    else if (JOB_RESULTS[result->job].note != NULL)
        ctl_note(o, "%s", JOB_RESULTS[result->job].note);
    if (result->is_duplicate)
        ctl_note(o, "duplicate: nothing was stored, and the id is that of the first message");
}

static enum ctl_exit
fail_interrupted(const struct pub *p)
{
    return ctl_fail(p->o, CTL_FAILED, "interrupted by a signal");
}

/* --- Groups of messages --- */

static enum ctl_exit
add_to_group(struct pub *p, struct slice body)
{
    if (!p->o->is_binary && !utf8_is_valid(body))
        return ctl_fail(p->o, CTL_USAGE, "the body is not UTF-8 text: use --binary");
    struct holdfast_publication *m = &p->group->messages[p->group->count++];
    *m = publication_of(p->o, body);
    m->deliver_at_ms = p->at_ms;
    m->attributes = p->attributes;
    m->attribute_count = p->attribute_tree.count;
    return CTL_DONE;
}

/* Publishes the group and prints the confirmed ids. Empties the group unless a message has failed. */
static enum ctl_exit
send_group(struct pub *p)
{
    struct group *g = p->group;
    struct holdfast_error error = {.code = 0};
    enum ctl_exit code = CTL_DONE;
    if (g->count == 0)
        return CTL_DONE;
    if (p->o->state->is_client) {
        (void)publisher_send_many(p->library.client, p->o->queue, g->messages, g->count,
                                  g->outcomes, g->is_uncertain, &error);
    } else {
        g->outcomes[0] = (struct holdfast_outcome){.result.id = ""};
        code = send_to_socket(p->o, g->messages, &g->outcomes[0].result, g->is_uncertain);
        g->outcomes[0].error.code = code != CTL_DONE;
    }
    for (size_t i = 0; i < g->count; i++)
        if (g->outcomes[i].error.code == 0)
            print_result(p->o, &g->outcomes[i].result);
    if (error.code != 0)
        code =
            error.code == HOLDFAST_CLOSED ? fail_interrupted(p) : library_fail(&p->library, &error);
    if (code == CTL_DONE) {
        p->count += g->count;
        g->count = 0;
    }
    return code;
}

static enum ctl_exit
publish_body(struct pub *p, struct slice body)
{
    enum ctl_exit code = add_to_group(p, body);
    if (code == CTL_DONE && (code = send_group(p)) != CTL_DONE && p->group->is_uncertain[0])
        ctl_note(p->o, "the last message may or may not have been published");
    return code;
}

/* --- Standard input --- */

/* Returns the fate of a line, which counts from 1, after the command has failed. */
static enum fate
fate_of(const struct pub *p, uint64_t line)
{
    if (line <= p->count)
        return FATE_STORED;
    uint64_t i = line - p->count - 1;
    if (i >= p->group->count)
        return FATE_NOT_STORED;
    if (p->group->outcomes[i].error.code == 0)
        return FATE_STORED;
    return p->group->is_uncertain[i] ? FATE_UNCERTAIN : FATE_NOT_STORED;
}

/* Reports the fate of every line in ranges, so that a script can resume. */
static void
report_lines(const struct pub *p)
{
    static const char *const names[] = {[FATE_STORED] = "stored",
                                        [FATE_UNCERTAIN] = "may be stored",
                                        [FATE_NOT_STORED] = "not stored"};
    unsigned long long first = 1;
    unsigned long long rest = p->count + p->group->count + 1; /* No line from here on is stored. */
    while (fate_of(p, rest - 1) == FATE_NOT_STORED)
        rest--;
    unsigned long long failed = p->count + 1;
    while (fate_of(p, failed) == FATE_STORED)
        failed++;
    if (rest <= failed + 1) /* Otherwise a resumption at this line could repeat later ones. */
        ctl_note(p->o, "line %llu was not confirmed%s", failed,
                 failed > 1 ? "; all earlier lines were confirmed" : "");
    for (unsigned long long last = p->count > 0 ? p->count : 1; last < rest; last++) {
        if (fate_of(p, last + 1) == fate_of(p, last))
            continue;
        ctl_note(p->o, "lines %llu-%llu: %s", first, last, names[fate_of(p, last)]);
        first = last + 1;
    }
    ctl_note(p->o, "lines %llu-end: %s", rest, names[FATE_NOT_STORED]);
}

/* Adds a line, with its line break if it has one, to the group. Sends the group if that is due. */
static enum ctl_exit
publish_line(struct pub *p, struct slice line)
{
    const struct options *o = p->o;
    bool has_break = line.data[line.size - 1] == '\n';
    bool has_nul = !o->is_binary && !text_file_trim_line(&line, p->count + p->group->count == 0);
    line.size -= o->is_binary && has_break;
    if (!has_break && line.size == 0)
        return CTL_DONE; /* An empty file may still have a byte order mark. */
    enum ctl_exit code = CTL_DONE;
    bool has_cr = !o->is_binary && (text_file_has_inner_cr(line) ||
                                    (!has_break && line.data[line.size - 1] == '\r'));
    if (has_nul || has_cr || (!o->is_binary && !utf8_is_valid(line)))
        code = send_group(p); /* The lines before an invalid one are published. */
    if (code == CTL_DONE && has_nul)
        code = ctl_fail(o, CTL_USAGE, "the line " TEXT_FILE_NUL_RULE ", or use --binary");
    if (code == CTL_DONE && has_cr)
        code = ctl_fail(o, CTL_USAGE, "the line " TEXT_FILE_CR_RULE ", or use --binary");
    if (code == CTL_DONE)
        code = add_to_group(p, line);
    /* No line is sent behind one that may be too large for the queue. */
    bool is_longest = line.size > p->longest_bytes;
    if (is_longest)
        p->longest_bytes = line.size;
    if (code == CTL_DONE && (is_longest || p->group->count == GROUP_LINES || !o->state->is_client))
        code = send_group(p);
    return code;
}

/* Publishes the complete lines of `text` and removes them. At the end of the input, the rest counts
 * as a line. The first `searched` bytes have no line break. */
static enum ctl_exit
publish_text(struct pub *p, struct bytes *text, size_t searched, bool is_end)
{
    enum ctl_exit code = CTL_DONE;
    size_t at = 0;
    while (code == CTL_DONE && at < text->size && !interrupt_is_pending()) {
        const uint8_t *end = memchr(text->data + searched, '\n', text->size - searched);
        if (end == NULL && !is_end)
            break;
        searched = end != NULL ? (size_t)(end + 1 - text->data) : text->size;
        code = publish_line(p, slice_of(text->data + at, searched - at));
        at = searched;
    }
    if (code == CTL_DONE)
        code = send_group(p);
    text->size -= at;
    memmove(text->data, text->data + at, text->size);
    return code;
}

static enum ctl_exit
publish_lines(struct pub *p)
{
    struct bytes text = {0};
    enum ctl_exit code = CTL_DONE;
    bool ignores_hangup = signal(SIGHUP, SIG_IGN) == SIG_IGN; /* As under nohup. */
    interrupt_set_client(p->library.client);
    interrupt_catch();
    if (ignores_hangup)
        (void)signal(SIGHUP, SIG_IGN);
    for (ssize_t got = 1; code == CTL_DONE && got != 0 && !interrupt_is_pending();) {
        size_t searched = text.size;
        bytes_reserve(&text, READ_BYTES);
        if ((got = read(STDIN_FILENO, text.data + text.size, READ_BYTES)) >= 0) {
            text.size += (size_t)got;
            code = publish_text(p, &text, searched, got == 0);
        } else if (errno != EINTR) {
            code = ctl_fail(p->o, CTL_FAILED, "standard input: %s", strerror(errno));
        }
    }
    interrupt_set_client(NULL);
    bytes_fini(&text);
    if (code == CTL_DONE && interrupt_is_pending())
        code = fail_interrupted(p);
    if (code == CTL_DONE && (fflush(stdout) != 0 || ferror(stdout) != 0))
        code = ctl_fail(p->o, CTL_FAILED, "cannot write to standard output");
    if (code != CTL_DONE)
        report_lines(p);
    return code;
}

/* --- The command --- */

/* Contacts the server, so that the command fails before it reads any input. */
static enum ctl_exit
open_transport(struct pub *p)
{
    const struct options *o = p->o;
    if (o->state->is_client) {
        struct holdfast_error error;
        enum ctl_exit code = library_open(&p->library, o, "publisher");
        if (code == CTL_DONE && publisher_log_in(p->library.client, o->queue, &error) != 0)
            code = library_fail(&p->library, &error);
        return code;
    }
    if (o->is_copy)
        return ctl_fail(o, CTL_USAGE,
                        "--copy requires a WebSocket port: use --url wss://HOST:PORT");
    struct options plain = control_plain_options(o);
    struct control_reply reply = {.exit = CTL_FAILED};
    enum ctl_exit code = control_request(&plain, WORDS("node", "ports"), &reply);
    control_reply_fini(&reply);
    return code;
}

/* Returns true if the only argument may be meant as the queue, as in `echo x | holdfastctl pub
 * orders`. Publishing it to a cluster's only queue would discard the input and report success. */
static bool
is_ambiguous(const struct options *o, const char *body)
{
    struct stat input;
    return o->queue == NULL && fstat(STDIN_FILENO, &input) == 0 &&
           (S_ISFIFO(input.st_mode) || S_ISREG(input.st_mode) || isatty(STDIN_FILENO) != 0) &&
           strcmp(body, "-") != 0 && !(o->state->is_client && login_names_queue(o));
}

static enum ctl_exit
read_attributes(struct pub *p)
{
    char error[OPTIONS_ERROR_BYTES];
    struct json_tree_error cause;
    struct json_node *tree = &p->attribute_tree;
    struct bytes json = {0};
    if (p->o->attribute_lines == NULL)
        return CTL_DONE;
    if (!options_put_attributes(p->o, slice_of(NULL, 0), &json, error))
        return ctl_fail(p->o, CTL_USAGE, "%s", error);
    enum status status =
        json_tree_parse(slice_of(json.data, json.size), 1 + OPTIONS_ATTRIBUTES_MAX, tree, &cause);
    bytes_fini(&json);
    if (status != ST_OK)
        return ctl_fail(p->o, CTL_USAGE, "invalid attributes: %s", cause.text);
    p->attributes = mem_calloc(tree->count, sizeof *p->attributes);
    for (uint32_t i = 0; i < tree->count; i++)
        p->attributes[i] =
            (struct holdfast_attribute){tree->children[i].key, tree->children[i].text};
    return CTL_DONE;
}

static enum ctl_exit
publish_all(const struct options *o, char **argv)
{
    static const enum option_id of_stored[] = {
        OPTION_DURABILITY, OPTION_DELAY,   OPTION_PRIORITY,  OPTION_TTL,     OPTION_KEY,
        OPTION_KIND,       OPTION_SUBJECT, OPTION_ATTRIBUTE, OPTION_DEDUP_ID};
    struct pub p = {.o = o};
    uint64_t count = o->count == 0 ? 1 : o->count;
    for (size_t i = 0; o->is_copy && i < sizeof of_stored / sizeof of_stored[0]; i++)
        if (o->given[of_stored[i]])
            return ctl_fail(o, CTL_USAGE, "--%s cannot be combined with --copy",
                            option_info(of_stored[i])->name);
    if (argv[0] != NULL && is_ambiguous(o, argv[0]))
        return ctl_fail(o, CTL_USAGE,
                        "the argument can be a queue or a body: use 'pub QUEUE -' to publish "
                        "standard input, or 'pub QUEUE BODY'");
    if (o->is_replace && o->job_id == NULL)
        return ctl_fail(o, CTL_USAGE, "--replace needs --job-id");
    if (o->at != NULL &&
        (calendar_parse(o->at, 1000 * (uint64_t)time(NULL), &p.at_ms) != ST_OK || p.at_ms == 0))
        return ctl_fail(o, CTL_USAGE,
                        "invalid time '%.64s': --at takes a date that exists and a time with a "
                        "zone, such as 2027-11-09T10:00Z. For a duration, use --delay",
                        o->at);
    p.group = mem_calloc(1, sizeof *p.group);
    enum ctl_exit code = read_attributes(&p);
    if (code == CTL_DONE)
        code = open_transport(&p);
    if (code == CTL_DONE && (argv[0] == NULL || strcmp(argv[0], "-") == 0))
        code = publish_lines(&p);
    else
        for (uint64_t i = 0; i < count && code == CTL_DONE; i++)
            code = publish_body(&p, slice_from_text(argv[0]));
    (void)holdfast_close(p.library.client, NULL); /* No publishes are pending. */
    mem_free(p.group);
    mem_free(p.attributes);
    json_tree_fini(&p.attribute_tree);
    return code;
}

enum ctl_exit
ctl_pub(const struct options *o, char **argv)
{
    if (o->topic == NULL)
        return publish_all(o, argv);
    if (o->queue != NULL)
        return ctl_fail(o, CTL_USAGE,
                        "--topic cannot be combined with --queue: set a message's "
                        "subject with --subject");
    char name[STORED_NAME_BYTES + 1];
    if (snprintf(name, sizeof name, TOPIC_NAME_PREFIX "%s", name_plain_text(o->topic)) >=
        (int)sizeof name)
        return ctl_fail(o, CTL_USAGE, "the name of the topic is too long");
    struct options to_topic = *o;
    to_topic.queue = name;
    to_topic.given[OPTION_QUEUE] = true;
    return publish_all(&to_topic, argv);
}
