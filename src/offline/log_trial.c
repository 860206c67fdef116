/* Runs the child processes of a log trial and describes the records that fail in them. */
#include "offline/log_trial.h"

#include "base/assert_hook.h"
#include "base/mem.h"
#include "base/minmax.h"
#include "base/now.h"
#include "base/process/fault_signals.h"
#include "queue/record/early_layout.h"
#include "queue/record/format_version.h"
#include "queue/record/record_skip.h"
#include "queue/snapshot/snapshot_write.h"
#include "raft/disk/snapshot_read.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#define PROGRESS_MS 2000

/* The result that a child passes to its parent through shared memory. */
struct child_report {
    bool is_finished;
    /* True if the parent or any child has found a failing record or an unsupported format
     * version. */
    bool has_failures;
    /* failed.index is 0 unless applying an entry failed. */
    struct apply_position failed;
    char reason[TRIAL_REASON_BYTES];
};

struct applier {
    struct log_trial *trial;
    struct disk_entries *entries;
    struct state *state;
    uint64_t next_index;
    bool shows_progress;
    struct rlog_entry entry; /* The entry that is being applied. */
    uint64_t reported_ms;    /* The monotonic time of the last progress message. */
    struct child_report *report;
    struct disk_error *error;
};

enum status
log_trial_load_snapshot(const char *dir, uint64_t index, struct state **ret_state)
{
    struct disk_snapshot_reader *reader = NULL;
    struct snapshot_loader *loader = snapshot_loader_new();
    struct slice chunk;
    enum status st = disk_snapshot_reader_open(dir, index, &reader);
    while (st == ST_OK && (st = disk_snapshot_reader_next(reader, &chunk)) == ST_OK &&
           chunk.size > 0)
        st = snapshot_loader_feed(loader, chunk);
    disk_snapshot_reader_close(reader);
    if (st == ST_OK)
        return snapshot_loader_finish(loader, ret_state);
    snapshot_loader_free(loader);
    return st;
}

/* Returns true if the data is at most as recent as the early layout. If it fails, the likely cause is
 * its age, and the version that wrote it can still read all its records. */
static bool
is_early(const struct applier *a)
{
    return !history_id_is_set(disk_entries_info(a->entries)->history) ||
           (a->state != NULL && a->state->is_early);
}

static enum status
refuse_early(struct applier *a)
{
    (void)snprintf(a->error->text, sizeof a->error->text, "%s", EARLY_LAYOUT_UNREADABLE);
    return ST_VERSION;
}

/* Returns the copy of log entry a->next_index in which failing records are marked as
 * skipped, or NULL if there is no such copy. */
static struct rlog_entry *
next_replacement(const struct applier *a)
{
    const struct log_trial *t = a->trial;
    struct rlog_entry *last =
        t->replacement_count == 0 ? NULL : &t->replacements[t->replacement_count - 1];
    return last != NULL && last->index == a->next_index ? last : NULL;
}

static enum status
read_next(struct applier *a, struct rlog_entry *ret_entry)
{
    enum status st = disk_entries_read(a->entries, a->next_index, ret_entry);
    if (st == ST_OK)
        return ST_OK;
    (void)snprintf(a->error->text, sizeof a->error->text,
                   "log entry %" PRIu64 " cannot be read: %s", a->next_index, status_name(st));
    return ST_IO;
}

/* Makes room for one more element. The capacity is the next power of two. */
static void *
grow(void *array, size_t count, size_t element_bytes)
{
    if ((count & (count - 1)) != 0)
        return array;
    return mem_realloc(array, (count == 0 ? 1 : 2 * count) * element_bytes);
}

/* Appends a modified log entry to t->replacements. Takes ownership of one reference to
 * the entry's blob. */
static void
add_replacement(struct log_trial *t, const struct rlog_entry *entry)
{
    t->replacements = grow(t->replacements, t->replacement_count, sizeof *entry);
    t->replacements[t->replacement_count++] = *entry;
}

/* Initializes the next element of t->failures. The caller increments failure_count. */
static struct failed_record *
next_failure(struct log_trial *t,
             const struct rlog_entry *entry,
             uint32_t position,
             const char *reason)
{
    t->failures = grow(t->failures, t->failure_count, sizeof *t->failures);
    struct failed_record *f = &t->failures[t->failure_count];
    *f = (struct failed_record){.index = entry->index, .term = entry->term, .position = position};
    (void)snprintf(f->reason, sizeof f->reason, "%s", reason);
    return f;
}

/* Copies a name from the log so that it is safe to print and valid UTF-8. */
static void
copy_printable(struct slice name, char out[STORED_NAME_BYTES + 1])
{
    size_t size = name.size < STORED_NAME_BYTES ? name.size : STORED_NAME_BYTES;
    for (size_t i = 0; i < size; i++)
        out[i] = name.data[i] > ' ' && name.data[i] <= '~' ? (char)name.data[i] : '?';
    out[size] = '\0';
}

/* Fills in the type, size, queue and id of a failed record. decoded is NULL if the
 * record cannot be decoded. */
static void
describe(const struct state *s,
         struct slice bytes,
         const struct record *decoded,
         struct failed_record *f)
{
    struct reader r = reader_of(bytes);
    enum record_type type = (enum record_type)read_u8(&r);
    (void)read_u32(&r);
    uint64_t number = queue_number_read(&r);
    const struct queue *q = state_queue(s, number);
    f->type = record_type_name(type);
    f->size_bytes = (uint32_t)bytes.size;
    if (decoded != NULL && type == RECORD_QUEUE_CREATE)
        copy_printable(decoded->create.name, f->queue);
    else if (q != NULL)
        copy_printable(slice_from_text(q->name), f->queue);
    else if (number != 0)
        (void)snprintf(f->queue, sizeof f->queue, "#%" PRIu64, number);
    if (type == RECORD_ACCESS_SET || type == RECORD_ACCESS_DELETE || type == RECORD_ACCESS_USED) {
        uint8_t size = read_u8(&r);
        copy_printable(read_slice(&r, size), f->id);
    } else if (decoded != NULL && type == RECORD_PUBLISH) {
        uuid_format(&decoded->publish.id, f->id);
    } else if (decoded != NULL && record_subject(type) == SUBJECT_MESSAGE) {
        uuid_format(&decoded->message.id, f->id);
    }
}

/* Called before each record is applied. Marks the record as skipped if something that
 * it refers to, such as its queue, is missing. Also replaces an already skipped publish
 * to a topic with a placeholder (queue/topic/topic.h). That happens here because it needs the
 * state directly before the record. */
static void
before_record_cb(void *ctx, const struct entry_reader *next)
{
    struct applier *a = ctx;
    struct entry_reader reader = *next;
    struct record record;
    if (entry_next(&reader, &record) != ST_OK)
        return;
    struct slice bytes = slice_of(next->reader.at, (size_t)(reader.reader.at - next->reader.at));
    if (next_replacement(a) != NULL)
        entry_put_placeholder(a->entry.blob, bytes, a->state, next->timestamp_ms);
    const char *reason = state_missing_dependency(a->state, &record);
    if (reason == NULL || is_early(a))
        return;
    describe(a->state, bytes, &record,
             next_failure(a->trial, &a->entry, a->state->applying.record, reason));
    a->trial->failure_count++;
    entry_mark_skipped(a->entry.blob, bytes);
    if (next_replacement(a) == NULL) {
        blob_get(a->entry.blob);
        add_replacement(a->trial, &a->entry);
    }
}

/* Applies the entries from a->next_index to last_index. Returns ST_IO if an entry cannot be
 * read. Returns ST_VERSION after an entry that raises the format version above the
 * supported one, because later records could then be mistaken for corrupt ones. */
static enum status
apply_through(struct applier *a, uint64_t last_index)
{
    struct rlog_entry *entry = &a->entry;
    for (; a->next_index <= last_index; a->next_index++) {
        const struct rlog_entry *replacement = next_replacement(a);
        if (replacement != NULL) {
            *entry = *replacement;
            blob_get(entry->blob);
        } else if (read_next(a, entry) != ST_OK) {
            return ST_IO;
        }
        if (entry->type == RLOG_COMMAND)
            state_apply_with(a->state, entry->index, rlog_payload(entry), before_record_cb, a);
        else
            state_skip(a->state, entry->index);
        blob_put(entry->blob);
        if (!state_is_readable(a->state)) {
            char needs[FORMAT_VERSION_TEXT_BYTES];
            format_version_describe_unsupported(a->state->format_version, needs);
            (void)snprintf(a->error->text, sizeof a->error->text, "%s", needs);
            return ST_VERSION;
        }
    }
    return ST_OK;
}

/* --- The child --- */

/* This is a global variable so that the child's signal handler can use it. */
static struct applier *child_applier;

static void
child_failed_cb(void *ctx, const char *assertion)
{
    struct applier *a = ctx;
    /* Prefer the explanation in `condition && "explanation"` to the condition. */
    const char *quote = strchr(assertion, '"');
    const char *text = quote != NULL ? quote + 1 : assertion;
    size_t size = strcspn(text, "\"");
    if (size >= sizeof a->report->reason)
        size = sizeof a->report->reason - 1;
    memcpy(a->report->reason, text, size);
    a->report->failed = a->state->applying;
    _exit(1);
}

static void
child_signal_cb(int number)
{
    (void)number;
    child_failed_cb(child_applier, "applying it crashes the process");
}

static void __attribute__((noreturn))
run_child(struct applier *a)
{
    static const int faults[] = {FAULT_SIGNALS};
    child_applier = a;
    assert_hook_set(child_failed_cb, a);
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++)
        (void)signal(faults[i], child_signal_cb);
    enum status st = apply_through(a, disk_entries_info(a->entries)->last_index);
    a->report->is_finished = st == ST_OK || st == ST_VERSION;
    a->report->has_failures = a->trial->failure_count > 0 || st == ST_VERSION;
    _exit(0);
}

/* Applies the rest of the log in a child. Returns ST_OK if a->report has its result. */
static enum status
try_remaining(struct applier *a)
{
    int status = 0;
    memset(a->report, 0, sizeof *a->report);
    pid_t child = fork();
    if (child == 0)
        run_child(a);
    if (child < 0) {
        (void)snprintf(a->error->text, sizeof a->error->text,
                       "cannot start a process to apply the log: %s", strerror(errno));
        return ST_IO;
    }
    while (waitpid(child, &status, 0) < 0 && errno == EINTR)
        continue;
    if (a->report->is_finished || a->report->failed.index != 0)
        return ST_OK;
    (void)snprintf(a->error->text, sizeof a->error->text,
                   "the process that applies the log ended early (%s %d), and no record "
                   "was the cause; check the disk and the free memory, then retry",
                   WIFSIGNALED(status) ? "signal" : "exit status",
                   WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
    return ST_IO;
}

/* --- The parent --- */

/* Decodes the entry up to the record at position, and returns the last status. */
static enum status
decode_at(struct slice entry, uint32_t position, struct record *ret_record)
{
    struct entry_reader reader;
    enum status st = entry_open(&reader, entry);
    for (uint32_t i = 0; st == ST_OK && i < position; i++)
        st = entry_next(&reader, ret_record);
    return st;
}

/* Skips the record that the child reported, in the copy of its entry. */
static enum status
skip_in_entry(struct applier *a, struct rlog_entry *entry, struct failed_record *f)
{
    struct record record;
    struct slice payload = rlog_payload(entry);
    struct slice bytes = entry_record_at(payload, f->position);
    enum status decoded = decode_at(payload, f->position, &record);
    if (decoded == ST_VERSION) {
        (void)snprintf(a->error->text, sizeof a->error->text,
                       "log entry %" PRIu64 " was written by a newer version of "
                       "Holdfast; upgrade this node",
                       entry->index);
        return ST_VERSION;
    }
    if (is_early(a))
        return refuse_early(a);
    if (bytes.size > 0) {
        describe(a->state, bytes, decoded == ST_OK ? &record : NULL, f);
        if (entry_skip_record(entry->blob, f->position))
            return ST_OK;
    }
    bool is_repeated = f > a->trial->failures && f[-1].index == f->index && f[-1].position == 0;
    f->position = 0;
    f->type = "entry";
    f->size_bytes = entry->size;
    if (!is_repeated && entry->blob != NULL && entry_skip_all(entry->blob, a->state->timestamp_ms))
        return ST_OK;
    (void)snprintf(a->error->text, sizeof a->error->text,
                   "log entry %" PRIu64 " cannot be applied or skipped: %s", entry->index,
                   f->reason);
    return ST_CORRUPT;
}

static void
report_progress(struct applier *a)
{
    uint64_t now_ms = now_monotonic_ms();
    if (!a->shows_progress || now_ms < a->reported_ms + PROGRESS_MS)
        return;
    a->reported_ms = now_ms;
    (void)fprintf(
        stderr, "Applying log entry %" PRIu64 " of %" PRIu64 ". Failing records so far: %zu.\n",
        a->next_index, disk_entries_info(a->entries)->last_index, a->trial->failure_count);
}

static enum status
skip_failed(struct applier *a)
{
    struct log_trial *t = a->trial;
    enum status st = apply_through(a, a->report->failed.index - 1);
    if (st == ST_OK && next_replacement(a) == NULL) {
        struct rlog_entry original;
        st = read_next(a, &original);
        if (st == ST_OK)
            add_replacement(t, &original);
    }
    if (st != ST_OK)
        return st;
    struct rlog_entry *entry = next_replacement(a);
    st = skip_in_entry(a, entry,
                       next_failure(t, entry, a->report->failed.record, a->report->reason));
    t->failure_count += st == ST_OK;
    report_progress(a);
    return st;
}

static int
compare_failures(const void *left, const void *right)
{
    const struct failed_record *a = left;
    const struct failed_record *b = right;
    if (a->index != b->index)
        return a->index < b->index ? -1 : 1;
    return compare_u64(a->position, b->position);
}

static enum status
load_state(struct applier *a, const char *dir, uint64_t snapshot_index)
{
    if (snapshot_index == 0) {
        a->state = state_new();
        return ST_OK;
    }
    enum status st = log_trial_load_snapshot(dir, snapshot_index, &a->state);
    if (st == ST_OK)
        return ST_OK;
    if (st == ST_CORRUPT && is_early(a))
        return refuse_early(a);
    a->trial->is_snapshot_corrupt = st == ST_CORRUPT;
    (void)snprintf(a->error->text, sizeof a->error->text,
                   "the snapshot up to entry %" PRIu64 " cannot be loaded: %s", snapshot_index,
                   st == ST_VERSION
                       ? "it was written by a newer version of Holdfast; upgrade this node"
                   : st == ST_CORRUPT ? "it is corrupt, or another version of Holdfast wrote it"
                                      : status_name(st));
    return st == ST_CORRUPT || st == ST_VERSION ? st : ST_IO;
}

enum status
log_trial_run(struct log_trial *trial,
              const char *dir,
              struct disk_entries *entries,
              bool shows_progress,
              struct disk_error *ret_error)
{
    uint64_t snapshot_index = disk_entries_info(entries)->snapshot_index;
    struct applier a = {.trial = trial,
                        .entries = entries,
                        .next_index = snapshot_index + 1,
                        .shows_progress = shows_progress,
                        .reported_ms = now_monotonic_ms(),
                        .error = ret_error};
    *trial = (struct log_trial){0};
    a.report =
        mmap(NULL, sizeof *a.report, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (a.report == MAP_FAILED) {
        (void)snprintf(ret_error->text, sizeof ret_error->text, "cannot allocate shared memory: %s",
                       strerror(errno));
        return ST_IO;
    }
    enum status st = load_state(&a, dir, snapshot_index);
    /* Each iteration skips one more record, so the size of the log bounds this loop. */
    while (st == ST_OK && (st = try_remaining(&a)) == ST_OK && !a.report->is_finished)
        st = skip_failed(&a);
    /* The last child process applied the remaining entries, but the records that it
     * skipped and their error texts stayed in its own memory. This process applies the
     * same entries again to obtain them. */
    if (st == ST_OK && a.report->has_failures)
        st = apply_through(&a, disk_entries_info(entries)->last_index);
    if (trial->failure_count > 0)
        qsort(trial->failures, trial->failure_count, sizeof *trial->failures, compare_failures);
    state_free(a.state);
    (void)munmap(a.report, sizeof *a.report);
    return st;
}

void
log_trial_fini(struct log_trial *trial)
{
    for (size_t i = 0; i < trial->replacement_count; i++)
        blob_put(trial->replacements[i].blob);
    mem_free(trial->replacements);
    mem_free(trial->failures);
    *trial = (struct log_trial){0};
}

void
log_trial_format(const struct log_trial *trial, struct bytes *out)
{
    for (size_t i = 0; i < trial->failure_count; i++) {
        const struct failed_record *f = &trial->failures[i];
        bytes_printf(out, "  entry %" PRIu64 " (term %" PRIu64 "), ", f->index, f->term);
        if (f->position == 0)
            bytes_put_text(out, "all records");
        else
            bytes_printf(out, "record %" PRIu32 ": %s", f->position, f->type);
        if (f->id[0] != '\0')
            bytes_printf(out, " %s", f->id);
        if (f->queue[0] != '\0')
            bytes_printf(out, ", queue %s", f->queue);
        bytes_printf(out, ", %" PRIu32 " bytes: %s\n", f->size_bytes, f->reason);
    }
}

void
log_trial_put_json(const struct log_trial *trial, struct json_writer *w, const char *key)
{
    json_array_begin(w, key);
    for (size_t i = 0; i < trial->failure_count; i++) {
        const struct failed_record *f = &trial->failures[i];
        json_object_begin(w, NULL);
        json_put_u64(w, "index", f->index);
        json_put_u64(w, "term", f->term);
        json_put_u64(w, "record", f->position);
        json_put_string(w, "type", f->type);
        if (f->queue[0] != '\0')
            json_put_string(w, "queue", f->queue);
        if (f->id[0] != '\0')
            json_put_string(w, "id", f->id);
        json_put_u64(w, "size_bytes", f->size_bytes);
        json_put_string(w, "reason", f->reason);
        json_object_end(w);
    }
    json_array_end(w);
}
