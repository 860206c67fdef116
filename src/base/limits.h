/* Limits that several modules share. Reaching a limit causes an error reply, a closed
 * connection or back-pressure, but never a crash. Queue settings are defined in
 * queue/settings.h. */
#ifndef HF_BASE_LIMITS_H
#define HF_BASE_LIMITS_H

/* Limits that the base protocol defines. The base protocol is the WebSocket protocol
 * without Holdfast's extensions (holdfast-protocol(7)). */
#define LIMIT_USERNAME_BYTES 128
#define LIMIT_PASSWORD_BYTES 128
/* The maximum size of a request's "context" field: a string after unescaping, or the
 * text of a number. */
#define LIMIT_CONTEXT_BYTES  256
/* The maximum size of a message key (`publisherkey` in the protocol). */
#define LIMIT_KEY_BYTES      128
#define LIMIT_DELAY_SECS     172800
#define LIMIT_CAPACITY       1024
/* The maximum number of unacknowledged messages of an AMQP link. Only a link with the
 * option LINK_MANY_UNSETTLED can exceed LIMIT_CAPACITY. */
#define LIMIT_LINK_CAPACITY  65535
#define LIMIT_LIST_COUNT     1600
#define LIMIT_MESSAGES       1000000

/* The size of a message. */
/* The default and the highest value of the queue setting max-message-bytes. Only AMQP can publish
 * a message of this size, because it stores a body as it is. Every protocol can receive one. */
#define LIMIT_MESSAGE_BYTES      (16u << 20)
/* The space that an AMQP message has for its properties, in addition to the largest body. */
#define LIMIT_PROPERTIES_BYTES   (128u << 10)
/* The maximum size of a message that is published over WebSocket, SQS, SNS or SMQ. Their bodies are
 * stored as escaped text, which can be six times as long. */
#define LIMIT_TEXT_MESSAGE_BYTES (1u << 20)

/* The highest value that the configuration file can give to max-ws-msg-len. */
#define LIMIT_BASE_FRAME_BYTES (8u << 20)

/* Limits of the WebSocket protocol's extended mode. */
/* The maximum size of a client's WebSocket message. It fits the largest message even
 * if JSON escaping turns every byte into six, and leaves space for the other fields. */
#define LIMIT_EXTENDED_FRAME_BYTES (6 * LIMIT_TEXT_MESSAGE_BYTES + (64u << 10))
/* The longest delivery delay or retry delay, 365 days. */
#define LIMIT_EXTENDED_DELAY_SECS  31536000

/* The maximum number of publishes that a queue remembers for one producer
 * (queue/message/producer.h). */
#define LIMIT_PRODUCER_WINDOW 4096
/* The highest sequence number of a producer. JSON parsers represent it exactly. */
#define LIMIT_PRODUCER_SEQ    9007199254740991

/* Limits of the SQS and SMQ APIs. */
#define LIMIT_RETRY_DELAY_SECS 604800 /* The longest delivery delay or retry delay. */
#define LIMIT_RETRIES          65535  /* A message's count of retries stops here. */
#define LIMIT_LEASE_SECS       43200
#define LIMIT_WAIT_SECS        30 /* The longest long poll. */
/* Once the reply to a receive request reaches this size, no further messages are added
 * to it. */
#define LIMIT_RECEIVE_BYTES    (1u << 20)

/* Limits of AMQP links in the broker. */
/* The longest delivery delay of a message, 100 years. */
#define LIMIT_SCHEDULE_SECS        3155760000u
/* The maximum size of the text with which a consumer explains why it failed to process
 * a message. */
#define LIMIT_REASON_BYTES         256
/* The maximum size of each condition on a message's contents (struct message_match). */
#define LIMIT_MATCH_BYTES          256
/* The number of messages that "msg search" lists without --count. */
#define LIMIT_SEARCH_DEFAULT_COUNT 20
/* The size to which lists shorten the name of a message's task or type. */
#define LIMIT_MESSAGE_NAME_BYTES   128
/* Deliveries to an AMQP link pause while this many bytes of them are unsent. A link that reads and
 * acknowledges gets LIMIT_PENDING_BYTES instead, unless the cluster is contended. */
#define LIMIT_LINK_UNSENT_BYTES    (1u << 20)
/* Limits the number of AMQP links to one per this many bytes of the node's memory limit
 * for messages. */
#define LIMIT_LINK_SHARE_BYTES     8192
/* The maximum number of links of all connections together. */
#define LIMIT_LINKS                250000

/* Limits of one transaction (rpc/transaction.h). */
#define LIMIT_TRANSACTION_SENDS       10000
#define LIMIT_TRANSACTION_SETTLEMENTS 10000
/* The maximum number of different queues and topics to which one transaction sends messages. */
#define LIMIT_TRANSACTION_TARGETS     1000
/* The maximum total size of a transaction's sends and settlements, which must fit in one log
 * entry. An AMQP 0-9-1 publish is a transaction, so the largest message must fit. */
#define LIMIT_TRANSACTION_BYTES       (LIMIT_MESSAGE_BYTES + (1u << 20))
/* The maximum number of message copies that one transaction makes. A send to a topic counts as one
 * copy for each subscription of the topic. The limit bounds the time that the core thread spends on
 * a transaction. */
#define LIMIT_TRANSACTION_COPIES      100000
/* The maximum number of sends in a request with is_plain_publish and has_send_results. */
#define LIMIT_PLAIN_SENDS             64

/* Access keys (rpc/access.h). */
#define LIMIT_ACCESS_KEYS         1000
#define LIMIT_ACCESS_ID_BYTES     64
#define LIMIT_ACCESS_SECRET_BYTES 64
#define LIMIT_ACCESS_RULES_BYTES  1024

/* Limits per connection. */
#define LIMIT_HTTP_HEADER_BYTES   8192
#define LIMIT_HTTP_HEADERS        64
/* The server stops reading from a connection while this many of its requests await a
 * reply. */
#define LIMIT_PENDING_REQUESTS    2048
#define LIMIT_PENDING_BYTES       (4u << 20)
#define LIMIT_CONTROL_FRAME_BYTES 125
#define LIMIT_MESSAGE_FRAGMENTS   65536
/* How long a new connection waits for a leader. */
#define LIMIT_LEADER_WAIT_MS      5000
/* How long a client that is blocked in a write may leave its output unread. */
#define LIMIT_STUCK_WRITE_MS      30000
/* How long a client has to respond to a liveness probe. */
#define LIMIT_PROBE_MS            1000
/* How long a connection may stay open after its login request while the credentials are
 * verified, even if the login timeout expires meanwhile. */
#define LIMIT_LOGIN_REPLY_MS      30000

/* Limits per SQS or SMQ connection. A request is authenticated only when it is
 * complete, so these limits also apply to unauthenticated clients. */
/* The maximum size of an HTTP request body. It fits 1 MiB of messages even if JSON
 * escaping turns every byte into six. */
#define LIMIT_HTTP_BODY_BYTES       (7u << 20)
/* The server does not start a connection's next HTTP request while more than this many
 * bytes of its output are unsent. */
#define LIMIT_HTTP_UNSENT_BYTES     (64u << 10)
/* The time allowed from the first byte of a request to the end of its header. */
#define LIMIT_HTTP_HEADER_MS        10000
/* The time allowed from the first byte of a request to the end of its body. */
#define LIMIT_HTTP_REQUEST_MS       60000
#define LIMIT_HTTP_IDLE_MS          120000
/* The number of requests that a connection may make before its first authenticated
 * request. */
#define LIMIT_HTTP_PREAUTH_REQUESTS 100
/* The maximum total size of the SQS and SMQ requests that one network thread has passed
 * to the core thread and that await a reply. At this limit, only request bodies of up
 * to LIMIT_HTTP_SMALL_BYTES are accepted. */
#define LIMIT_HTTP_PENDING_BYTES    (64u << 20)
#define LIMIT_HTTP_SMALL_BYTES      (16u << 10)

/* Limits per AMQP connection. */
/* The maximum frame size until the connection is open. */
#define LIMIT_AMQP_FIRST_FRAME_BYTES 8192
#define LIMIT_AMQP_FRAME_BYTES       65536
/* The maximum total size of all partially received messages. Channels and links can interleave
 * their frames, so several of the largest messages fit. */
#define LIMIT_AMQP_PARTS_BYTES       (4 * LIMIT_TRANSACTION_BYTES)
#define LIMIT_AMQP_SESSIONS          1024
#define LIMIT_AMQP_LINKS             4096
/* The maximum number of messages that an AMQP producer may have outstanding on a link:
 * its unused credit plus its unsettled messages. */
#define LIMIT_AMQP_CREDIT            1024
/* The server stops sending messages on an AMQP connection while this many bytes of its
 * output are unsent. */
#define LIMIT_AMQP_UNSENT_BYTES      (128u << 10)
/* The shortest interval between the server's heartbeats. */
#define LIMIT_AMQP_HEARTBEAT_MS      50
/* How long a new AMQP connection waits for another connection to release its client id. */
#define LIMIT_CLIENT_ID_WAIT_MS      2000

/* File descriptors that clients cannot use. They are reserved for files, peers,
 * operators and health checks. */
#define LIMIT_RESERVED_DESCRIPTORS 320
/* The number of file descriptors that are reserved for the admin port. The reserve is
 * taken from the descriptors for clients, and is at most a sixteenth of them. */
#define LIMIT_ADMIN_DESCRIPTORS    64

/* The maximum number of unauthenticated connections per node and per source address. */
#define LIMIT_PENDING_LOGINS      20000
#define LIMIT_PENDING_PER_ADDRESS 12000

/* Limits of the core thread. */
/* The maximum number of messages that one step of a bulk operation, such as a purge or
 * redrive, scans. */
#define LIMIT_BULK_MESSAGES            10000
/* Once a log entry reaches this size, no more records are added to it. The Raft log
 * retains RLOG_TRAILING_ENTRIES entries after each snapshot, so this limit also bounds
 * disk usage. */
#define LIMIT_ENTRY_CLOSE_BYTES        (256u << 10)
/* The maximum size of a log entry. It fits the largest transaction (broker/core/batch.h). */
#define LIMIT_ENTRY_BYTES              (LIMIT_MESSAGE_BYTES + (2u << 20))
/* The maximum number of queues and topics. It allows 100,000 queues that each have a dead-letter
 * queue within the automatic quota of one tenant. The memory budget may allow fewer. */
#define LIMIT_QUEUES                   250000
/* The maximum number of topics to which one queue subscribes. */
#define LIMIT_QUEUE_SUBSCRIPTIONS      10000
/* The maximum number of subscriptions per ordinary topic. An exchange can bind every queue. */
#define LIMIT_SUBSCRIPTIONS            2000
/* The maximum number of queues that one message reaches, and of destinations of one binding key. */
#define LIMIT_ROUTE_QUEUES             4000
/* The maximum memory of all subscriptions with their filters, without any messages. If a quarter of
 * the leader's memory limit for messages is smaller, that quarter is the maximum. */
#define LIMIT_SUBSCRIPTIONS_BYTES      (256u << 20)
/* The maximum size of the opaque data that a protocol such as SNS stores with a subscription. */
#define LIMIT_SUBSCRIPTION_NOTES_BYTES 4096
/* The maximum size of a topic message's kind, which is a category such as "article". */
#define LIMIT_KIND_BYTES               64
/* The maximum size of a topic message's subject, such as "news/sport". */
#define LIMIT_PATH_BYTES               255
/* The maximum size of the list of message kinds in a subscription's filter, including
 * the commas. */
#define LIMIT_KINDS_BYTES              255
#define LIMIT_QUEUE_NAME_BYTES         120
/* The maximum size of a queue name that is used as part of a host name. */
#define LIMIT_HOST_LABEL_BYTES         63
/* How far the time in a message id may be ahead of the timestamp of the last committed
 * log entry. A new leader's ids start this far ahead, so they exceed every id that
 * clients have seen. */
#define LIMIT_ID_AHEAD_MS              2000

/* Limits of the cluster. The Raft log's window sizes are in raft/internal.h. */
/* How long clients wait for a new leader during a failover. It is also how long a
 * leader waits for an unreachable follower that has clients connected to it. */
#define LIMIT_FAILOVER_WAIT_MS 10000
/* With max-deliveries=auto, a message is dead-lettered after this many failures that count
 * (broker/delivery/retry.h), or after this many solo losses. In a solo loss, a consumer disappears
 * while this message is its only one in flight (broker/delivery/isolation.h). */
#define LIMIT_AUTO_FAILURES    20
#define LIMIT_SOLO_LOSSES      3
#ifndef LIMIT_BODY_REF_BYTES /* The simulator uses smaller values. */
/* If a follower forwarded a message body of at least this size to the leader, the
 * leader does not replicate the body back to that follower. */
#define LIMIT_BODY_REF_BYTES      128
/* The maximum bytes in flight on a gateway channel, which carries a follower's client
 * traffic to and from the leader. */
#define LIMIT_CHANNEL_BYTES       (1u << 20)
#define LIMIT_CHANNEL_FRAME_BYTES (128u << 10)
#endif
/* The limit on the bytes of pending requests whose connections have closed. At this
 * limit, a follower makes new connections wait. */
#define LIMIT_ORPHANED_BYTES   (16u << 20)
#define LIMIT_PEERS            9
#define LIMIT_FRAME_BYTES      (LIMIT_ENTRY_BYTES + (64u << 10))
#define LIMIT_PEER_QUEUE_BYTES (64u << 20)
/* The simulator uses smaller values, because its logs and snapshots are small. */
#ifndef LIMIT_AE_BYTES
/* The maximum size of the entries in one AppendEntries message. */
#define LIMIT_AE_BYTES        (1u << 20)
#define LIMIT_SNAPSHOT_CHUNK  (256u << 10)
#define LIMIT_LOG_CACHE_BYTES (32u << 20)
#define LIMIT_TRAILING_BYTES  (16u << 20)
#endif
/* The size to which the in-memory cache of log entries shrinks when its entries no
 * longer have to be applied, synced or sent to a member. */
#define LIMIT_LOG_CACHE_IDLE_BYTES (LIMIT_LOG_CACHE_BYTES / 32)
/* The rate of snapshot transfers to peers in bytes per second. 1 GiB takes 16 s and
 * uses about a tenth of the leader's core thread. */
#define LIMIT_SNAPSHOT_RATE        (64u << 20)
#define LIMIT_CONTROL_LINE_BYTES   (1u << 20)
#define LIMIT_CONTROL_CLIENTS      64
/* The server closes a streamed reply, such as a backup or a watch, if its client reads
 * nothing for this long. */
#define LIMIT_STREAM_STUCK_MS      30000

/* The following limits of a node's admin port apply to each access key. The limits for
 * all access keys together are LIMIT_ADMIN_SHARES times as high. Keys with the admin
 * permission on * are counted separately from all other keys. */
/* The maximum number of admin requests that await a reply. Further requests are
 * rejected. */
#define LIMIT_ADMIN_REQUESTS 256
/* The maximum number of admin requests that run at the same time. Further requests
 * wait. */
#define LIMIT_ADMIN_RUNNING  4
#define LIMIT_ADMIN_WATCHES  32
#define LIMIT_ADMIN_SHARES   4

/* Limits of the metrics listener. */
#define LIMIT_METRICS_CONNECTIONS  64
#define LIMIT_METRICS_HEADER_BYTES 8192
/* The maximum size of a request body. No metrics or health endpoint uses the body. */
#define LIMIT_METRICS_BODY_BYTES   1024
#define LIMIT_METRICS_IDLE_SECS    5
#define LIMIT_METRICS_LIFE_MS      10000 /* The total lifetime of a connection. */
/* How long to wait for the core thread's metrics snapshot. */
#define LIMIT_METRICS_CORE_MS      1000
/* The core thread counts as stuck after this time without an event loop iteration. */
#define LIMIT_CORE_SILENT_MS       10000

#endif
