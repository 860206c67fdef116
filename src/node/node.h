/* Node: one running holdfastd: everything hangs off it, so that a test can run several
 * in one process. The core thread is the one that calls node_run()
 * (server/server.h). */
#ifndef HF_NODE_NODE_H
#define HF_NODE_NODE_H

#include "auth/auth.h"
#include "cluster/cluster.h"
#include "config/config.h"
#include "config/memory_budget.h"
#include "metrics/metrics.h"
#include "net/net.h"
#include "node/diagnostics.h"
#include "node/keyring.h"
#include "node/progress.h"
#include "node/sd_notify.h"
#include "raft/disk/disk.h"
#include "replica/replica.h"

#include <uv.h>

struct archive_scan;
struct archive_thread;
struct backup;
struct command_group;
struct control;
struct http_dispatcher;
struct queue_cache_row;
struct endpoints;
struct log_failure;

/* How far it has come (startup.c). */
struct startup {
    struct progress progress;
    uint64_t replay_from; /* applied when the log was opened */
    uint64_t replay_done; /* and now */
    uint64_t replay_to;   /* and its last entry */
    bool is_replaying;
};

struct node {
    struct config *config;           /* borrowed */
    struct log_failure *log_failure; /* borrowed: filled in when the log is damaged */
    uv_loop_t loop;
    uv_prepare_t prepare;
    uv_timer_t timer;
    uv_async_t wakeup; /* net mail, disk completions, verified passwords */
    uv_signal_t signals[3];
    struct disk *disk;
    struct archive_thread *archive;
    struct replica *replica;
    struct cluster *cluster;
    struct net *net;
    struct auth *auth;
    struct control *control;
    const struct command_group *command_groups; /* The admin commands of this node. */
    struct http_dispatcher *http_dispatcher;    /* of the admin port */
    struct archive_scan *archive_tasks;
    struct backup *backup; /* being taken, or NULL */
    uint32_t
        backup_id; /* of what the data directory was restored from; 0: it was not */
    struct endpoints *endpoints; /* or NULL: no metrics-listen */
    struct commit_watch watch;
    struct diagnostics diagnostics;
    struct mailbox box;
    struct mail *mail;           /* taken out of the box, not yet handled */
    uint64_t known_leader;       /* its node id, or 0 if no leader is known */
    bool accepts_clients;        /* false while new connections wait for a leader */
    uint64_t members_generation; /* of those that cluster knows */
    uint64_t members_committed;
    uint64_t members_at_ms; /* when the others' refusals are looked at next */
    bool is_removed;        /* the others turn it away */
    uint64_t queue_cache_version;
    struct queue_cache_row *queue_cache; /* the queues that net knows */
    size_t queue_cache_count;
    struct keyring keyring; /* access keys */
    uint64_t traffic_at_ms; /* when their bytes are looked at next */
    uint64_t traffic_bytes; /* of all clients, as it was then */
    uint64_t started_ms;    /* of the process, UNIX time */
    struct memory memory;
    uint64_t memory_at_ms;       /* when its use is looked at next */
    uint64_t memory_trim_ms;     /* when what is free may be given back next */
    uint64_t certificates_at_ms; /* when their ends are looked at next */
    uint64_t stop_until_ms;      /* to hand over; 0: not stopping */
    uint64_t drain_until_ms;     /* 0: not draining */
    struct notify notify;
    struct startup startup;
    bool is_failed;     /* fail-stop: the process must exit with 1 */
    bool was_disk_full; /* as the log was told */
    bool was_disk_slow;
    bool has_memory_pressure;
};

uint64_t node_now_ms(void);  /* monotonic */
uint64_t node_wall_ms(void); /* UNIX */

#endif
