/* Words each notice as a title, a description and advice, and joins them into one message. */
#include "ctl/commands/notify/notice_text.h"

#include "base/mem.h"
#include "base/minmax.h"
#include "base/text/plural.h"
#include "base/text/printable.h"
#include "base/text/split.h"
#include "base/text/text.h"
#include "base/topic_name.h"
#include "ctl/cli/answer.h"
#include "ctl/cli/terminal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define DETAILED_MAX   3 /* More notices of one kind become a summary. */
#define NAMES_MAX      20
#define WEBHOOK_EVENTS 100
/* Slack splits a text of more than 4,000 characters, which would end the code block. */
#define CHAT_BYTES     3200
/* Discord refuses more than 2,000 characters. This leaves space for the text around the notices. */
#define DISCORD_BYTES  1900
/* Teams accepts about 28 KB. */
#define TEAMS_BYTES    20000

/* The parts of one notice. The slices point into the notice. */
struct wording {
    const struct notice *notice;
    struct json_object fields;
    struct json_object details;
    struct slice name;    /* The stored name of the queue or topic, or empty. */
    struct bytes subject; /* The queue, topic, node or cluster. */
    struct bytes what;    /* A few words, such as "3 new dead letters". */
    struct bytes text;    /* Complete lines. */
    bool is_of_trash;     /* True if the console's page for the notice is the trash. */
};

static struct slice
slice_of_bytes(const struct bytes *b)
{
    return slice_of(b->data, b->size);
}

/* Appends a string member without its JSON escapes and control characters. */
static void
put_member(struct bytes *out, const struct json_object *o, const char *key)
{
    struct bytes plain = {0};
    if (reply_text(o, key).size > 0)
        printable_put_inline(out, json_unescape_loosely(reply_text(o, key), &plain));
    bytes_fini(&plain);
}

static void
put_time(struct bytes *out, uint64_t wall_ms)
{
    char text[TERMINAL_TIME_BYTES];
    terminal_time(wall_ms / 1000, text);
    bytes_printf(out, "%s UTC", text);
}

static void
put_period(struct bytes *out, uint64_t from_ms, uint64_t to_ms)
{
    bytes_put_text(out, "From ");
    put_time(out, from_ms);
    bytes_put_text(out, " to ");
    put_time(out, to_ms);
}

/* Appends a line of advice, and replaces each NAME in it with the queue's or topic's name. */
static void
advise(struct wording *w, const char *advice)
{
    bytes_put_text(&w->text, "What to do: ");
    for (const char *at; (at = strstr(advice, "NAME")) != NULL; advice = at + strlen("NAME")) {
        bytes_put(&w->text, advice, (size_t)(at - advice));
        printable_put_inline(&w->text, name_plain(w->name));
    }
    bytes_printf(&w->text, "%s\n", advice);
}

/* --- Events --- */

static void
title_dead_letters(struct wording *w, uint64_t count)
{
    bytes_clear(&w->what);
    bytes_printf(&w->what, "%" PRIu64 " new dead letter%s", count, plural(count));
}

static void
word_dead_letters(struct wording *w, uint64_t count)
{
    uint64_t total = reply_u64(&w->details, "total");
    title_dead_letters(w, count);
    bytes_printf(&w->text, "The queue has given up on %" PRIu64 " message%s.", count,
                 plural(count));
    if (total > count)
        bytes_printf(&w->text, " It now has %" PRIu64 " dead letters.", total);
    bytes_put_u8(&w->text, '\n');
    advise(w,
           max_u64(total, count) == 1
               ? "See the reasons with 'holdfastctl dlq groups --queue NAME', and fix the cause. "
                 "Then run 'holdfastctl dlq redrive --queue NAME --all'."
               : "See the reasons with 'holdfastctl dlq groups --queue NAME', and fix the cause. "
                 "Then try 'holdfastctl dlq redrive --queue NAME --count 10' before you run "
                 "'holdfastctl dlq redrive --queue NAME --all'.");
}

static void
word_expired(struct wording *w, uint64_t count)
{
    bytes_printf(&w->what, "%" PRIu64 " message%s expired", count, plural(count));
    if (reply_bool(&w->details, "unroutable")) {
        bytes_put_text(&w->text, "They were deleted, because the dead-letter route led to no "
                                 "queue. Their own queue has expired since.\n");
        advise(w, "Check the dead-letter exchange and routing key that NAME gets from its "
                  "application or policy, and declare or bind the destination.");
        w->name = slice_of(NULL, 0); /* The console has no page for it. */
        return;
    }
    bytes_put_text(&w->text, "Their time ran out before the queue delivered them.\n");
    advise(w, "Check the consumers, and the retention and time to live in 'holdfastctl queue "
              "explain NAME'.");
}

static void
word_ended(struct wording *w, uint64_t count)
{
    uint64_t others = reply_u64(&w->details, "others");
    bytes_printf(&w->what, "ended with %" PRIu64 " message%s", count, plural(count));
    bytes_put_text(&w->text, "The queue was deleted automatically, and its messages are in the "
                             "trash.");
    if (others > 0)
        bytes_printf(&w->text, " So are those of %" PRIu64 " other bin%s.", others, plural(others));
    bytes_put_u8(&w->text, '\n');
    bytes_put_text(&w->text, "What to do: If you need them, declare the queue again without an "
                             "expiry or auto-delete, and run 'holdfastctl trash restore --bin ");
    put_member(&w->text, &w->details, "bin");
    bytes_put_text(&w->text,
                   others > 0 ? "'. 'holdfastctl trash list' shows the other bins.\n" : "'.\n");
    w->is_of_trash = true;
}

static void
word_unroutable(struct wording *w, uint64_t count)
{
    (void)count;
    bytes_put_text(&w->what, "unroutable messages");
    bytes_put_text(&w->text, "Their publishers get confirms, but the messages reach no queue. They "
                             "are in the trash.\n");
    advise(w, "See 'holdfastctl problems' for the routing key, and for the command that restores "
              "them.");
    w->is_of_trash = true;
}

static void
word_missed(struct wording *w, uint64_t count)
{
    bytes_printf(&w->what, "%" PRIu64 " message%s missed", count, plural(count));
    bytes_put_text(&w->text, "They left the topic's archive before the subscription read them.\n");
    advise(w, "Ask the publisher to send them again. Add consumers, or keep a longer archive.");
}

static void
word_trimmed(struct wording *w, uint64_t count)
{
    (void)count;
    bytes_put_text(&w->what, "archive trimmed");
    bytes_put_text(&w->text, "Its oldest part was deleted early. A replay now reaches back to ");
    put_time(&w->text, reply_u64(&w->details, "since_ms"));
    bytes_put_text(&w->text, ".\n");
    advise(w, "See 'holdfastctl archive status'. Raise archive-max-bytes, or enlarge the disks.");
}

static void
word_task(struct wording *w, uint64_t count)
{
    struct slice state = reply_text(&w->details, "state");
    count = reply_u64(&w->details, "moved");
    put_member(&w->what, &w->details, "kind");
    bytes_put_u8(&w->what, ' ');
    put_member(&w->what, &w->details, "state");
    bytes_put_text(&w->text, "The task ");
    put_member(&w->text, &w->details, "task");
    bytes_printf(&w->text, " has ended after %" PRIu64 " message%s.", count, plural(count));
    if (slice_equal_text(state, "failed"))
        bytes_put_u8(&w->text, ' ');
    put_member(&w->text, &w->details, "failure");
    bytes_put_u8(&w->text, '\n');
    advise(w, slice_equal_text(state, "failed")      ? "Fix the cause, and start the task again."
              : slice_equal_text(state, "cancelled") ? "Start the task again if you need the rest."
                                                     : "Nothing. The task is complete.");
}

static void
word_past_outage(struct wording *w)
{
    const struct notice *n = w->notice;
    char duration[TERMINAL_TIME_BYTES];
    terminal_duration(n->down_ms / 1000, duration);
    bytes_put_text(&w->what, "was down");
    if (n->events > 1)
        bytes_printf(&w->what, " %" PRIu64 " times", n->events);
    else if (n->down_ms >= 1000)
        bytes_printf(&w->what, " for at least %s", duration);
    bytes_put_text(&w->what, ", and is back");
    bytes_printf(&w->text,
                 "The cluster had no leader, so it could not accept or deliver messages. That "
                 "ended with %s node %" PRIu64 ".\n",
                 slice_equal_text(reply_text(&w->details, "reason"), "start")
                     ? "the election of the restarted"
                     : "a failover to",
                 reply_u64(&w->details, "node"));
    advise(w, "Unless this was planned, read the nodes' logs with 'journalctl -u holdfast'. Check "
              "with 'holdfastctl problems' that all nodes and consumers have returned.");
}

static void
word_leader(struct wording *w, uint64_t count)
{
    (void)count;
    if (w->notice->is_critical) {
        word_past_outage(w);
        return;
    }
    bytes_printf(&w->what, "failover to node %" PRIu64, reply_u64(&w->details, "node"));
    if (w->notice->events > 1)
        bytes_printf(&w->what, ", the last of %" PRIu64, w->notice->events);
    bytes_printf(&w->text, "The previous leader was node %" PRIu64 ". The reason is ",
                 reply_u64(&w->details, "previous"));
    put_member(&w->text, &w->details, "reason");
    bytes_put_text(&w->text, ", which holdfast-audit(7) explains.\n");
    advise(w, "Read that node's log with 'journalctl -u holdfast'.");
}

static void
word_gap(struct wording *w, uint64_t count)
{
    bytes_put_text(&w->what, "notifications may be missing");
    if (count > 0)
        bytes_printf(&w->text,
                     "The cluster evicted %" PRIu64 " event%s before they could be read.\n", count,
                     plural(count));
    else
        bytes_put_text(&w->text, "The saved position of holdfastctl notify was unreadable.\n");
    advise(w, "Look for dead letters and failed tasks in the console.");
}

static void
word_restored(struct wording *w, uint64_t count)
{
    (void)count;
    bytes_put_text(&w->what, "restored or replaced");
    bytes_put_text(&w->text,
                   "The cluster no longer has the last event that was read from it. "
                   "Notifications continue, but those from just before can be missing.\n");
    advise(w,
           "If nobody has restored a backup, check that the address leads to the right cluster.");
}

static void
word_refused(struct wording *w, uint64_t count)
{
    (void)count;
    bytes_put_text(&w->what, "a message was refused");
    bytes_put_text(&w->text, "This destination has refused a message, which will not be repeated. "
                             "The output of 'holdfastctl notify' has the reason.\n");
    advise(w, "See 'holdfastctl problems' and 'holdfastctl notifications'.");
}

/* count is the number of failed checks. */
static void
word_test(struct wording *w, uint64_t count)
{
    bytes_put_text(&w->what, count == 0 ? "test message" : "test failed");
    bytes_put_text(&w->text, "Somebody has run 'holdfastctl notify --test'.\n");
    advise(w, count == 0 ? "Nothing. Messages reach you."
                         : "Fix the error that the command has printed. Messages reach you, but it "
                           "cannot watch the cluster.");
}

static void
word_event(struct wording *w, const struct notice *n)
{
    static const struct {
        const char *action;
        void (*word_cb)(struct wording *w, uint64_t count);
    } actions[] = {
        {"dlq.grown", word_dead_letters},   {"msg.expired", word_expired},
        {"queue.ended", word_ended},        {"subscription.missed", word_missed},
        {"archive.trimmed", word_trimmed},  {"task.end", word_task},
        {"cluster.leader", word_leader},    {"notify.gap", word_gap},
        {"notify.restored", word_restored}, {"notify.refused", word_refused},
        {"notify.test", word_test},         {"msg.unroutable", word_unroutable},
    };
    if (json_find(&w->fields, "details") != NULL)
        (void)reply_parse(json_find(&w->fields, "details")->value, &w->details);
    for (size_t i = 0; i < sizeof actions / sizeof actions[0]; i++)
        if (slice_equal_text(reply_text(&w->fields, "action"), actions[i].action))
            actions[i].word_cb(w, n->count);
    if (w->what.size == 0) { /* A newer cluster can have further actions. */
        put_member(&w->what, &w->fields, "action");
        advise(w, "See 'holdfastctl notifications'.");
    }
    if (n->events > 1) {
        put_period(&w->text, n->start_wall_ms, reply_u64(&w->fields, "at_ms"));
    } else {
        bytes_put_text(&w->text, "Time: ");
        put_time(&w->text, n->start_wall_ms);
    }
    bytes_put_u8(&w->text, '\n');
}

/* --- Problems --- */

static const char *
ending_of(const struct notice *n)
{
    if (n->is_eased)
        return "The problem is now only a warning.";
    if (n->rank == RANK_OUTAGE)
        return "The cluster answers again, and has a leader.";
    return slice_begins_with(slice_from_text(n->key), "node-down ")
               ? "The node is back, or is no longer a member."
               : "The problem has ended.";
}

static void
word_problem(struct wording *w, const struct notice *n)
{
    w->is_of_trash = json_find(&w->fields, "bin") != NULL;
    put_member(&w->what, &w->fields, "kind");
    for (size_t i = 0; i < w->what.size; i++)
        if (w->what.data[i] == '-')
            w->what.data[i] = ' ';
    if (n->has_ended)
        bytes_printf(&w->text, "%s%s\n", ending_of(n),
                     n->is_reported ? "" : " This was its last description:");
    if (!n->has_ended || !n->is_reported) {
        put_member(&w->text, &w->fields, "text");
        bytes_put_u8(&w->text, '\n');
        put_member(&w->text, &w->fields, "cause");
        bytes_put_u8(&w->text, '\n');
    }
    if (!n->has_ended) {
        bytes_put_text(&w->text, "What to do: ");
        put_member(&w->text, &w->fields, "next");
        bytes_put_u8(&w->text, '\n');
    }
    if (n->has_ended) {
        put_period(&w->text, n->start_wall_ms, n->last_wall_ms);
    } else {
        bytes_put_text(&w->text, "Since ");
        put_time(&w->text, n->start_wall_ms);
    }
    bytes_put_u8(&w->text, '\n');
}

/* --- One notice --- */

static void
wording_init(struct wording *w, const struct notice *n)
{
    *w = (struct wording){.notice = n};
    json_object_init(&w->fields);
    json_object_init(&w->details);
    (void)reply_parse(slice_of_bytes(&n->fields), &w->fields);
    w->name = reply_text(&w->fields, n->rank == RANK_EVENT ? "name" : "queue");
    if (w->name.size > 0) {
        bytes_put_text(&w->subject, name_is_topic(w->name) ? "Topic " : "Queue ");
        printable_put_inline(&w->subject, name_plain(w->name));
    } else if (n->node != 0) {
        bytes_printf(&w->subject, "Node %" PRIu64, n->node);
    } else {
        bytes_put_text(&w->subject, "Cluster");
    }
    if (n->rank == RANK_EVENT)
        word_event(w, n);
    else
        word_problem(w, n);
}

static void
wording_fini(struct wording *w)
{
    json_object_fini(&w->fields);
    json_object_fini(&w->details);
    bytes_fini(&w->subject);
    bytes_fini(&w->what);
    bytes_fini(&w->text);
}

static const char *
label_of(const struct notice *n)
{
    if (n->rank == RANK_EVENT)
        return "";
    return n->has_ended ? "RESOLVED " : n->is_critical ? "CRITICAL " : "WARNING ";
}

static void
put_title(struct bytes *out, const struct notice *n, const struct wording *w)
{
    bytes_printf(out, "%s%.*s: %.*s", label_of(n), SLICE_ARGS(slice_of_bytes(&w->subject)),
                 SLICE_ARGS(slice_of_bytes(&w->what)));
}

/* --- The order --- */

/* A message lists its notices in this order, and its subject names the first. */
enum importance {
    ABOUT_CRITICAL,
    ABOUT_OUTAGE_END,
    ABOUT_LOSS,
    ABOUT_NO_CONSUMER,
    ABOUT_FAILURE,
    ABOUT_CRITICAL_END,
    ABOUT_WARNING,
    ABOUT_OTHER_EVENT,
    ABOUT_WARNING_END,
};

struct item {
    const struct notice *notice;
    enum importance importance;
    const struct notice *twin; /* The event that a problem's text also reports, or NULL. */
};

static struct slice
kind_of(const struct notice *n)
{
    return slice_of(n->key, strcspn(n->key, " "));
}

static bool
is_failed_task(const struct notice *n)
{
    struct wording w;
    wording_init(&w, n);
    bool has_failed = slice_equal_text(reply_text(&w.details, "state"), "failed");
    wording_fini(&w);
    return has_failed;
}

static enum importance
importance_of(const struct notice *n)
{
    static const struct {
        const char *kind;
        enum importance importance;
    } kinds[] = {
        {"messages-dropped", ABOUT_LOSS},  {"msg.expired", ABOUT_LOSS},
        {"queue.ended", ABOUT_LOSS},       {"subscription.missed", ABOUT_LOSS},
        {"notify.restored", ABOUT_LOSS},   {"no-consumer", ABOUT_NO_CONSUMER},
        {"dlq.grown", ABOUT_FAILURE},      {"archive.trimmed", ABOUT_WARNING},
        {"cluster.leader", ABOUT_WARNING}, {"notify.gap", ABOUT_WARNING},
        {"msg.unroutable", ABOUT_LOSS},
    };
    if (n->has_ended)
        return n->rank == RANK_OUTAGE ? ABOUT_OUTAGE_END
               : n->is_critical       ? ABOUT_CRITICAL_END
                                      : ABOUT_WARNING_END;
    if (n->is_critical)
        return n->rank == RANK_EVENT ? ABOUT_OUTAGE_END : ABOUT_CRITICAL;
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        if (slice_equal_text(kind_of(n), kinds[i].kind))
            return kinds[i].importance;
    if (n->rank != RANK_EVENT)
        return ABOUT_WARNING;
    return is_failed_task(n) ? ABOUT_FAILURE : ABOUT_OTHER_EVENT;
}

/* Returns 0 for two items that belong in one summary. */
static int
compare_kinds(const struct item *a, const struct item *b)
{
    if (a->importance != b->importance)
        return compare_u64(a->importance, b->importance);
    return a->notice->rank != b->notice->rank
               ? compare_u64(a->notice->rank, b->notice->rank)
               : slice_compare(kind_of(a->notice), kind_of(b->notice));
}

static uint64_t
count_of(const struct item *item)
{
    return (item->twin != NULL ? item->twin : item->notice)->count;
}

static int
compare_items_cb(const void *left, const void *right)
{
    const struct item *a = left;
    const struct item *b = right;
    int order = compare_kinds(a, b);
    if (order == 0)
        order = compare_u64(count_of(b), count_of(a));
    return order != 0 ? order : strcmp(a->notice->key, b->notice->key);
}

/* Returns the pending notices, the most important first. If joins_twins is true, a problem stands for
 * its twin too. The caller frees the array. */
static struct item *
sort_pending(const struct notices *s, bool joins_twins, size_t *ret_count)
{
    struct item *items = mem_calloc(s->all.count + 1, sizeof *items);
    *ret_count = 0;
    for (const struct notice *n = NULL; (n = notices_next(s, n)) != NULL;) {
        const struct notice *twin = joins_twins ? notices_find_twin(s, n) : NULL;
        if (!n->is_pending || (twin != NULL && n->rank == RANK_EVENT))
            continue;
        const struct notice *leading = twin != NULL && !n->is_critical ? twin : n;
        items[(*ret_count)++] = (struct item){n, importance_of(leading), twin};
    }
    qsort(items, *ret_count, sizeof *items, compare_items_cb);
    return items;
}

/* --- The message --- */

struct composer {
    struct notice_text *t;
    uint64_t count;    /* The notices so far. */
    struct slice name; /* Their queue or topic if they all have the same, and otherwise empty. */
    bool is_of_trash;  /* True if one of them links to the trash. */
};

/* Writes `size` notices of one kind. */
static void
put_group(struct composer *c, const struct item *items, size_t size)
{
    struct bytes *body = &c->t->body;
    for (size_t i = 0; i < size && i <= NAMES_MAX; i++) {
        const struct notice *n = items[i].notice;
        struct wording w;
        wording_init(&w, n);
        if (items[i].twin != NULL)
            title_dead_letters(&w, items[i].twin->count);
        if (c->count + i == 0)
            put_title(&c->t->subject, n, &w);
        c->name = c->count + i == 0 || slice_equal(c->name, w.name) ? w.name : slice_of(NULL, 0);
        c->is_of_trash |= w.is_of_trash;
        if (i == 1 && size > DETAILED_MAX)
            bytes_printf(body, "%zu more of this kind:\n", size - 1);
        put_title(body, n, &w);
        bytes_put_u8(body, '\n');
        if (i == 0 || size <= DETAILED_MAX)
            bytes_printf(body, "%.*s\n", SLICE_ARGS(slice_of_bytes(&w.text)));
        wording_fini(&w);
    }
    if (size > NAMES_MAX + 1)
        bytes_printf(body, "and %zu others\n", size - NAMES_MAX - 1);
    if (size > DETAILED_MAX)
        bytes_put_u8(body, '\n');
    c->count += size;
}

static void
put_link(struct bytes *out, const char *console_url, const struct composer *c)
{
    struct slice name = c->name;
    size_t size = strlen(console_url);
    if (size == 0)
        return;
    printable_put_inline(out, slice_of(console_url, size - (console_url[size - 1] == '/')));
    bytes_put_u8(out, '/');
    if (c->is_of_trash) {
        bytes_put_text(out, "#/trash");
        return;
    }
    if (name.size > 0)
        bytes_put_text(out, name_is_topic(name) ? "#/topic/" : "#/queue/");
    name = name_plain(name);
    for (size_t i = 0; i < name.size; i++)
        bytes_printf(out, name_allows_byte(name.data[i]) ? "%c" : "%%%02X", name.data[i]);
}

void
notice_text_init(struct notice_text *t,
                 const struct notices *s,
                 const char *cluster,
                 const char *console_url)
{
    struct composer c = {.t = t};
    size_t count;
    struct item *items = sort_pending(s, true, &count);
    *t = (struct notice_text){.subject = {0}};
    bytes_put_text(&t->subject, cluster[0] != '\0' ? "[Holdfast " : "[Holdfast");
    printable_put_inline(&t->subject, slice_from_text(cluster));
    bytes_put_text(&t->subject, "] ");
    for (size_t end = 1; end <= count; end++)
        if (end == count || compare_kinds(&items[end - 1], &items[end]) != 0)
            put_group(&c, items + c.count, end - c.count);
    mem_free(items);
    if (c.count == 0)
        bytes_printf(&t->subject, "%" PRIu64 " further notifications", s->omitted);
    else if (c.count + s->omitted > 1)
        bytes_printf(&t->subject, " (and %" PRIu64 " more)", c.count + s->omitted - 1);
    if (s->omitted > 0)
        bytes_printf(&t->body, "'holdfastctl notifications' shows %" PRIu64 " further ones.\n\n",
                     s->omitted);
    if (s->unlisted > 0)
        bytes_printf(&t->body, "The cluster has %" PRIu64 " more problem%s than it can list.\n\n",
                     s->unlisted, plural(s->unlisted));
    put_link(&t->link, console_url, &c);
}

void
notice_text_fini(struct notice_text *t)
{
    bytes_fini(&t->subject);
    bytes_fini(&t->body);
    bytes_fini(&t->link);
}

void
notice_text_put_mail(const struct notice_text *t, struct bytes *out)
{
    bytes_put_slice(out, slice_of_bytes(&t->body));
    if (t->link.size > 0)
        bytes_printf(out, "Console: %.*s\n", SLICE_ARGS(slice_of_bytes(&t->link)));
}

/* --- Webhooks --- */

/* Appends text for a code block, in which the chat services apply no formatting. Similar
 * characters replace those that could end the block, or begin a mention, a link or an entity. */
static void
put_inert(struct bytes *out, struct slice text)
{
    static const char special[] = "`<>@&";
    static const char *const similar[] = {"'", "\u2039", "\u203a", "\uff20", "\uff06"};
    for (size_t i = 0; i < text.size; i++) {
        const char *at = memchr(special, text.data[i], strlen(special));
        if (at != NULL)
            bytes_put_text(out, similar[at - special]);
        else
            bytes_put_u8(out, text.data[i]);
    }
}

/* Returns the name of the cluster and the notices, shortened to about max_bytes. The caller frees it. */
static struct bytes
chat_lines(const struct notice_text *t, const char *cluster, size_t max_bytes)
{
    struct bytes lines = {0};
    struct bytes name = {0};
    bytes_put_text(&lines, "Holdfast ");
    printable_put_inline(&name, slice_from_text(cluster));
    put_inert(&lines, slice_of_bytes(&name));
    bytes_put_u8(&lines, '\n');
    put_inert(&lines, slice_of_bytes(&t->body));
    const size_t size = lines.size - 1;
    lines.size = utf8_prefix(slice_of(lines.data, size), max_bytes).size;
    if (lines.size < size)
        bytes_put_text(&lines, "...\nThe console shows the rest.\n");
    bytes_fini(&name);
    return lines;
}

/* Writes a code block and the link, which share max_bytes. A very long link is left out. */
static void
put_chat_text(const struct notice_text *t,
              const char *cluster,
              size_t max_bytes,
              const char *member,
              struct json_writer *w)
{
    const struct slice link =
        slice_of(t->link.data, t->link.size <= max_bytes / 2 ? t->link.size : 0);
    struct bytes lines = chat_lines(t, cluster, max_bytes - link.size);
    struct bytes text = {0};
    bytes_printf(&text, "```\n%.*s```\n%.*s", SLICE_ARGS(slice_of_bytes(&lines)), SLICE_ARGS(link));
    json_put_text(w, member, slice_of_bytes(&text));
    bytes_fini(&lines);
    bytes_fini(&text);
}

/* Writes an element for each line. Unlike a TextBlock, a TextRun does not interpret Markdown. */
static void
put_card_lines(struct json_writer *w, struct slice rest)
{
    for (bool follows_gap = false; rest.size > 0;) {
        const struct slice line = split_next(&rest, '\n');
        if (line.size > 0) {
            json_object_begin(w, NULL);
            json_put_string(w, "type", "RichTextBlock");
            json_put_string(w, "spacing", follows_gap ? "medium" : "none");
            json_array_begin(w, "inlines");
            json_object_begin(w, NULL);
            json_put_string(w, "type", "TextRun");
            json_put_text(w, "text", line);
            json_object_end(w);
            json_array_end(w);
            json_object_end(w);
        }
        follows_gap = line.size == 0;
    }
}

/* Writes the members from which a workflow of Teams posts an Adaptive Card. */
static void
put_card(const struct notice_text *t, const char *cluster, struct json_writer *w)
{
    struct bytes lines = chat_lines(t, cluster, CHAT_BYTES);
    json_put_string(w, "type", "message");
    json_array_begin(w, "attachments");
    json_object_begin(w, NULL);
    json_put_string(w, "contentType", "application/vnd.microsoft.card.adaptive");
    json_put_raw(w, "contentUrl", slice_from_text("null"));
    json_object_begin(w, "content");
    json_put_string(w, "$schema", "http://adaptivecards.io/schemas/adaptive-card.json");
    json_put_string(w, "type", "AdaptiveCard");
    json_put_string(w, "version", "1.2");
    json_array_begin(w, "body");
    put_card_lines(w, slice_of_bytes(&lines));
    json_array_end(w);
    if (t->link.size > 0) {
        json_array_begin(w, "actions");
        json_object_begin(w, NULL);
        json_put_string(w, "type", "Action.OpenUrl");
        json_put_string(w, "title", "Open the console");
        json_put_text(w, "url", slice_of_bytes(&t->link));
        json_object_end(w);
        json_array_end(w);
    }
    json_object_end(w);
    json_object_end(w);
    json_array_end(w);
    bytes_fini(&lines);
}

/* Writes the object of a notice, with one further member. */
static void
put_event(struct json_writer *w, const struct notice *n)
{
    json_object_begin(w, NULL);
    if (n->rank == RANK_EVENT)
        json_put_u64(w, "count", n->count);
    else
        json_put_string(w, "action", n->has_ended ? "problem.end" : "problem.start");
    bytes_put_u8(w->out, ',');
    bytes_put(w->out, n->fields.data + 1, n->fields.size - 2);
    json_object_end(w);
}

/* Writes the members for a program. It lists no event that would take the document past max_bytes. */
static void
put_details(const struct notice_text *t,
            const struct notices *s,
            const char *cluster,
            size_t max_bytes,
            struct json_writer *w)
{
    size_t count;
    struct item *items = sort_pending(s, false, &count);
    json_put_string(w, "cluster", cluster);
    json_put_text(w, "console", slice_of_bytes(&t->link));
    json_array_begin(w, "events");
    for (size_t i = 0; i < count && i < WEBHOOK_EVENTS &&
                       w->out->size + items[i].notice->fields.size <= max_bytes;
         i++)
        put_event(w, items[i].notice);
    mem_free(items);
    json_array_end(w);
    json_put_u64(w, "event_count", count + s->omitted);
}

void
notice_text_put_webhook(const struct notice_text *t,
                        const struct notices *s,
                        const char *cluster,
                        enum outgoing_service service,
                        struct bytes *out)
{
    struct json_writer w;
    json_write_begin(&w, out);
    json_object_begin(&w, NULL);
    switch (service) {
    case SERVICE_OTHER:
        put_chat_text(t, cluster, CHAT_BYTES, "text", &w);
        put_details(t, s, cluster, SIZE_MAX, &w);
        break;
    case SERVICE_TEAMS: /* Its hosts also serve flows that read the other members. */
        put_card(t, cluster, &w);
        put_chat_text(t, cluster, CHAT_BYTES, "text", &w);
        put_details(t, s, cluster, TEAMS_BYTES, &w);
        break;
    case SERVICE_GOOGLE_CHAT: /* It refuses a member that it does not know. */
        put_chat_text(t, cluster, CHAT_BYTES, "text", &w);
        break;
    case SERVICE_DISCORD:
        put_chat_text(t, cluster, DISCORD_BYTES, "content", &w);
        break;
    case SERVICE_DISCORD_AS_SLACK:
        put_chat_text(t, cluster, DISCORD_BYTES, "text", &w);
        break;
    }
    json_object_end(&w);
}
