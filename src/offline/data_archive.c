/* Loads the manifests from the snapshot, and then verifies the checksum of each listed
 * segment. */
#include "offline/data_archive.h"

#include "base/crc32c.h"
#include "offline/log_trial.h"
#include "store/disk/dir.h"
#include "store/listing.h"

#include <stdio.h>

static enum status
load_manifest(const char *dir, uint64_t index, struct store_listing *ret_listing)
{
    struct state *state = NULL;
    enum status st = log_trial_load_snapshot(dir, index, &state);
    if (st == ST_OK)
        (void)archive_listing_make(state, NULL, 0, ret_listing);
    state_free(state);
    return st;
}

const char *
data_segment_fault(const struct store_files *files, const struct listed_segment *s)
{
    struct blob *bytes = blob_new(s->size_bytes);
    const char *fault = NULL;
    enum status st = files->read(files->ctx, s->name, 0, s->size_bytes, bytes->data);
    if (st != ST_OK)
        fault = st == ST_NOTFOUND ? "missing or truncated" : "cannot be read";
    else if (crc32c(0, bytes->data, s->size_bytes) != s->crc)
        fault = "checksum mismatch";
    blob_put(bytes);
    return fault;
}

bool
data_segment_is_absent(const struct store_files *files, const struct listed_segment *s)
{
    uint8_t first = 0;
    enum status st = files->read(files->ctx, s->name, 0, 1, &first);
    if (st != ST_OK || first != 0)
        return st == ST_NOTFOUND;
    struct blob *bytes = blob_new(s->size_bytes);
    bool is_hole = files->read(files->ctx, s->name, 0, s->size_bytes, bytes->data) == ST_OK;
    for (size_t i = 0; is_hole && i < s->size_bytes; i++)
        is_hole = bytes->data[i] == 0;
    blob_put(bytes);
    return is_hole;
}

static struct disk_finding
finding_of(struct segment_name name, const char *fault)
{
    struct disk_finding f = {.kind = DISK_FILE_ARCHIVE, .is_damaged = true};
    char file[SEGMENT_FILE_BYTES];
    segment_name_format(name, file);
    (void)snprintf(f.file, sizeof f.file, "archive/%s", file);
    (void)snprintf(f.detail, sizeof f.detail,
                   "%s; once started, the node fetches it from a peer that has a copy", fault);
    return f;
}

uint32_t
data_check_archives(const char *dir,
                    uint64_t snapshot_index,
                    void (*found_cb)(void *ctx, const struct disk_finding *finding),
                    void *ctx)
{
    const struct store_files files = store_dir(dir, STORE_ARCHIVE);
    struct disk_finding rest = {.kind = DISK_FILE_ARCHIVE, .file = "archive"};
    struct store_listing listing;
    uint64_t begun_topic = 0; /* The topic of the last segment that was present. */
    uint32_t complete = 0, absent = 0, damaged = 0;
    if (snapshot_index == 0 || !store_dir_exists(dir, STORE_ARCHIVE))
        return 0;
    enum status st = load_manifest(dir, snapshot_index, &listing);
    if (st == ST_VERSION) /* The check of the log records reports this, and it is no damage. */
        return 0;
    if (st != ST_OK) {
        rest.is_damaged = true;
        (void)snprintf(rest.detail, sizeof rest.detail,
                       "cannot read the manifest in the snapshot: %s", status_name(st));
        found_cb(ctx, &rest);
        return 1;
    }
    for (size_t i = 0; i < listing.segment_count; i++) {
        const struct listed_segment *s = &listing.segments[i];
        if (s->name.queue != begun_topic && data_segment_is_absent(&files, s)) {
            absent++;
            continue;
        }
        begun_topic = s->name.queue;
        const char *fault = data_segment_fault(&files, s);
        if (fault == NULL) {
            complete++;
            continue;
        }
        const struct disk_finding finding = finding_of(s->name, fault);
        found_cb(ctx, &finding);
        damaged++;
    }
    (void)snprintf(rest.detail, sizeof rest.detail,
                   "%u of the snapshot's %zu segments are intact; %u of the oldest are "
                   "absent and may have been trimmed",
                   complete, listing.segment_count, absent);
    found_cb(ctx, &rest);
    store_listing_fini(&listing);
    return damaged;
}
