/* Appends a membership entry in a new term that makes this node the only member. At
 * its next start, the node becomes the leader, and all earlier entries count as
 * committed. */
#include "offline/recover.h"

#include "base/crc32c.h"
#include "base/exit_code.h"
#include "base/json/json.h"
#include "offline/check_user.h"
#include "offline/data_backlog.h"
#include "offline/probe.h"
#include "queue/record/salvage.h"
#include "raft/disk/disk.h"
#include "raft/members.h"
#include "raft/rlog.h"

#include <errno.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <string.h>

struct recovery {
    struct rlog_disk *log;
    uint64_t last_index;
    uint64_t last_term;
    struct rlog_members members; /* The newest member list in the log. */
    uint32_t missing_segments;   /* The number of backlog files that the node lacks. */
    bool is_written;             /* True once the membership entry was appended. */
};

static void
print_plan(const struct recovery *r, uint64_t id)
{
    (void)fprintf(stderr,
                  "Node %llu has entries up to %llu, and its last entry is from term "
                  "%llu. The members are",
                  (unsigned long long)id, (unsigned long long)r->last_index,
                  (unsigned long long)r->last_term);
    for (uint32_t i = 0; i < r->members.count; i++)
        (void)fprintf(stderr, " %llu%s", (unsigned long long)r->members.members[i].id,
                      r->members.members[i].is_voter ? "" : " (standby)");
    (void)fprintf(stderr,
                  ".\n\nThis node will become the only member. Entries that only other nodes "
                  "have will\nbe lost permanently: confirmed messages can disappear, and "
                  "acknowledged\nmessages can be delivered again. Continue only if a majority of "
                  "the nodes is\npermanently lost, and only on the node with the most recent log "
                  "(compare the\nterm and the last entry that 'holdfastctl data check' "
                  "shows).\n\nNever start another node with its existing data again, because "
                  "that would\ncreate two clusters.\n\n");
}

static void
print_done(uint64_t id)
{
    (void)printf("Recovered: node %llu is the only member. Start it.\nAdd each other node as a "
                 "new member, with its old id or a new id. Move its\ndata directory away, run "
                 "'cluster invite' and 'cluster join', start the node,\nand run 'cluster add'. "
                 "See ADDING A NODE in holdfast-cluster(7).\n",
                 (unsigned long long)id);
}

/* Starts a new branch of the history and a new term, and appends the single-member configuration. */
static enum status
write_entry(struct recovery *r, uint64_t id)
{
    struct rlog_members alone = {.count = 1};
    struct bytes payload = {0};
    alone.members[0] = *rlog_members_find(&r->members, id);
    alone.members[0].is_voter = true;
    uint64_t term = r->log->found.term + 1;
    uint32_t random;
    if (RAND_bytes((uint8_t *)&random, sizeof random) != 1)
        return ST_IO;
    enum status st = r->log->ops->write_history(
        r->log->ctx, history_id_branch(r->log->found.history, random), false);
    if (st == ST_OK)
        st = r->log->ops->write_term(r->log->ctx, term, 0);
    if (st != ST_OK)
        return st;
    rlog_members_encode(&alone, &payload);
    struct rlog_entry e = {
        .index = r->last_index + 1,
        .term = term,
        .type = RLOG_CHANGE,
        .is_sync = true,
        .crc = crc32c(0, payload.data, payload.size),
        .blob = blob_copy(slice_of(payload.data, payload.size)),
        .size = (uint32_t)payload.size,
    };
    (void)r->log->ops->append(r->log->ctx, &e, 1);
    blob_put(e.blob);
    bytes_fini(&payload);
    return ST_OK;
}

static int
advance(const struct data_options *o, struct recovery *r)
{
    const struct rlog_found *found = &r->log->found;
    uint64_t id = o->config->node_id;
    r->last_index = found->first_index + found->count - 1;
    r->last_term = found->count > 0 ? found->entries[found->count - 1].term : found->snapshot.term;
    if (rlog_found_members(r->log, &r->members) != ST_OK ||
        rlog_members_find(&r->members, id) == NULL) {
        (void)fprintf(stderr, "holdfastd: cannot recover from this node, because its "
                              "log does not list it as a member\n");
        return EXIT_FAILED;
    }
    if (rlog_members_is_sole_voter(&r->members, id)) {
        if (!o->is_json)
            (void)printf("Nothing to do: node %llu is already the only voter. Start it.\n",
                         (unsigned long long)id);
        return EXIT_DONE;
    }
    print_plan(r, id);
    if (!data_is_confirmed(o->is_confirmed))
        return EXIT_USAGE;
    uint64_t peer = probe_find_member(o->config);
    if (peer != 0) {
        (void)fprintf(stderr,
                      "holdfastd: node %llu is running, so this node could form a second "
                      "cluster. If the other nodes have a leader, start this node unchanged. "
                      "Otherwise stop them, and repeat the command\n",
                      (unsigned long long)peer);
        return EXIT_EXISTS;
    }
    if (write_entry(r, id) != ST_OK) {
        (void)fprintf(stderr, "holdfastd: %s\n", strerror(errno));
        return EXIT_FAILED;
    }
    r->is_written = true;
    return EXIT_DONE;
}

static void
record_loss(struct disk *d, const struct recovery *r)
{
    char reason[sizeof disk_losses(d)->reason];
    (void)snprintf(reason, sizeof reason,
                   "'cluster recover' made this node the only member, with the log entries up to "
                   "%llu. Later changes are only in the old data directories of the other nodes",
                   (unsigned long long)r->last_index);
    disk_record_loss(d, reason);
}

static void
report_json(const struct recovery *r, uint64_t id, int code)
{
    struct bytes out = {0};
    struct json_writer w;
    json_write_begin(&w, &out);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "node", id);
    json_put_u64(&w, "last_index", r->last_index);
    json_put_u64(&w, "last_term", r->last_term);
    json_put_u64(&w, "missing_segments", r->missing_segments);
    json_put_bool(&w, "recovered", code == EXIT_DONE);
    json_put_u64(&w, "exit", (uint64_t)code);
    json_object_end(&w);
    (void)printf("%.*s\n", (int)out.size, (const char *)out.data);
    bytes_fini(&out);
}

int
recover(const struct data_options *o)
{
    const struct config *c = o->config;
    char boot_id[DISK_BOOT_ID_MAX + 1];
    struct disk *d = NULL;
    struct disk_error error;
    struct recovery r = {0};
    struct disk_options options = {
        .dir = c->data_dir,
        .node_id = c->node_id,
        .boot_id = boot_id,
        .salvage_cb = entry_has_damaged_bodies,
    };
    if (config_boot_id(c->boot_id_file, boot_id, sizeof boot_id) != ST_OK) {
        (void)fprintf(stderr, "holdfastd: %s: %s\n", c->boot_id_file, strerror(errno));
        return EXIT_FAILED;
    }
    if (!config_user_enter(c, c->data_dir, false))
        return EXIT_FAILED;
    config_cluster_id(c, options.cluster_id);
    r.missing_segments = data_report_missing_backlog(&options);
    enum status st = disk_open(&options, &d, &error);
    int code = EXIT_FAILED;
    if (st != ST_OK) {
        code = data_fail(st, &error);
    } else {
        r.log = disk_rlog(d);
        if (disk_is_rejoining(d))
            (void)fprintf(stderr, "holdfastd: cannot recover from this node, because "
                                  "it has lost its data and is waiting to rejoin\n");
        else
            code = advance(o, &r);
        if (r.is_written)
            record_loss(d, &r);
        r.log->ops->found_done(r.log->ctx);
        st = disk_close(d, true);
        if (code == EXIT_DONE && st != ST_OK) {
            (void)fprintf(stderr, "holdfastd: could not finish writing to %s\n", c->data_dir);
            code = EXIT_FAILED;
        }
        if (code == EXIT_DONE && r.is_written && !o->is_json)
            print_done(c->node_id);
    }
    if (o->is_json)
        report_json(&r, c->node_id, code);
    return code;
}
