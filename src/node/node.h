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

struct archive_task;
struct archive_thread;
struct backup;
struct command_group;
struct control;
struct desk;
struct directory_row;
struct pages;
struct trouble;

/* How far it has come (startup.c). */
struct start {
    struct progress progress;
    uint64_t replay_from; /* applied when the log was opened */
    uint64_t replay_done; /* and now */
    uint64_t replay_to;   /* and its last entry */
    bool is_replaying;
};

struct node {
    struct config *config;   /* borrowed */
    struct trouble *trouble; /* borrowed: filled in when the log is damaged */
    uv_loop_t loop;
    uv_prepare_t prepare;
    uv_timer_t timer;
    uv_async_t bell; /* net mail, disk completions, verified passwords */
    uv_signal_t signals[3];
    struct disk *disk;
    struct archive_thread *archive;
    struct replica *replica;
    struct cluster *cluster;
    struct net *net;
    struct auth *auth;
    struct control *control;
    const struct command_group *command_groups; /* The admin commands of this node. */
    struct desk *desk;                          /* of the admin port */
    struct archive_task *archive_tasks;
    struct backup *backup; /* being taken, or NULL */
    uint32_t origin; /* of what the data directory was restored from; 0: it was not */
    struct pages *pages; /* or NULL: no metrics-listen */
    struct watch watch;
    struct rounds rounds;
    struct mailbox box;
    struct mail *mail;      /* taken out of the box, not yet handled */
    uint64_t known_leader;  /* its node id, or 0 if no leader is known */
    bool accepts_clients;   /* false while new connections wait for a leader */
    uint64_t members_stamp; /* of those that cluster knows */
    uint64_t members_committed;
    uint64_t members_at_ms; /* when the others' refusals are looked at next */
    bool is_removed;        /* the others turn it away */
    uint64_t directory_version;
    struct directory_row *directory; /* the queues that net knows */
    size_t directory_count;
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
    struct start start;
    bool is_failed;     /* fail-stop: the process must exit with 1 */
    bool was_disk_full; /* as the log was told */
    bool was_disk_slow;
    bool is_memory_short;
};

uint64_t node_now_ms(void);  /* monotonic */
uint64_t node_wall_ms(void); /* UNIX */

#endif
