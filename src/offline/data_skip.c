/* Implements `holdfastctl data skip-record` on one stopped node.
 *
 * If the first entry that fails in a log trial is the one that the operator named, the
 * command lists the failing records, asks for confirmation and rewrites their entries with
 * those records marked as skipped. It never skips a record that applies.
 *
 * The applied hash covers the entries' checksums. Nodes that skipped the same records have
 * the same hash, and a node that applied the original entry has a different one, so the
 * consistency check finds a node that the operator forgot. */
#include "base/exit_code.h"
#include "offline/check_user.h"
#include "offline/data.h"
#include "offline/log_trial.h"
#include "queue/record/record_skip.h"
#include "raft/members.h"

#include <inttypes.h>
#include <stdio.h>

struct skip {
    const struct data_options *options;
    struct disk_options disk;
    struct disk_entries *entries;
    struct log_trial trial;
    /* The "outcome" member of the --json output. NULL if the command failed or was
     * rejected. */
    const char *outcome;
    char quarantine[DISK_QUARANTINE_NAME_BYTES];
};

static bool
is_already_skipped(struct skip *s)
{
    const struct disk_entries_info *info = disk_entries_info(s->entries);
    uint64_t index = s->options->index;
    struct rlog_entry entry;
    if (index < info->first_index || index > info->last_index ||
        disk_entries_read(s->entries, index, &entry) != ST_OK)
        return false;
    bool is_skipped = entry.type == RLOG_COMMAND && entry_has_skipped(rlog_payload(&entry));
    blob_put(entry.blob);
    return is_skipped;
}

static int
report_already_skipped(struct skip *s)
{
    (void)fprintf(stderr,
                  "The failing records of entry %" PRIu64 " are already skipped on this "
                  "node. Nothing was changed.\n",
                  s->options->index);
    s->outcome = "already_skipped";
    return EXIT_DONE;
}

static void
explain_rejoin(const struct skip *s)
{
    if (s->trial.is_snapshot_corrupt)
        (void)fprintf(stderr, "The snapshot does not load, so this node cannot start "
                              "with its own data.\n");
    else
        (void)fprintf(stderr, "The snapshot loads and every later entry applies, so no "
                              "record fails on this node. "
                              "Check the index: 'holdfastctl data check' prints it on "
                              "a node that fails.\n");
    (void)fprintf(stderr,
                  "Only if this command has already skipped records of entry %" PRIu64
                  " on another node, "
                  "run it here again with --rejoin, which quarantines all data of this node.\n",
                  s->options->index);
}

/* Handles a node whose snapshot includes the entry and whose log has no failing record. A
 * record cannot be taken out of a snapshot, so the node has to get its data from the other
 * nodes. */
static int
rejoin(struct skip *s)
{
    const struct disk_entries_info *info = disk_entries_info(s->entries);
    char reason[120];
    struct disk_error error;
    (void)fprintf(stderr,
                  "This node's snapshot covers the entries up to %" PRIu64 ", so entry "
                  "%" PRIu64 " cannot be skipped here.\n",
                  info->snapshot_index, s->options->index);
    if (!rlog_members_can_spare(&info->members, s->disk.node_id)) {
        (void)fprintf(stderr, "The other nodes are not a majority, so this node cannot "
                              "get its data from them. Nothing was changed.\n");
        return EXIT_REFUSED;
    }
    if (!s->options->is_rejoin)
        explain_rejoin(s);
    (void)fprintf(stderr, "Never use --rejoin on a majority of the nodes. The cluster could "
                          "not elect a leader afterwards.\n");
    if (!s->options->is_rejoin) {
        (void)fprintf(stderr, "Nothing was changed.\n");
        return EXIT_REFUSED;
    }
    (void)fprintf(stderr, "This node's log and snapshots will be quarantined, and it will "
                          "get all data from the other nodes.\n");
    if (!data_is_confirmed(s->options->is_confirmed))
        return EXIT_USAGE;
    /* Close the log first, because disk_quarantine() locks the data directory
     * itself. */
    disk_entries_close(s->entries);
    s->entries = NULL;
    (void)snprintf(reason, sizeof reason, "data skip-record: the snapshot includes entry %" PRIu64,
                   s->options->index);
    enum status st = disk_quarantine(&s->disk, reason, s->quarantine, &error);
    if (st != ST_OK)
        return data_fail(st, &error);
    (void)fprintf(stderr, "The log and the snapshots were moved to %s/%s.\n", s->disk.dir,
                  s->quarantine);
    s->outcome = "rejoining";
    return EXIT_DONE;
}

/* Handles a node on which every log record can be applied, so that there is nothing to
 * skip. */
static int
report_no_failure(struct skip *s)
{
    uint64_t index = s->options->index;
    uint64_t last_index = disk_entries_info(s->entries)->last_index;
    if (is_already_skipped(s))
        return report_already_skipped(s);
    if (index <= disk_entries_info(s->entries)->snapshot_index)
        return rejoin(s);
    if (index <= last_index) {
        (void)fprintf(stderr,
                      "Entry %" PRIu64 " and all other entries apply without an error on "
                      "this node, so there is no record to skip. Nothing was changed.\n",
                      index);
        return EXIT_REFUSED;
    }
    (void)fprintf(stderr,
                  "This node's log ends at entry %" PRIu64 ". It will receive entry "
                  "%" PRIu64 " from the other nodes. Nothing was changed.\n",
                  last_index, index);
    s->outcome = "absent";
    return EXIT_DONE;
}

static int
replace_entries(struct skip *s)
{
    const struct log_trial *t = &s->trial;
    struct bytes text = {0};
    struct disk_error error;
    char reason[120];
    log_trial_format(t, &text);
    (void)fprintf(stderr,
                  "These records will be skipped, and the changes in them will be lost "
                  "even if they were confirmed to a client:\n%.*s"
                  "All other records are kept. Run this command on every node before "
                  "you start any of them.\n",
                  (int)text.size, (const char *)text.data);
    bytes_fini(&text);
    if (!data_is_confirmed(s->options->is_confirmed))
        return EXIT_USAGE;
    (void)snprintf(reason, sizeof reason,
                   "data skip-record: the original segments, before records were "
                   "skipped from entry %" PRIu64 " on",
                   s->options->index);
    enum status st = disk_entries_replace(s->entries, t->replacements, t->replacement_count, reason,
                                          s->quarantine, &error);
    if (st != ST_OK)
        return data_fail(st, &error);
    (void)fprintf(stderr, "Records skipped: %zu. The original log segments are in %s/%s.\n",
                  t->failure_count, s->disk.dir, s->quarantine);
    s->outcome = "skipped";
    return EXIT_DONE;
}

static int
skip_or_explain(struct skip *s)
{
    uint64_t index = s->options->index;
    struct disk_error error;
    /* Search the log for failing records first. Otherwise a mistyped index could lead
     * to --rejoin on a node that has a record to skip. */
    enum status st =
        log_trial_run(&s->trial, s->disk.dir, s->entries, !s->options->is_json, &error);
    if (s->trial.is_snapshot_corrupt && index <= disk_entries_info(s->entries)->snapshot_index)
        return rejoin(s);
    if (st != ST_OK)
        return data_fail(st, &error);
    if (s->trial.failure_count == 0)
        return report_no_failure(s);
    if (s->trial.failures[0].index == index)
        return replace_entries(s);
    (void)fprintf(stderr,
                  "The first entry that fails on this node is %" PRIu64 ", not %" PRIu64
                  ". Run 'holdfastctl data check %s' for details. Nothing was changed.\n",
                  s->trial.failures[0].index, index, s->disk.dir);
    return EXIT_REFUSED;
}

static void
print_json(const struct skip *s)
{
    struct bytes out = {0};
    struct json_writer w;
    json_write_begin(&w, &out);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "node", s->disk.node_id);
    json_put_u64(&w, "index", s->options->index);
    json_put_string(&w, "outcome", s->outcome);
    log_trial_put_json(&s->trial, &w, "skipped");
    if (s->quarantine[0] != '\0')
        json_put_string(&w, "quarantine_dir", s->quarantine);
    json_object_end(&w);
    (void)printf("%.*s\n", (int)out.size, (const char *)out.data);
    bytes_fini(&out);
}

int
data_skip_record(const struct data_options *options)
{
    char boot_id[DISK_BOOT_ID_MAX + 1];
    struct skip s = {.options = options, .disk = data_disk_options(options, boot_id)};
    struct disk_error error;
    if (!config_user_enter(options->config, options->dir, false))
        return EXIT_FAILED;
    enum status st = disk_entries_open(&s.disk, true, &s.entries, &error);
    int code = st == ST_OK ? skip_or_explain(&s) : data_fail(st, &error);
    if (options->is_json && s.outcome != NULL)
        print_json(&s);
    log_trial_fini(&s.trial);
    disk_entries_close(s.entries);
    return code;
}
