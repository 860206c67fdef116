/* Reports startup progress to the log, the service manager and the health pages while
 * the node reads its log, loads its snapshot and applies the later entries. Also creates
 * the first access key of a new cluster. */
#include "node/parts.h"

#include "base/mem.h"
#include "broker/core/audit.h"
#include "broker/core/internal.h"
#include "broker/lifecycle/access_keys.h"
#include "node/http_endpoints.h"
#include "raft/offline/restore.h"
#include "replica/storage.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

void
node_scan_progress_cb(void *ctx, uint64_t done, uint64_t total)
{
    struct node *n = ctx;
    progress_update(&n->startup.progress, &n->notify, "log", done, total, node_now_ms());
    endpoints_progress(n->endpoints, "log", done, total);
    if (done == total)
        progress_end(&n->startup.progress, total, node_now_ms());
}

void
node_load_progress_cb(void *ctx, uint64_t done, uint64_t total)
{
    struct node *n = ctx;
    progress_update(&n->startup.progress, &n->notify, "snapshot", done, total, node_now_ms());
    endpoints_progress(n->endpoints, "snapshot", done, total);
    if (done == total)
        progress_end(&n->startup.progress, total, node_now_ms());
}

void
node_begin_replay(struct node *n)
{
    struct rlog_status s;
    rlog_get_status(replica_rlog(n->replica), &s);
    n->startup.replay_from = n->startup.replay_done = s.applied_index;
    n->startup.replay_to = s.last_index;
    n->startup.is_replaying = s.last_index > s.applied_index;
    if (n->startup.is_replaying)
        mem_load_begin();
}

/* Tracks log recovery, which begins when a leader announces the commit index. The
 * target index can decrease, because the leader can truncate entries that no quorum
 * stored. */
static void
watch_replay(struct node *n, uint64_t now_ms)
{
    struct startup *start = &n->startup;
    struct rlog_status s;
    rlog_get_status(replica_rlog(n->replica), &s);
    mem_load_step();
    if (s.last_index < start->replay_to)
        start->replay_to = s.last_index;
    uint64_t total =
        start->replay_to > start->replay_from ? start->replay_to - start->replay_from : 0;
    if (s.applied_index < start->replay_to) {
        /* Report only real progress. A node without a leader makes none. */
        if (s.applied_index > start->replay_done)
            progress_update(&start->progress, &n->notify, "replay",
                            s.applied_index - start->replay_from, total, now_ms);
        start->replay_done = s.applied_index;
        return;
    }
    start->is_replaying = false;
    mem_load_end();
    start->replay_poll = storage_poll(n->replica, STORE_BACKLOG);
    progress_end(&start->progress, total, now_ms);
}

void
node_watch_start(struct node *n, uint64_t now_ms)
{
    if (n->startup.is_replaying)
        watch_replay(n, now_ms);
    /* Opening the log reads whole segments, and the replay queues its appends faster than the store
     * handles them. Return that memory to the system when the store has caught up. */
    if (!n->startup.is_replaying && !n->startup.is_trimmed &&
        storage_has_polled(n->replica, STORE_BACKLOG, n->startup.replay_poll)) {
        n->startup.is_trimmed = true;
        mem_trim();
    }
    notify_tick(&n->notify, now_ms);
}

void
node_read_backup_id(struct node *n)
{
    uint8_t origin[DISK_BACKUP_ID_BYTES];
    enum status st = disk_read_backup_id(n->config->data_dir, origin, &n->restored_index);
    if (st == ST_OK)
        n->backup_id = get_u32(origin) | 1; /* 0 is reserved for "not restored". */
    else if (st != ST_NOTFOUND)
        log_event(LOG_WARN, "origin.unreadable", "status=%s consequence=%s",
                  log_quote(status_name(st)),
                  log_quote("this node cannot detect peers that were restored from a "
                            "different backup"));
}

/* Deletes one-time-admin-key-file if the cluster's first key is committed. Only the state of a
 * leader can contain uncommitted changes. */
static void
delete_one_time_key(struct node *n)
{
    const struct broker *b = replica_broker(n->replica);
    struct config *c = n->config;
    struct rlog_status log;
    if (c->one_time_key_file == NULL || replica_state(n->replica)->next_key == KEY_FIRST)
        return;
    rlog_get_status(replica_rlog(n->replica), &log);
    if (broker_is_leading(b) && (!broker_is_settled(b) || log.commit_index < log.last_index))
        return;
    if (unlink(c->one_time_key_file) != 0 && errno != ENOENT)
        log_event(LOG_WARN, "keys.file_remains", "file=%s detail=%s",
                  log_quote(c->one_time_key_file), log_quote(strerror(errno)));
    mem_free(c->one_time_key_file);
    c->one_time_key_file = NULL;
}

bool
node_create_admin_key(struct node *n, const char *text)
{
    struct broker *b = replica_broker(n->replica);
    struct record_access key = {.rules = slice_from_text(CONFIG_ADMIN_RULES)};
    uint64_t batch = 0;
    if (!broker_is_leading(b) || !replica_accepts_requests(n->replica) ||
        !config_parse_access_key(text, &key.id, &key.secrets[0]))
        return false;
    broker_set_actor(b, NULL);
    if (broker_set_access(b, &key, &batch) != ST_OK)
        return false;
    log_event(LOG_INFO, "keys.initialized", "id=%.*s", (int)key.id.size, (const char *)key.id.data);
    return true;
}

void
node_create_initial_key(struct node *n)
{
    delete_one_time_key(n);
    /* Access key numbers are never reused, so next_key equals KEY_FIRST only if the cluster
     * has never had a key. If a failover loses the record that creates the key, next_key
     * reverts and the next leader retries. Backups preserve next_key. */
    if (n->config->initial_admin_key != NULL && replica_state(n->replica)->next_key == KEY_FIRST)
        (void)node_create_admin_key(n, n->config->initial_admin_key);
}
