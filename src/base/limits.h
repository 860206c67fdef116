/* Limits: the bounds that modules share; a module's own stand in its files. Reaching one
 * gives a coded refusal, a closed connection or back-pressure; never a crash. Settings of
 * a queue have their own table (queue/settings.h). */
#ifndef HF_BASE_LIMITS_H
#define HF_BASE_LIMITS_H

/* What the manual fixes. */
#define LIMIT_USERNAME_BYTES 128
#define LIMIT_PASSWORD_BYTES 128
#define LIMIT_CONTEXT_BYTES  256 /* text, after unescaping; number: characters */
#define LIMIT_KEY_BYTES      128 /* publisherkey */
#define LIMIT_DELAY_SECS     172800
#define LIMIT_CAPACITY       1024
#define LIMIT_LIST_COUNT     1600
#define LIMIT_MESSAGES       1000000

/* What the pull API adds. */
#define LIMIT_RETRY_DELAY_SECS 604800 /* delays and retries */
#define LIMIT_LEASE_SECS       43200
#define LIMIT_WAIT_SECS        30 /* for messages to receive */
/* An answer whose messages have so many bytes takes no more of them. */
#define LIMIT_RECEIVE_BYTES    (1u << 20)

/* What links add. */
#define LIMIT_SCHEDULE_SECS     3155760000u /* the longest delay: a hundred years */
#define LIMIT_REASON_BYTES      256 /* what a consumer says of a message that failed */
#define LIMIT_LINK_UNSENT_BYTES (1u << 20) /* then a link is given no message */
#define LIMIT_LINK_SHARE_BYTES                                                         \
    8192                         /* one link for so much of the memory for messages */
#define LIMIT_LINKS       250000 /* of all connections */
#define LIMIT_AUTO_QUEUES (LIMIT_QUEUES / 10 * 9) /* then using a name makes no queue */

/* Access keys (rpc/access.h). */
#define LIMIT_ACCESS_KEYS         1000
#define LIMIT_ACCESS_ID_BYTES     64
#define LIMIT_ACCESS_SECRET_BYTES 64
#define LIMIT_ACCESS_RULES_BYTES  1024

/* One connection. */
#define LIMIT_HTTP_HEADER_BYTES   8192
#define LIMIT_HTTP_HEADERS        64
#define LIMIT_PENDING_REQUESTS    2048 /* then the connection is not read from */
#define LIMIT_PENDING_BYTES       (4u << 20)
#define LIMIT_CONTROL_FRAME_BYTES 125
#define LIMIT_MESSAGE_FRAGMENTS   65536
#define LIMIT_LEADER_WAIT_MS      5000 /* a new connection waits for a leader */
#define LIMIT_STUCK_WRITE_MS      30000
#define LIMIT_PROBE_MS            1000 /* for a client that is asked for a sign of life */
#define LIMIT_LOGIN_REPLY_MS      30000 /* for a login that came in time */

/* One connection of the pull API. What a request says is checked when it is whole, so
 * these hold for everybody. */
#define LIMIT_HTTP_BODY_BYTES       (7u << 20)  /* a MiB of messages, six bytes each */
#define LIMIT_HTTP_UNSENT_BYTES     (64u << 10) /* then no request is begun */
#define LIMIT_HTTP_HEADER_MS        10000 /* from the first byte of a request on */
#define LIMIT_HTTP_REQUEST_MS       60000 /* the same, with its body */
#define LIMIT_HTTP_IDLE_MS          120000
#define LIMIT_HTTP_PREAUTH_REQUESTS 100 /* before the first one that is let in */
/* Of a network thread, in long calls that are with the core. Above it only requests with
 * a small body are taken. */
#define LIMIT_HTTP_PENDING_BYTES    (64u << 20)
#define LIMIT_HTTP_SMALL_BYTES      (16u << 10)

/* One connection of AMQP. */
#define LIMIT_AMQP_FIRST_FRAME_BYTES 8192 /* until it is open */
#define LIMIT_AMQP_FRAME_BYTES       65536
#define LIMIT_AMQP_MESSAGE_BYTES     (1u << 20) /* the most that max-message-bytes can be */
#define LIMIT_AMQP_PARTS_BYTES       (32u << 20) /* of all unfinished messages */
#define LIMIT_AMQP_SESSIONS          1024
#define LIMIT_AMQP_LINKS             4096
#define LIMIT_AMQP_CREDIT                                                              \
    1024 /* a producer's, with its messages that have no outcome */
#define LIMIT_AMQP_UNSENT_BYTES (128u << 10) /* then no transfer is written */
#define LIMIT_AMQP_HEARTBEAT_MS 50           /* we send them no more often */

/* Of the process, kept back from clients: for files, peers, the operator, health. */
#define LIMIT_RESERVED_DESCRIPTORS 320

/* All connections of a node that have not logged in; per address. */
#define LIMIT_PENDING_LOGINS      20000
#define LIMIT_PENDING_PER_ADDRESS 12000

/* Core. */
/* An entry takes no more records. RLOG_TRAILING_ENTRIES such entries are kept with each
 * snapshot, so this is part of what bounds the disk. */
#define LIMIT_BULK_MESSAGES     10000 /* looked at for one record */
#define LIMIT_ENTRY_CLOSE_BYTES (256u << 10)
#define LIMIT_ENTRY_BYTES       (8u << 20) /* hard: one message is at most six MiB */
#define LIMIT_QUEUES            10000
#define LIMIT_SUBSCRIPTIONS     2000 /* of one topic */
#define LIMIT_KIND_BYTES        64   /* the labels of a topic's message */
#define LIMIT_PATH_BYTES        255
#define LIMIT_KINDS_BYTES       255 /* all kinds of a filter, with their commas */
#define LIMIT_QUEUE_NAME_BYTES  120
#define LIMIT_HOST_LABEL_BYTES  63          /* of a queue's name in a host name */
#define LIMIT_TRANSFER_BYTES    (64u << 20) /* durability 0, at a planned hand-over */
#define LIMIT_ID_AHEAD_MS       2000        /* ids before the last committed stamp */

/* Cluster (the log's own windows are in raft/internal.h). */
#define LIMIT_FAILOVER_WAIT_MS                                                         \
    10000 /* clients wait so long for a leader, and it for their node */
#ifndef LIMIT_BODY_REF_BYTES /* the simulator has smaller ones */
#define LIMIT_BODY_REF_BYTES                                                           \
    128 /* a body from here on is not sent back to where it came from */
#define LIMIT_CHANNEL_BYTES                                                            \
    (1u << 20) /* between a node and the leader, not taken yet */
#define LIMIT_CHANNEL_FRAME_BYTES (128u << 10)
#endif
/* Of unanswered requests whose connections have ended: then a follower lets new ones wait. */
#define LIMIT_ORPHANED_BYTES   (16u << 20)
#define LIMIT_PEERS            9
#define LIMIT_FRAME_BYTES      (LIMIT_ENTRY_BYTES + (64u << 10))
#define LIMIT_PEER_QUEUE_BYTES (64u << 20)
/* The simulator's logs and images are small, and so are its own ones of these. */
#ifndef LIMIT_AE_BYTES
#define LIMIT_AE_BYTES        (1u << 20) /* entries of one AppendEntries */
#define LIMIT_SNAPSHOT_CHUNK  (256u << 10)
#define LIMIT_LOG_CACHE_BYTES (32u << 20)
#define LIMIT_TRAILING_BYTES  (16u << 20)
#endif
/* Of snapshots to peers, bytes a second: a GiB takes 16 s, and the leader's core thread
 * spends about a tenth of its time on it. */
#define LIMIT_SNAPSHOT_RATE      (64u << 20)
#define LIMIT_CONTROL_LINE_BYTES (1u << 20)
#define LIMIT_CONTROL_CLIENTS    64
#define LIMIT_STREAM_STUCK_MS    30000 /* a backup's reader, or a watcher, takes nothing */

/* The admin port of one node, for one access key; all keys together get LIMIT_ADMIN_SHARES
 * times as much. */
#define LIMIT_ADMIN_REQUESTS 256 /* that are not answered yet; more are refused */
#define LIMIT_ADMIN_RUNNING  4   /* of those; the others wait */
#define LIMIT_ADMIN_WATCHES  32
#define LIMIT_ADMIN_SHARES   4

/* Ops HTTP. */
#define LIMIT_METRICS_CONNECTIONS  64
#define LIMIT_METRICS_HEADER_BYTES 8192
#define LIMIT_METRICS_BODY_BYTES   1024 /* of a request: none is wanted */
#define LIMIT_METRICS_IDLE_SECS    5
#define LIMIT_METRICS_LIFE_MS      10000 /* of a connection in all */
#define LIMIT_METRICS_CORE_MS      1000  /* for a snapshot of the core thread */
#define LIMIT_CORE_SILENT_MS       10000 /* without a turn: the core counts as stuck */

#endif
