/* Defines struct node, which holds all the state of a running holdfastd, so that a test
 * can run several nodes in one process.
 *
 * The core thread is the thread that calls node_run() (server/server.h). */
#ifndef HF_NODE_NODE_H
#define HF_NODE_NODE_H

#include "auth/auth.h"
#include "cluster/cluster.h"
#include "config/config.h"
#include "config/memory_budget.h"
#include "metrics/metrics.h"
#include "net/flows.h"
#include "net/net.h"
#include "node/copy_worker.h"
#include "node/diagnostics.h"
#include "node/iteration_watch.h"
#include "node/keyring.h"
#include "node/progress.h"
#include "node/sd_notify.h"
#include "queue/history_events.h"
#include "raft/disk/disk.h"
#include "replica/replica.h"

#include <stdio.h>
#include <uv.h>

struct archive_scan;
struct store_thread;
struct backup;
struct command_handlers;
struct control;
struct http_dispatcher;
struct endpoints;
struct log_failure;

/* The progress of startup (startup.c). */
struct startup {
    struct progress progress;
    uint64_t replay_from; /* The applied index when the log was opened. */
    uint64_t replay_done; /* The current applied index. */
    uint64_t replay_poll; /* The storage_poll() that follows the replay, or 0 if there is none. */
    uint64_t replay_to;   /* The last index when the log was opened. */
    bool is_trimmed;      /* True after the temporary memory of the start was released. */
    bool is_replaying;
};

/* The reason for which a node has stopped, and after which it starts again. */
enum node_restart {
    NODE_RESTART_NONE,
    NODE_RESTART_FOUND,   /* Writes the first entry of a new cluster. */
    NODE_RESTART_REJOIN,  /* Follows rule GATE_NEW in docs/internals/raft.md. */
    NODE_RESTART_RECOVER, /* Makes this standby the only member. */
    NODE_RESTART_UNSPLIT, /* An operator has deleted split-DATE. */
};

/* The progress of a node that started without data (bootstrap.c). */
struct bootstrap {
    bool is_incomplete; /* True until the node has all of the cluster's data. */
    /* True if the node had neither a log nor a term in the previous event loop
     * iteration. */
    bool was_blank;
    bool is_awaiting;        /* True while a member keeps this node from voting. */
    uint64_t await_until_ms; /* The time at which the node stops waiting for all members. */
    enum node_restart restart;
    struct recovery_point recovery; /* These two fields are for NODE_RESTART_RECOVER. */
    struct actor recovered_by;
    /* The applied index when the node first caught up with the leader's log, or 0 before
     * that. */
    uint64_t caught_up_index;
    enum node_wait logged_wait; /* The reason that was logged last. */
    uint64_t log_at_ms;         /* When to log again why the node is waiting. */
};

/* The loading of config->definitions (server/definitions.h). */
struct startup_definitions {
    bool is_pending; /* The node is not ready while this is true. */
    bool is_first; /* True if the node has started without data. It then serves no client either. */
    bool must_wait; /* True until --dev has created its keys. */
    bool has_failed;
    pid_t child;  /* The running holdfastctl, or 0. */
    FILE *output; /* Its standard output, or NULL before it has started. */
};

struct node {
    struct config *config;           /* Borrowed. */
    struct log_failure *log_failure; /* Borrowed. Filled in if the log is corrupt. */
    uv_loop_t loop;
    uv_prepare_t prepare;
    uv_timer_t timer;
    /* Wakes the core thread for RPC messages, disk completions and password results. */
    uv_async_t wakeup;
    uv_signal_t signals[3];
    struct disk *disk;
    struct store_thread *stores[STORE_KINDS];
    struct node_copy_worker copy_worker;
    struct replica *replica;
    struct cluster *cluster;
    struct net *net;
    struct auth *auth;
    struct control *control;
    const struct command_handlers *command_handlers;
    struct http_dispatcher *http_dispatcher; /* Serves the admin port. */
    struct archive_scan *archive_tasks;
    struct command *backlog_drop; /* The "backlog drop" in progress, or NULL. */
    struct backup *backup;        /* The backup in progress, or NULL. */
    uint32_t backup_id;      /* Identifies the backup that the node was restored from, or is 0. */
    uint64_t restored_index; /* The last log index in that backup, or 0. */
    struct endpoints *endpoints; /* NULL if metrics-listen is not set. */
    struct commit_watch watch;
    struct sync_estimate sync_estimate;
    struct diagnostics diagnostics;
    struct mailbox box;
    /* The items that were removed from the mailbox `box` but are not handled yet. */
    struct mail *mail;
    uint64_t known_leader;   /* The leader's node id, or 0 if it is unknown. */
    bool accepts_clients;    /* False while new connections wait for a leader. */
    uint64_t ready_until_ms; /* The time at which a ready node checks its readiness again. */
    /* The version of the member list that the peer links use. */
    uint64_t members_generation;
    uint64_t members_committed;
    uint64_t commit_at_ms;  /* When a standby next records its commit index. */
    uint64_t members_at_ms; /* When to check next whether this node was removed. */
    bool is_removed;        /* True if the peers reject this node as a non-member. */
    /* True if this node has served alone although its cluster has other voters, or if `cluster recover`
     * has replaced its cluster. It then counts as removed, and has links only to other split nodes. */
    bool is_split;
    bool has_split_file; /* True if the split lasts until split-DATE is deleted. */
    /* The numbers of the queues that the network threads have yet to be told about. */
    struct bytes changed_queues;
    struct keyring keyring;     /* The access keys, shared with the network threads. */
    uint64_t connections_at_ms; /* When to run node_count_connections() next. */
    uint64_t traffic_at_ms;     /* When to collect the per-queue byte counts next. */
    uint64_t started_ms;        /* The start of the process, in UNIX time. */
    struct memory memory;
    uint64_t memory_at_ms; /* When to check memory use next. */
    /* The process's RSS when it began to load a snapshot or to replay the log. */
    uint64_t load_base_bytes;
    /* The value of replica_load.done_bytes at which to check memory next. */
    uint64_t load_check_bytes;
    uint64_t memory_trim_ms;     /* The earliest time for the next mem_trim(). */
    uint64_t certificates_at_ms; /* When to check certificate expiry next. */
    bool is_tls_cert_refused;    /* The results of the latest reload. */
    bool is_cluster_cert_refused;
    uint64_t rejections_at_ms; /* The earliest time to log rejected publishes again. */
    uint64_t quotas_at_ms;     /* When to look for exceeded quotas next. */
    /* The quota with the most rejections when the node last logged any. */
    struct quota_report {
        uint64_t at_ms;  /* The time of that report, or 0 if there was none. */
        uint64_t tenant; /* The result of quota_tenant_number(). */
        enum quota_id quota;
        /* The number of other (tenant, quota) pairs with rejections. */
        uint64_t others;
    } quota_report;
    /* The deadline for the leadership transfer, or 0 if not stopping. */
    uint64_t stop_until_ms;
    /* The number of terms in which this node has been the leader since it began to stop,
     * and the latest of those terms. */
    uint32_t stop_term_count;
    uint64_t stop_last_term;
    /* The deadline for draining clients, or 0 if not draining. */
    uint64_t drain_until_ms;
    struct iteration_watch iteration_watch;
    struct notify notify;
    struct startup startup;
    struct bootstrap bootstrap;
    bool is_failed;     /* True after a fatal error. The process must exit with status 1. */
    bool was_disk_full; /* The disk state that was last logged. */
    bool was_disk_slow;
    uint32_t logged_losses;  /* The value of disk_losses.count in the previous iteration. */
    uint64_t store_check_ms; /* The time of the next check for slow I/O in the stores. */
    bool has_memory_pressure;

    struct startup_definitions definitions;
};

/* Returns the monotonic time in milliseconds. */
uint64_t node_now_ms(void);

/* Returns the wall clock time in milliseconds since 1970. */
uint64_t node_wall_ms(void);

#endif
