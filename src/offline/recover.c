/* Appends two entries in a new term: the audit events, and a membership that makes this node the
 * only member. At its next start, the node becomes the leader, and all earlier entries count as
 * committed. */
#include "offline/recover.h"

#include "backup/recovery_plan.h"
#include "base/crc32c.h"
#include "base/exit_code.h"
#include "base/log.h"
#include "base/text/calendar.h"
#include "offline/check_user.h"
#include "offline/data_state.h"
#include "offline/probe.h"
#include "queue/record/salvage.h"
#include "raft/disk/disk.h"
#include "raft/members.h"
#include "raft/rlog.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/rand.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

struct recovery {
    const struct config *config;
    char boot_id[DISK_BOOT_ID_MAX + 1];
    struct disk_options options;
    struct disk *disk;
    struct rlog_disk *log;
    uint64_t last_index;
    uint64_t last_term;
    struct rlog_members members; /* The newest member list in the log. */
    struct recovery_plan plan;
    struct bytes question;
    struct actor actor;
    bool is_written; /* True once the membership entry was appended. */
};

/* --- Writing --- */

static bool
make_options(struct recovery *r)
{
    const struct config *c = r->config;
    r->options = (struct disk_options){
        .dir = c->data_dir,
        .node_id = c->node_id,
        .boot_id = r->boot_id,
        .salvage_cb = entry_has_damaged_bodies,
    };
    config_cluster_id(c, r->options.cluster_id);
    return config_boot_id(c->boot_id_file, r->boot_id, sizeof r->boot_id) == ST_OK;
}

/* Reads the end of the open log and its members. Returns false if this node is not among them. */
static bool
read_log(struct recovery *r)
{
    r->log = disk_rlog(r->disk);
    const struct rlog_found *found = &r->log->found;
    r->last_index = found->first_index + found->count - 1;
    r->last_term = found->count > 0 ? found->entries[found->count - 1].term : found->snapshot.term;
    return rlog_found_members(r->log, &r->members) == ST_OK &&
           rlog_members_find(&r->members, r->config->node_id) != NULL;
}

static void
put_events(const struct recovery *r, struct bytes *payload)
{
    uint64_t removed[RLOG_MEMBERS_MAX];
    size_t count = 0;
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    for (uint32_t i = 0; i < r->members.count; i++)
        if (r->members.members[i].id != r->config->node_id)
            removed[count++] = r->members.members[i].id;
    history_put_recovery(payload, &r->plan.point, &r->actor, r->config->node_id, removed, count,
                         (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000);
}

static void
record_loss(const struct recovery *r)
{
    struct bytes reason = {};
    bytes_printf(&reason,
                 "'cluster recover' made this node the only member, with the log entries up to "
                 "%" PRIu64 " and all changes up to ",
                 r->last_index);
    calendar_put(&reason, r->plan.point.complete_ms);
    bytes_put_text(&reason,
                   ". Later changes may be only in the old data directories of the other nodes, "
                   "from which 'holdfastctl data backup' and 'holdfastctl queue restore --since' "
                   "rescue the messages (docs/operations/standby.md)");
    bytes_put_u8(&reason, 0);
    disk_record_loss(r->disk, (const char *)reason.data);
    bytes_fini(&reason);
}

/* Starts a new branch of the history and a new term, and appends the two entries. */
static enum status
write_entries(struct recovery *r)
{
    struct rlog_members alone = {.count = 1};
    struct bytes payloads[2] = {};
    struct rlog_entry entries[2];
    alone.members[0] = *rlog_members_find(&r->members, r->config->node_id);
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
    put_events(r, &payloads[0]);
    rlog_members_encode(&alone, &payloads[1]);
    for (size_t i = 0; i < 2; i++)
        entries[i] = (struct rlog_entry){
            .index = r->last_index + 1 + i,
            .term = term,
            .type = i == 0 ? RLOG_COMMAND : RLOG_CHANGE,
            .is_sync = true,
            .crc = crc32c(0, payloads[i].data, payloads[i].size),
            .blob = blob_copy(slice_of(payloads[i].data, payloads[i].size)),
            .size = (uint32_t)payloads[i].size,
        };
    (void)r->log->ops->append(r->log->ctx, entries, 2);
    for (size_t i = 0; i < 2; i++) {
        blob_put(entries[i].blob);
        bytes_fini(&payloads[i]);
    }
    r->is_written = true;
    record_loss(r);
    return ST_OK;
}

static enum status
close_log(struct recovery *r)
{
    r->log->ops->found_done(r->log->ctx);
    return disk_close(r->disk, true);
}

/* --- A running standby --- */

void
recover_standby(const struct config *c,
                const struct recovery_point *point,
                const struct actor *actor)
{
    struct recovery r = {.config = c, .plan.point = *point, .actor = *actor};
    struct disk_error error;
    enum status st = make_options(&r) ? disk_open(&r.options, &r.disk, &error) : ST_IO;
    if (st == ST_OK) {
        st = read_log(&r) && r.last_index == point->index ? write_entries(&r) : ST_CONFLICT;
        enum status closed = close_log(&r);
        st = st != ST_OK ? st : closed;
    }
    if (st == ST_OK)
        log_event(LOG_WARN, "cluster.recovered", "index=%" PRIu64, point->index);
    else
        log_event(LOG_ERROR, "cluster.recover_failed", "status=%s consequence=%s",
                  log_quote(status_name(st)), log_quote("run 'holdfastctl cluster recover' again"));
}

/* --- A stopped node --- */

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
                  "that would\ncreate two clusters.\n\n%.*s\n",
                  (int)r->question.size, (const char *)r->question.data);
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

/* Opens the directory, and fills in the plan and the question. */
static enum status
open_with_plan(struct recovery *r, struct disk_error *error)
{
    struct data_state data;
    enum status st = data_state_load(&data, &r->options, error);
    disk_entries_close(data.entries); /* This releases the lock. */
    data.entries = nullptr;
    if (st == ST_OK)
        st = disk_open(&r->options, &r->disk, error);
    if (st == ST_OK) {
        r->plan.point = recovery_point_of(data.state);
        r->plan.point.complete_ms = data.committed_ms;
        recovery_plan_describe(&r->plan, &data.files, data.state, "node", &r->question);
    }
    data_state_fini(&data);
    return st;
}

/* Names the operating system user as the control socket does. Call it before the process changes
 * its user. */
static void
identify_user(struct recovery *r)
{
    struct bytes name = {};
    const struct passwd *user = getpwuid(getuid());
    if (user != NULL)
        bytes_put_text(&name, user->pw_name);
    else
        bytes_put_decimal(&name, getuid());
    bytes_printf(&name, "@node%" PRIu64, r->config->node_id);
    actor_set(&r->actor, ACTOR_USER, VIA_CONTROL, slice_of(name.data, name.size));
    bytes_fini(&name);
}

static int
advance(const struct data_options *o, struct recovery *r)
{
    uint64_t id = o->config->node_id;
    bool is_member = read_log(r);
    if (disk_is_rejoining(r->disk) || !is_member) {
        (void)fprintf(stderr, "holdfastd: cannot recover from this node, because %s\n",
                      disk_is_rejoining(r->disk) ? "it has lost its data and is waiting to rejoin"
                                                 : "its log does not list it as a member");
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
    if (write_entries(r) != ST_OK) {
        (void)fprintf(stderr, "holdfastd: %s\n", strerror(errno));
        return EXIT_FAILED;
    }
    return EXIT_DONE;
}

static void
report_json(const struct recovery *r, uint64_t id, int code)
{
    struct bytes out = {0};
    struct json_writer w;
    json_write_begin(&w, &out);
    json_object_begin(&w, NULL);
    json_put_u64(&w, "node", id);
    json_put_u64(&w, "last_term", r->last_term);
    recovery_plan_put_json(&r->plan, &w);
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
    struct disk_error error;
    struct recovery r = {.config = c};
    if (!make_options(&r)) {
        (void)fprintf(stderr, "holdfastd: %s: %s\n", c->boot_id_file, strerror(errno));
        return EXIT_FAILED;
    }
    identify_user(&r);
    if (!config_user_enter(c, c->data_dir, false))
        return EXIT_FAILED;
    enum status st = open_with_plan(&r, &error);
    int code = st == ST_OK ? advance(o, &r) : data_fail(st, &error);
    if (st == ST_OK && close_log(&r) != ST_OK && code == EXIT_DONE) {
        (void)fprintf(stderr, "holdfastd: could not finish writing to %s\n", c->data_dir);
        code = EXIT_FAILED;
    }
    if (code == EXIT_DONE && r.is_written && !o->is_json)
        print_done(c->node_id);
    if (o->is_json)
        report_json(&r, c->node_id, code);
    bytes_fini(&r.question);
    return code;
}
