/* Implements pub, which publishes its argument or each line of standard input. Each
 * message is confirmed before the next is sent, so no line after a failed one is
 * stored. It uses the client library, or the admin request "addmsg" on a control socket. */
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
#include "ctl/commands/admin.h"
#include "ctl/transport/library.h"
#include "ctl/transport/login.h"
#include "rpc/error.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

struct pub {
    const struct options *o;
    struct library library;
    uint64_t count; /* The number of confirmed messages. */
    uint64_t at_ms; /* The value of --at, or 0. */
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
               struct holdfast_publish_result *result)
{
    struct admin a;
    admin_init(&a, o);
    json_put_bool(&a.w, "extended", true);
    message_put(&a.w, m);
    enum ctl_exit code = admin_send_request(&a, "addmsg");
    if (code == CTL_DONE && !reply_copy_text(&a.fields, "id", result->id, sizeof result->id))
        code = ctl_fail(o, CTL_FAILED, "cannot parse the reply");
    result->is_duplicate = code == CTL_DONE && reply_bool(&a.fields, "duplicate");
    char job[16] = "";
    if (code == CTL_DONE && reply_copy_text(&a.fields, "job", job, sizeof job))
        for (enum holdfast_job_result i = HOLDFAST_JOB_CREATED; i <= HOLDFAST_JOB_IN_FLIGHT; i++)
            if (strcmp(job, JOB_RESULTS[i].name) == 0)
                result->job = i;
    admin_end(&a);
    return code;
}

static enum ctl_exit
send_to_library(struct pub *p,
                const struct holdfast_publication *m,
                struct holdfast_publish_result *result)
{
    struct holdfast_error error;
    int failure = holdfast_publish(p->library.client, p->o->queue, m, result, &error);
    enum ctl_exit code = failure == 0 ? CTL_DONE : library_fail(&p->library, &error);
    if (failure == HOLDFAST_TIMEOUT)
        ctl_note(p->o, "the last message may or may not have been published");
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
        (void)snprintf(json, sizeof json, "{\"id\":\"%s\",\"status\":\"Success.\",\"job\":\"%s\"}",
                       text, JOB_RESULTS[result->job].name);
    } else {
        (void)snprintf(text, sizeof text, "%s", result->id);
        (void)snprintf(json, sizeof json, "{\"id\":\"%s\",\"status\":\"Success.\"%s}", text,
                       result->is_duplicate ? ",\"duplicate\":true" : "");
    }
    ctl_reply_line(o, slice_from_text(json), slice_from_text(text));
    if (JOB_RESULTS[result->job].note != NULL)
        ctl_note(o, "%s", JOB_RESULTS[result->job].note);
    if (result->is_duplicate)
        ctl_note(o, "duplicate: nothing was stored, and the id is that of the first message");
}

static enum ctl_exit
publish_body(struct pub *p, struct slice body)
{
    struct holdfast_publication m = publication_of(p->o, body);
    struct holdfast_publish_result result = {.id = ""};
    m.deliver_at_ms = p->at_ms;
    m.attributes = p->attributes;
    m.attribute_count = p->attribute_tree.count;
    if (!p->o->is_binary && !utf8_is_valid(body))
        return ctl_fail(p->o, CTL_USAGE, "the body is not UTF-8 text: use --binary");
    enum ctl_exit code = p->o->state->is_client ? send_to_library(p, &m, &result)
                                                : send_to_socket(p->o, &m, &result);
    if (code == CTL_DONE) {
        print_result(p->o, &result);
        p->count++;
    }
    return code;
}

/* Publishes each line of standard input. Reports the number of a failed line, so that
 * the user can resume there. */
static enum ctl_exit
publish_lines(struct pub *p)
{
    char *line = NULL;
    size_t capacity = 0;
    ssize_t size;
    enum ctl_exit code = CTL_DONE;
    while (code == CTL_DONE && (size = getline(&line, &capacity, stdin)) > 0 && !ferror(stdin)) {
        struct slice body = slice_of(line, (size_t)size);
        bool has_break = line[size - 1] == '\n';
        if (p->o->is_binary)
            body.size -= has_break;
        else if (!text_file_trim_line(&body, p->count == 0))
            code = ctl_fail(p->o, CTL_USAGE, "the line " TEXT_FILE_NUL_RULE ", or use --binary");
        /* An empty file may still have a byte order mark. */
        if (code == CTL_DONE && (has_break || body.size > 0))
            code = publish_body(p, body);
    }
    if (code == CTL_DONE && !feof(stdin))
        code = ctl_fail(p->o, CTL_FAILED, "standard input: %s", strerror(errno));
    free(line);
    if (code != CTL_DONE)
        ctl_note(p->o, "line %llu was not confirmed%s", (unsigned long long)p->count + 1,
                 p->count > 0 ? "; all earlier lines were confirmed" : "");
    return code;
}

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
    enum ctl_exit code = read_attributes(&p);
    if (code == CTL_DONE)
        code = open_transport(&p);
    if (code == CTL_DONE && (argv[0] == NULL || strcmp(argv[0], "-") == 0))
        code = publish_lines(&p);
    else
        for (uint64_t i = 0; i < count && code == CTL_DONE; i++)
            code = publish_body(&p, slice_from_text(argv[0]));
    (void)holdfast_close(p.library.client, NULL); /* No publishes are pending. */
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
