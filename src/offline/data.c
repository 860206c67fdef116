/* Runs `data check` and `data repair`, and prints their results as lines of text or as
 * one JSON document. */
#include "offline/data.h"

#include "base/exit_code.h"
#include "base/json/json.h"
#include "offline/check_user.h"
#include "offline/data_archive.h"
#include "offline/data_backlog.h"
#include "offline/data_state.h"
#include "offline/log_trial.h"
#include "queue/record/salvage.h"
#include "raft/offline/check.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *const KIND_NAMES[] = {"meta",       "boot",    "segment", "snapshot",
                                         "quarantine", "archive", "backlog"};

int
data_fail(enum status st, const struct disk_error *e)
{
    (void)fprintf(stderr, "holdfastd: %s\n", e->text);
    if (st == ST_NOTFOUND)
        return EXIT_NOT_FOUND;
    return st == ST_EXISTS ? EXIT_EXISTS : EXIT_FAILED;
}

struct disk_options
data_disk_options(const struct data_options *o, char *boot_id)
{
    struct disk_options d = {
        .dir = o->dir, .boot_id = boot_id, .salvage_cb = entry_has_damaged_bodies};
    const char *file = o->config != NULL ? o->config->boot_id_file : CONFIG_BOOT_ID_FILE;
    if (config_boot_id(file, boot_id, DISK_BOOT_ID_MAX + 1) != ST_OK)
        boot_id[0] = '\0';
    if (o->config != NULL) {
        d.node_id = o->config->node_id;
        config_cluster_id(o->config, d.cluster_id);
    }
    return d;
}

static void
print_json(struct bytes *out)
{
    (void)printf("%.*s\n", (int)out->size, (const char *)out->data);
    bytes_fini(out);
}

/* --- check --- */

struct listing {
    bool is_json;
    struct bytes out;
    struct json_writer w;
};

static void
found_cb(void *ctx, const struct disk_finding *f)
{
    struct listing *l = ctx;
    if (!l->is_json) {
        (void)printf("%-40s %-8s %s\n", f->file, f->is_damaged ? "DAMAGED" : "ok", f->detail);
        return;
    }
    json_object_begin(&l->w, NULL);
    json_put_string(&l->w, "file", f->file);
    json_put_string(&l->w, "kind", KIND_NAMES[f->kind]);
    json_put_bool(&l->w, "ok", !f->is_damaged);
    json_put_string(&l->w, "detail", f->detail);
    if (f->kind == DISK_FILE_SEGMENT) {
        json_put_u64(&l->w, "records", f->records);
        json_put_u64(&l->w, "first_index", f->first_index);
    }
    if (f->kind == DISK_FILE_SEGMENT || f->kind == DISK_FILE_SNAPSHOT) {
        json_put_u64(&l->w, "last_index", f->last_index);
        json_put_u64(&l->w, "term", f->term);
        json_put_u64(&l->w, "size_bytes", f->size_bytes);
    }
    if (f->has_offset)
        json_put_u64(&l->w, "offset", f->offset);
    json_object_end(&l->w);
}

static void
end_json(struct listing *l, const struct disk_verdict *v, const struct log_trial *trial)
{
    struct json_writer *w = &l->w;
    json_array_end(w);
    log_trial_put_json(trial, w, "failed_records");
    json_put_bool(w, "ok", v->status == ST_OK && v->damaged_files == 0);
    json_put_bool(w, "starts", v->status == ST_OK);
    if (v->status != ST_OK)
        json_put_string(w, "damage", v->error.text);
    json_put_u64(w, "node", v->node_id);
    json_put_string(w, "history", history_id_text(v->history).text);
    json_put_u64(w, "members", v->members.count);
    json_put_u64(w, "term", v->term);
    json_put_u64(w, "vote", v->vote);
    json_put_u64(w, "first_index", v->first_index);
    json_put_u64(w, "last_index", v->last_index);
    json_put_u64(w, "last_term", v->last_term);
    json_put_u64(w, "snapshot_index", v->snapshot_index);
    json_put_u64(w, "damaged_bodies", v->damaged_bodies);
    json_put_bool(w, "torn_tail", v->is_torn);
    json_put_bool(w, "recovering", v->is_crashed);
    json_put_bool(w, "rejoining", v->is_rejoining);
    json_object_end(w);
    print_json(&l->out);
}

static void
print_verdict(const struct disk_verdict *v, const struct log_trial *trial)
{
    struct bytes failures = {0};
    (void)printf("node %llu, term %llu, %u member%s, snapshot up to %llu, log %llu to "
                 "%llu, last entry in term %llu%s%s\n",
                 (unsigned long long)v->node_id, (unsigned long long)v->term, v->members.count,
                 v->members.count == 1 ? "" : "s", (unsigned long long)v->snapshot_index,
                 (unsigned long long)v->first_index, (unsigned long long)v->last_index,
                 (unsigned long long)v->last_term,
                 v->is_torn ? ", followed by a torn tail that will be truncated" : "",
                 v->is_rejoining ? ", rejoining" : "");
    (void)printf("history %s\n", history_id_text(v->history).text);
    if (v->damaged_bodies > 0)
        (void)printf("%u entries contain messages with damaged bodies: the node can "
                     "start, and will list those messages as damaged dead letters\n",
                     v->damaged_bodies);
    log_trial_format(trial, &failures);
    if (failures.size > 0)
        (void)printf("These log records cannot be applied:\n%.*s", (int)failures.size,
                     (const char *)failures.data);
    bytes_fini(&failures);
    if (v->status != ST_OK)
        (void)printf("%s: %s\n", v->status == ST_VERSION ? "unsupported" : "damaged",
                     v->error.text);
    else if (v->damaged_files > 0)
        (void)printf("damaged, but the node can start without the damaged files\n");
    else
        (void)printf("ok\n");
}

/* Checks that every log record can be applied, without changing the data directory.
 * Call it only if the files are intact. Records a failure in the verdict `v`. Returns
 * an error, with its text in v->error, if the check itself could not be run. The caller closes
 * ret_entries, also on failure. */
static enum status
check_log(const struct disk_options *disk,
          bool shows_progress,
          struct disk_verdict *v,
          struct log_trial *trial,
          struct disk_entries **ret_entries)
{
    enum status st = disk_entries_open(disk, false, ret_entries, &v->error);
    if (st == ST_OK)
        st = log_trial_run(trial, disk->dir, *ret_entries, shows_progress, &v->error);
    if (st == ST_OK && trial->failure_count > 0) {
        unsigned long long index = trial->failures[0].index;
        st = ST_CORRUPT;
        (void)snprintf(v->error.text, sizeof v->error.text,
                       "log entry %llu cannot be applied; if another version of Holdfast wrote "
                       "it, run that version; to skip it, stop all nodes and "
                       "run 'holdfastctl data skip-record --config FILE --index %llu' on "
                       "each; see SKIPPING A LOG RECORD in holdfast-cluster(7)",
                       index, index);
    }
    if (st != ST_CORRUPT && st != ST_VERSION)
        return st;
    v->status = st;
    return ST_OK;
}

int
data_check(const struct data_options *options)
{
    char boot_id[DISK_BOOT_ID_MAX + 1];
    struct disk_options disk = data_disk_options(options, boot_id);
    struct disk_verdict v;
    struct log_trial trial = {0};
    struct disk_entries *entries = NULL;
    struct listing l = {.is_json = options->is_json};
    json_write_begin(&l.w, &l.out);
    json_object_begin(&l.w, NULL);
    json_put_string(&l.w, "dir", options->dir);
    json_array_begin(&l.w, "files");
    enum status st = disk_check(&disk, found_cb, &l, &v);
    if (st == ST_OK && v.status == ST_OK)
        st = check_log(&disk, !options->is_json, &v, &trial, &entries);
    if (st != ST_OK) {
        disk_entries_close(entries);
        log_trial_fini(&trial);
        bytes_fini(&l.out);
        return data_fail(st, &v.error);
    }
    if (v.status != ST_VERSION)
        v.damaged_files += data_check_archives(options->dir, v.snapshot_index, found_cb, &l);
    v.damaged_files +=
        data_check_backlog(&(struct backlog_check){.dir = options->dir,
                                                   .snapshot_index = v.snapshot_index,
                                                   .entries = v.status == ST_OK ? entries : NULL,
                                                   .found_cb = found_cb,
                                                   .ctx = &l});
    disk_entries_close(entries);
    if (options->is_json) {
        end_json(&l, &v, &trial);
    } else {
        bytes_fini(&l.out);
        print_verdict(&v, &trial);
    }
    log_trial_fini(&trial);
    return v.status == ST_OK && v.damaged_files == 0 ? EXIT_DONE : EXIT_FAILED;
}

/* --- repair --- */

static bool
needs_no_repair(const struct disk_repair *m)
{
    return m->is_possible && !m->is_meta && !m->drops_snapshots && m->drop_below == 0 &&
           m->truncate_segment == 0 && !m->is_boot;
}

static void
print_lost(const struct disk_repair *m)
{
    if (m->lost_first == 0)
        (void)fprintf(stderr, "No data will be lost.\n");
    else if (m->lost_last == 0)
        (void)fprintf(stderr,
                      "An unknown number of entries from %llu on will be LOST, "
                      "including confirmed messages, acknowledgements and settings.\n",
                      (unsigned long long)m->lost_first);
    else
        (void)fprintf(stderr,
                      "Entries %llu to %llu will be LOST, including confirmed "
                      "messages, acknowledgements and settings. If a second member has "
                      "these entries, they will be recovered from it.\n",
                      (unsigned long long)m->lost_first, (unsigned long long)m->lost_last);
}

static void
print_plan(const struct disk_repair *m, const char *dir)
{
    (void)fprintf(stderr, "%s: %s\n", dir, m->reason);
    if (m->is_meta)
        (void)fprintf(stderr,
                      "Both copies of the meta file will be recreated with term %llu "
                      "and no vote.\n",
                      (unsigned long long)m->term);
    if (m->drops_snapshots && m->keep_snapshot == 0)
        (void)fprintf(stderr, "The damaged snapshot will be discarded. The log "
                              "contains all of its data.\n");
    else if (m->drops_snapshots)
        (void)fprintf(stderr,
                      "The damaged snapshot will be discarded. The previous snapshot "
                      "(up to entry %llu) and the log contain all of its data.\n",
                      (unsigned long long)m->keep_snapshot);
    if (m->drop_below != 0)
        (void)fprintf(stderr, "The damaged part of the log is older than the snapshot "
                              "and will be discarded.\n");
    if (m->truncate_segment != 0)
        (void)fprintf(stderr, "The log will be truncated at log/%016llx.seg, offset %llu.\n",
                      (unsigned long long)m->truncate_segment,
                      (unsigned long long)m->truncate_offset);
    print_lost(m);
    (void)fprintf(stderr,
                  "The current log and snapshots will be preserved in %s/quarantine-DATE.\n", dir);
}

bool
data_is_confirmed(bool is_confirmed)
{
    char reply[8] = "";
    if (is_confirmed)
        return true;
    if (!isatty(STDIN_FILENO)) {
        (void)fprintf(stderr, "Nothing was changed. Use --yes to confirm without a terminal.\n");
        return false;
    }
    (void)fprintf(stderr, "Continue? [y/N] ");
    if (fgets(reply, sizeof reply, stdin) == NULL || (reply[0] != 'y' && reply[0] != 'Y')) {
        (void)fprintf(stderr, "Nothing was changed.\n");
        return false;
    }
    return true;
}

static void
report_json(const struct data_options *o,
            const struct disk_repair *m,
            const char *quarantine,
            bool is_done)
{
    struct bytes out = {0};
    struct json_writer w;
    if (!o->is_json)
        return;
    json_write_begin(&w, &out);
    json_object_begin(&w, NULL);
    json_put_string(&w, "dir", o->dir);
    json_put_bool(&w, "possible", m->is_possible && !m->by_others);
    json_put_bool(&w, "done", is_done);
    json_put_string(&w, "reason", m->reason);
    json_put_u64(&w, "lost_first", m->lost_first);
    json_put_u64(&w, "lost_last", m->lost_last);
    json_put_string(&w, "quarantine_dir", quarantine);
    json_object_end(&w);
    print_json(&out);
}

/* Returns -1 if the repair can proceed. Otherwise prints the reason and returns the
 * exit code. */
static int
check_plan(const struct data_options *o, const struct disk_repair *m)
{
    if (needs_no_repair(m)) {
        (void)fprintf(stderr, "%s: nothing to repair\n", o->dir);
        return EXIT_DONE;
    }
    if (m->by_others)
        (void)fprintf(stderr,
                      "%s: %s\nNot repaired, because the other members have all the data. Start "
                      "the node. It will quarantine its data and fetch a new copy from them.\n",
                      o->dir, m->reason);
    else if (!m->is_possible)
        (void)fprintf(stderr,
                      "%s: %s\nThe data cannot be repaired. Only the files that 'data "
                      "check' reports as ok are intact. If no other node has the data, "
                      "restore a backup.\n",
                      o->dir, m->reason);
    return m->by_others || !m->is_possible ? EXIT_FAILED : -1;
}

/* If the data cannot be loaded, the node reports that when it starts. */
static void
report_missing_files(const struct disk_options *disk)
{
    struct data_state data;
    struct disk_error error;
    struct bytes text = {};
    if (data_state_load(&data, disk, &error) == ST_OK)
        (void)data_files_list_missing(&data.files, data.state, &text);
    if (text.size > 0)
        (void)fprintf(stderr, "This node lacks the files of these messages:\n%.*s", (int)text.size,
                      (const char *)text.data);
    bytes_fini(&text);
    data_state_fini(&data);
}

int
data_repair(const struct data_options *options)
{
    char boot_id[DISK_BOOT_ID_MAX + 1];
    char quarantine[DISK_QUARANTINE_NAME_BYTES] = "";
    struct disk_options disk = data_disk_options(options, boot_id);
    struct disk_error error;
    struct disk_repair m;
    if (!config_user_enter(options->config, options->dir, false))
        return EXIT_FAILED;
    enum status st = disk_repair_plan(&disk, &m, &error);
    if (st != ST_OK)
        return data_fail(st, &error);
    int code = check_plan(options, &m);
    if (code < 0) {
        print_plan(&m, options->dir);
        code = data_is_confirmed(options->is_confirmed) ? EXIT_DONE : EXIT_USAGE;
        if (code == EXIT_DONE && disk_repair_apply(&disk, &m, quarantine, &error) != ST_OK)
            code = data_fail(ST_IO, &error);
        else if (code == EXIT_DONE)
            (void)fprintf(stderr, "Repaired. The original files are in %s/%s.\n", options->dir,
                          quarantine);
    }
    bool is_done = quarantine[0] != '\0' && code == EXIT_DONE;
    if (is_done && m.lost_first != 0) {
        /* The repair has discarded log entries. At its next start, the node deletes the
         * backlog files that those entries created, so preserve the files in the
         * quarantine directory. The node may also have deleted backlog files when it
         * applied the discarded entries. The repaired state needs those files again, so
         * report any that are missing. */
        code = data_preserve_backlog(options->dir, quarantine) ? EXIT_DONE : EXIT_FAILED;
        report_missing_files(&disk);
    }
    report_json(options, &m, quarantine, is_done);
    return code;
}
