/* Implements msg find, which searches all messages that the caller may read for a text.
 *
 * A request searches turn by turn, and replies at the end of the first turn that has a match, or
 * after REQUEST_MS. No result therefore outlives the turn that has checked its permission. The reply
 * has the position as "next", and the node keeps no state between requests.
 *
 * The order of the stages lets the search find a message that moves meanwhile. It sees a queue's dead
 * letters after its other messages, a forwarded copy among the new ids, and the trash last.
 *
 * A position names only what the caller may see. A forged one grants nothing, because the permission
 * on each queue is checked in the turn that reads it. */
#include "admin/args.h"
#include "admin/authz.h"
#include "admin/commands/table.h"
#include "admin/commands/trash/selection.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "broker/backlog/scan.h"
#include "broker/core/audit.h"
#include "broker/core/dead_letters.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/name_walk.h"
#include "broker/operator/forwarded_tally.h"
#include "broker/operator/match.h"
#include "diagnostics/browse.h"
#include "queue/message/origin.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/trash.h"

#include <string.h>

#define REQUEST_MS     500
/* A queue with more messages waits for STAGE_LISTED, so that it does not delay the others. */
#define LARGE_MESSAGES 20000
#define LISTED_MAX     32
#define AHEAD_QUEUES   8 /* The queues that read_ahead() considers. */

enum stage {
    STAGE_OLD,    /* The ids from before the search, in all queues that are not large. */
    STAGE_LISTED, /* The same in the large queues, or all ids in the queues of --queue. */
    STAGE_NEW,    /* The later ids in all queues. */
    STAGE_TRASH,
    STAGE_END,
};

struct position {
    uint8_t stage;
    uint64_t start_ms;
    char name[STORED_NAME_BYTES + 1]; /* The current queue of STAGE_OLD and STAGE_NEW. */
    uint64_t bin;                     /* The number of the current bin. */
    uint8_t listed_count;
    uint64_t
        listed[LISTED_MAX]; /* The queue numbers of STAGE_LISTED. The last is the current one. */
    bool is_begun;          /* True if the current queue has been counted. */
    bool is_dead;           /* True if only its dead letters remain. */
    struct uuid after;
};

struct finder {
    struct position at;
    struct message_match match;
    struct match_probe probe;
    struct uuid id; /* The text as a message id, or zero. */
    uint64_t reply_ms;
    /* The counts of this request. */
    uint64_t scanned, found, unreadable, unreadable_bins, damaged, lag;
    /* The remaining fields are valid for one turn. */
    struct command *command;
    const struct queue *only; /* The queue of --queue, or NULL. */
    struct json_writer w;
    bool awaits_disk;
};

/* --- Positions --- */

static void
put_position(struct json_writer *w, const struct position *at)
{
    struct bytes raw = {0}, text = {0};
    bytes_put_u8(&raw, at->stage);
    bytes_put_u8(&raw, at->is_begun);
    bytes_put_u8(&raw, at->is_dead);
    bytes_put_u8(&raw, at->listed_count);
    bytes_put_u64(&raw, at->start_ms);
    bytes_put_u64(&raw, at->bin);
    for (uint8_t i = 0; i < at->listed_count; i++)
        bytes_put_u64(&raw, at->listed[i]);
    bytes_put_block(&raw, slice_of(at->after.b, UUID_SIZE));
    bytes_put_block(&raw, slice_from_text(at->name));
    base64_put(&text, slice_of(raw.data, raw.size));
    json_put_text(w, "next", slice_of(text.data, text.size));
    bytes_fini(&raw);
    bytes_fini(&text);
}

/* Decodes the result of put_position() into the zeroed *at. Returns false if it is malformed. */
static bool
read_position(const char *text, struct position *at)
{
    struct bytes raw = {0};
    bool is_valid = base64_decode(slice_from_text(text), &raw) == ST_OK;
    struct reader r = reader_of(slice_of(raw.data, raw.size));
    at->stage = read_u8(&r);
    at->is_begun = read_u8(&r) != 0;
    at->is_dead = read_u8(&r) != 0;
    at->listed_count = read_u8(&r);
    at->start_ms = read_u64(&r);
    at->bin = read_u64(&r);
    for (uint8_t i = 0; i < at->listed_count && i < LISTED_MAX; i++)
        at->listed[i] = read_u64(&r);
    const struct slice after = read_block(&r, UUID_SIZE);
    const struct slice name = read_block(&r, STORED_NAME_BYTES);
    is_valid = is_valid && reader_done(&r) && at->stage < STAGE_END &&
               at->listed_count <= LISTED_MAX && after.size == UUID_SIZE;
    if (is_valid) {
        memcpy(at->after.b, after.data, UUID_SIZE);
        memcpy(at->name, name.data, name.size);
    }
    bytes_fini(&raw);
    return is_valid;
}

static void
leave_queue(struct position *at)
{
    at->is_begun = at->is_dead = false;
    at->after = (struct uuid){};
}

/* Returns the highest id of a message that was published before the search. */
static struct uuid
last_old_id(const struct position *at)
{
    struct uuid id;
    memset(id.b, 0xff, UUID_SIZE);
    put_u64(id.b, __builtin_bswap64((at->start_ms - 1) << 16 | UINT16_MAX));
    return id;
}

/* --- Messages --- */

static bool
may_read(const struct finder *f, const struct queue *q)
{
    return caller_has(f->command, ACCESS_TO_READ, q->name);
}

static bool
may_continue(const struct finder *f)
{
    const uint64_t count = f->command->options.count;
    return work_may_continue(command_broker(f->command)) &&
           f->found < min_u64(count != 0 ? count : LIMIT_SEARCH_DEFAULT_COUNT, SEARCH_COUNT_MAX);
}

/* Returns the queue under which m is reported, or NULL if --queue excludes m. */
static const struct queue *
queue_to_report(const struct finder *f, const struct message *m)
{
    const struct queue *q = m->queue;
    if (q->bin != NULL || q == f->only)
        return q;
    const struct queue *owner = f->only != NULL ? f->only : queue_of_dlq(q->state, q);
    if (owner != NULL && queue_dead_target(q->state, owner) == q &&
        dead_letters_include(owner, m) && may_read(f, owner))
        return owner;
    return f->only == NULL || origin_matches(m, slice_from_text(f->only->name)) ? q : NULL;
}

static void
put_bin(struct finder *f, const struct queue *bin, const struct uuid *id)
{
    const uint64_t ends_ms = bin->created_ms + BIN_KEEP_MS;
    json_object_begin(&f->w, "trash");
    json_put_string(&f->w, "source", bin->bin->source_name);
    json_put_string(&f->w, "cause", trash_cause_name(bin->bin->cause));
    json_put_u64(&f->w, "ends_ms", ends_ms);
    json_object_end(&f->w);
    bytes_printf(&f->command->text,
                 "trash of %s (%s), until %s: to return it, run 'trash restore --bin %s --filter "
                 "match=%s'\n",
                 bin->bin->source_name, trash_cause_name(bin->bin->cause),
                 command_time(ends_ms).text, bin->name, command_id(id).text);
}

static bool
skip_cb(void *ctx, const struct uuid *id, struct slice stored)
{
    struct finder *f = ctx;
    if (uuid_compare(id, &f->id) == 0 ||
        !match_probe_excludes(command_broker(f->command), &f->probe, id, stored))
        return false;
    f->at.after = *id;
    f->scanned++;
    return true;
}

static enum scan_action
visit_cb(void *ctx, struct message *m)
{
    struct finder *f = ctx;
    struct command *command = f->command;
    const struct broker *b = command_broker(command);
    /* The position could not tell two copies with one id apart. */
    if (!may_continue(f) && uuid_compare(&m->id, &f->at.after) != 0)
        return SCAN_STOP;
    f->at.after = m->id;
    f->scanned++;
    const bool has_id = uuid_compare(&m->id, &f->id) == 0;
    if (!has_id && !match_message(b, &f->match, m))
        return SCAN_CONTINUE;
    const bool is_exact = has_id || browse_is_named(b, m, slice_from_text(command->args[0]));
    const struct queue *q = is_exact || !command->options.is_exact ? queue_to_report(f, m) : NULL;
    if (q == NULL)
        return SCAN_CONTINUE;
    f->found++;
    json_object_begin(&f->w, NULL);
    const char *state = browse_put_preview(&f->w, b, q, m);
    json_put_bool(&f->w, "exact", is_exact);
    bytes_printf(&command->text, "%s  %-7s  ", command_id(&m->id).text,
                 is_exact ? "exact" : "partial");
    if (q->bin != NULL)
        put_bin(f, q, &m->id);
    else
        bytes_printf(&command->text, "queue %s: %s\n", q->name, state);
    json_object_end(&f->w);
    return SCAN_CONTINUE;
}

/* --- Queues. Each function returns false if the turn ends before its work. --- */

static bool
search_range(struct finder *f, const struct queue *q)
{
    struct broker *b = command_broker(f->command);
    const struct uuid last_old = last_old_id(&f->at);
    struct scan_progress progress = {.is_end = false};
    while (!progress.is_end) { /* bound: the turn */
        if (!may_continue(f))
            return false;
        const bool skips_old =
            f->at.stage == STAGE_NEW && uuid_compare(&f->at.after, &last_old) < 0;
        const struct uuid after = skips_old ? last_old : f->at.after;
        const struct scan_range range = {
            .queue = q,
            .is_dead = f->at.is_dead,
            .after = &after,
            .last = f->at.stage < STAGE_NEW && f->only == NULL ? &last_old : NULL,
            .skip_cb = skip_cb};
        const uint64_t found = f->found;
        work_charge(b, WORK_DECISION_STEPS);
        enum status status = scan_range(b, &range, visit_cb, f, &progress);
        f->awaits_disk = status == ST_AGAIN;
        if (status != ST_OK) {
            f->damaged += !f->awaits_disk;
            return !f->awaits_disk;
        }
        f->at.after = progress.seen;
        /* An event for every queue without a match would displace the rest of the audit log. */
        if (f->found > found)
            broker_audit_read(b, q);
    }
    return true;
}

static bool
search_queue(struct finder *f, const struct queue *q)
{
    if (q->counts.messages > 0 && may_read(f, q)) {
        if (!f->at.is_dead) {
            if (!search_range(f, q))
                return false;
            f->at.after = (struct uuid){};
            f->at.is_dead = true;
        }
        if (q->counts.dead > 0 && !search_range(f, q))
            return false;
    }
    leave_queue(&f->at);
    return true;
}

/* Counts what the search must omit of a queue or bin that the caller may see. */
static void
count_omitted(struct finder *f, const struct queue *q)
{
    if (f->at.is_begun)
        return;
    f->at.is_begun = true;
    if (may_read(f, q))
        f->lag += q->bin != NULL ? bin_lag_count(q) : queue_lag(q->state, q);
    else if (q->bin == NULL)
        f->unreadable++;
    else
        f->unreadable_bins += q->counts.messages > 0;
}

/* Starts the reads of the queues after the current one. Otherwise the search would wait for the disk
 * once for each queue. */
static void
read_ahead(struct finder *f, struct name_walk *walk)
{
    const struct uuid last_old = last_old_id(&f->at);
    for (unsigned i = 0; i < AHEAD_QUEUES && name_walk_next(walk); i++) {
        const struct queue *q = walk->at.queue;
        if (q->counts.messages <= LARGE_MESSAGES && may_read(f, q))
            scan_read_ahead(command_broker(f->command),
                            &(struct scan_range){.queue = q, .last = &last_old});
    }
}

static bool
search_names(struct finder *f)
{
    struct position *at = &f->at;
    char first[STORED_NAME_BYTES + 1];
    struct name_walk walk = {
        .broker = command_broker(f->command),
        .viewer = f->command->caller,
        .permissions = ACCESS_TO_SEE,
        .omits_topics = true,
        .at = {.name = slice_from_text(memcpy(first, at->name, sizeof first))},
    };
    while (name_walk_next(&walk)) {
        const struct queue *q = walk.at.queue;
        if (!caller_has(f->command, ACCESS_TO_SEE, q->name))
            continue;
        if (strcmp(q->name, at->name) != 0) {
            leave_queue(at);
            memcpy(at->name, q->name, strlen(q->name) + 1);
        }
        if (!may_continue(f))
            return false;
        const bool is_deferred = at->stage == STAGE_OLD && !at->is_begun &&
                                 q->counts.messages > LARGE_MESSAGES &&
                                 at->listed_count < LISTED_MAX && may_read(f, q);
        if (at->stage == STAGE_OLD)
            count_omitted(f, q);
        if (is_deferred) {
            at->listed[at->listed_count++] = q->number;
        } else if (!search_queue(f, q)) {
            if (f->awaits_disk && at->stage == STAGE_OLD)
                read_ahead(f, &walk);
            return false;
        }
    }
    at->name[0] = '\0';
    return true;
}

static bool
search_listed(struct finder *f)
{
    for (struct position *at = &f->at; at->listed_count > 0; at->listed_count--) {
        const struct queue *q =
            state_queue(command_state(f->command), at->listed[at->listed_count - 1]);
        if (q != NULL && !search_queue(f, q))
            return false;
        leave_queue(at);
    }
    return true;
}

static bool
search_trash(struct finder *f)
{
    const struct queue *dlq = f->only != NULL ? dead_letters_queue(f->only->state, f->only) : NULL;
    BIN_FOREACH_FROM(bin, command_state(f->command), f->at.bin)
    {
        const char *source = bin->bin->source_name;
        if ((f->only != NULL && strcmp(source, f->only->name) != 0 &&
             (dlq == NULL || strcmp(source, dlq->name) != 0)) ||
            (!caller_has(f->command, ACCESS_TO_SEE, bin->name) &&
             !caller_has_ordered(f->command, bin)))
            continue;
        if (bin->number != f->at.bin)
            leave_queue(&f->at);
        f->at.bin = bin->number;
        f->at.is_dead = bin->bin->is_dead;
        count_omitted(f, bin);
        if (may_read(f, bin) && !search_range(f, bin))
            return false;
    }
    return true;
}

static void
search_for_one_turn(struct finder *f)
{
    for (; f->at.stage < STAGE_END; f->at.stage++) {
        if (!(f->at.stage == STAGE_LISTED  ? search_listed(f)
              : f->at.stage == STAGE_TRASH ? search_trash(f)
                                           : f->only != NULL || search_names(f)))
            return;
        leave_queue(&f->at);
    }
}

/* --- The request --- */

/* Lists the queue of --queue, and the queues that hold its dead letters. */
static void
list_own_queues(struct finder *f, const struct queue *q)
{
    struct forwarded_tally tally;
    forwarded_tally_init(&tally, q->state, WORK_TURN_STEPS);
    const struct queue *target = queue_dead_target(q->state, q);
    const struct queue *holder = target != NULL ? target : forwarded_tally_count(&tally, q).queue;
    forwarded_tally_fini(&tally);
    if (holder != NULL && holder != q && may_read(f, holder))
        f->at.listed[f->at.listed_count++] = holder->number;
    else if (holder != NULL && holder != q)
        f->unreadable += holder == target || caller_has(f->command, ACCESS_TO_SEE, holder->name);
    f->at.listed[f->at.listed_count++] = q->number;
    f->lag = queue_lag(q->state, q);
}

/* Creates the command's context. On failure, sends an error reply, frees the command and returns
 * false. */
static bool
begin(struct command *command, const struct queue *only)
{
    struct finder *f = command->context = mem_calloc(1, sizeof *f);
    struct options *o = &command->options;
    const struct slice text = slice_from_text(command->args[0]);
    if (o->after != NULL && !read_position(o->after, &f->at)) {
        command_fail(command, EXIT_USAGE, "--after takes the \"next\" value of the previous page");
        return false;
    }
    f->command = command;
    f->reply_ms = node_now_ms() + REQUEST_MS;
    f->match.text_size = (uint16_t)text.size; /* commands.def limits it. */
    memcpy(f->match.text, text.data, text.size);
    match_probe_init(&f->probe, &f->match);
    if (!command_read_id(command->args[0], &f->id))
        f->id = (struct uuid){};
    if (o->after == NULL)
        f->at.start_ms = command_now_ms(command);
    if (o->after == NULL && only != NULL)
        list_own_queues(f, only);
    return command_begin_op(command);
}

static void
reply(struct finder *f)
{
    json_array_end(&f->w);
    json_put_u64(&f->w, "scanned", f->scanned);
    json_put_u64(&f->w, "unreadable", f->unreadable);
    json_put_u64(&f->w, "unreadable_bins", f->unreadable_bins);
    json_put_u64(&f->w, "damaged", f->damaged);
    json_put_u64(&f->w, "lag", f->lag);
    if (f->at.stage < STAGE_END)
        put_position(&f->w, &f->at);
    json_object_end(&f->w);
    if (f->only != NULL)
        broker_audit_read(command_broker(f->command), f->only);
    command_reply_query(f->command);
}

void
handle_msg_find(struct command *command)
{
    const struct queue *only = NULL;
    command->queue_permissions = ACCESS_TO_READ;
    if (command->options.queue != NULL &&
        (only = command_find(command, KIND_QUEUE, command->options.queue)) == NULL)
        return;
    if (command->context == NULL && !begin(command, only))
        return;
    struct finder *f = command->context;
    f->only = only;
    f->awaits_disk = false;
    f->w = command_begin_json(command);
    json_array_begin(&f->w, "messages");
    search_for_one_turn(f);
    if (f->found > 0 || f->at.stage == STAGE_END || node_now_ms() >= f->reply_ms)
        reply(f);
    else if (!f->awaits_disk)
        command_yield(command);
    else
        (void)!command_has_scanned(command, ST_AGAIN, command_run);
}
