/* Maintains the peer links between this node and the other nodes.
 *
 * Each node dials every other node. It sends frames on the connection that it dialled
 * and receives frames on the connections that it accepted. A connection starts with a
 * mutual TLS 1.3 handshake under the cluster's own CA. The two sides then exchange a
 * hello with their protocol version, cluster id, node id, history id and listener address.
 * Frames follow (cluster/frame.h). Any protocol violation closes the connection.
 * While the link between two nodes is silent, a third member relays their frames
 * (cluster/relay.h).
 *
 * Every certificate, including this node's, must have the SAN
 * DNS:node-<id>.holdfast.internal for the node id in the hello. It must also have the
 * extended key usages serverAuth and clientAuth.
 *
 * Limits and timeouts:
 * - An unauthenticated connection uses the memory of one TLS session, and at most 32
 *   such connections exist.
 * - The reconnect delay doubles from 50 ms to 1 s, with jitter. There is no delay after
 *   a lost connection or after a hello from the peer. Each dial resolves the name again
 *   in the libuv thread pool.
 * - Sockets use TCP_NODELAY and a TCP_USER_TIMEOUT of 3 s. A keepalive is sent every 2
 *   s, and a peer that is silent for 10 s is disconnected.
 * - The send queue of a peer is limited to LIMIT_PEER_QUEUE_BYTES. If the queue is full
 *   or the peer is disconnected, complete frames are dropped, and Raft resends them.
 *
 * All functions and callbacks run on the libuv loop of the core thread. A callback
 * may call any function of this header, including cluster_close(). Only cluster_set_members()
 * runs a callback before it returns. cluster_open() makes the process ignore
 * SIGPIPE unless a handler is installed. */
#ifndef HF_CLUSTER_CLUSTER_H
#define HF_CLUSTER_CLUSTER_H

#include "base/link_fault.h"
#include "base/tls/validity.h"
#include "raft/rlog.h"

#include <uv.h>

struct cluster;

#define CLUSTER_FRAME_USER 64 /* The first frame kind that the caller may define. */

/* The feature bits that a node announces in its hello, the first frame on a peer
 * link. */
/* Set if the node was created to join a cluster and has no data yet. */
#define CLUSTER_FEATURE_EMPTY                   1u
/* Set if the node knows that its history is the wrong one. It has links only to other such nodes, so
 * that it helps nobody to serve clients. */
#define CLUSTER_FEATURE_SPLIT                   2u
/* Encodes, as feature bits, the highest version of the log and snapshot format that the
 * node supports. */
#define CLUSTER_FEATURE_FORMAT_VERSION(version) ((uint64_t)(version) << 8)
/* The id of the backup from which the node was restored, or 0 if it was not restored or
 * joined later. It counts only until the node has a history id. */
#define CLUSTER_FEATURE_BACKUP_ID(origin)       ((uint64_t)(origin) << 32)

/* Returns the format version that is encoded in features. */
uint32_t cluster_feature_format_version(uint64_t features);
/* Returns the backup id that is encoded in features. */
uint32_t cluster_feature_backup_id(uint64_t features);

struct cluster_peer_info {
    uint64_t id;
    bool is_connected; /* True if the direct link to the peer is up. */
    bool is_relayed;   /* True if another member relays the frames to or from the peer. */
    bool is_silent;    /* True if the peer's link is open, but has carried nothing for 3 s. */
    uint32_t version;  /* The peer's cluster protocol version. */
    uint64_t features; /* The peer's CLUSTER_FEATURE bits. */
    /* The log index of the newest committed configuration (member list) that the peer
     * had when it sent its hello. */
    uint64_t members_index;
    struct history_id history;
    uint64_t process; /* The random id of the peer's process. */
    /* Why the peer rejected this node's last connection attempt, as an enum
     * frame_refusal. It is 0 if the peer sent no refusal. */
    uint8_t refusal;
    struct link_fault fault; /* Why the direct link is down. */
};

/* A process that this node refuses, although it has a certificate and the token of the cluster. */
struct cluster_refused {
    uint64_t node;
    /* True if it has the node id and history of a member, but another process answers at that
     * member's address. False if it has another history. */
    bool is_copy;
    struct history_id history;
    uint64_t last_index;
    uint64_t members_index;
    char address[128]; /* The IP address of a copy, and otherwise the address in the hello. */
};

struct cluster_callbacks {
    /* Receives a frame from a peer. It is a Raft frame (kinds 1 to 31) or a frame that
     * the caller defines (CLUSTER_FRAME_USER and above). `body` is borrowed and never
     * NULL. Any result other than ST_OK closes the connection. */
    enum status (*frame_cb)(void *ctx, uint64_t peer, uint8_t kind, struct blob *body);
    /* Reports that a peer's hello was accepted, before any frame from that peer
     * arrives. cluster_peer() returns the contents of the hello. This callback may be
     * NULL. */
    void (*hello_cb)(void *ctx, uint64_t peer);
    /* Reports each hello that was refused for its history id. is_dialled is true if it came from the
     * address at which this node dials that peer. This callback may be NULL. */
    void (*other_history_cb)(void *ctx, const struct cluster_refused *refused, bool is_dialled);
    /* Reports that frames can now be sent to the peer. */
    void (*up_cb)(void *ctx, uint64_t peer);
    /* Reports that the connection to a peer was lost. Each up_cb is followed by one
     * down_cb, at once if cluster_set_members() removes the peer. Otherwise this node first redials
     * the peer. If that connection is refused, the peer's process has ended, and
     * down_cb is called with was_refused set about 1 ms after the process ended.
     * Otherwise, down_cb is called at most 50 ms after the connection was lost. */
    void (*down_cb)(void *ctx, uint64_t peer, bool was_refused);
    /* Reports that any data has arrived from the peer, also a keepalive. is_partial is true if
     * the data ends within the body of a frame. This callback may be NULL. */
    void (*data_cb)(void *ctx, uint64_t peer, bool is_partial);
    void *ctx;
};

struct cluster_options {
    uint64_t id;
    uint8_t cluster_id[16];
    /* The address to listen on, as host:port or [v6]:port. */
    const char *listen_address;
    /* The address at which peers can dial this node, or NULL. */
    const char *cluster_address;
    const char *ca_file;
    const char *cert_file;
    const char *key_file;
    uint64_t features;
    struct history_id history;
    struct rlog_members members; /* The members to dial. This node is skipped. */
};

/* Starts to listen and to dial the members. Returns ST_EXISTS if the port is in use,
 * ST_INVALID for an unusable certificate or key, or another error of listener_open().
 * On failure, it logs the cause and leaves nothing open. */
enum status cluster_open(uv_loop_t *loop,
                         const struct cluster_options *options,
                         const struct cluster_callbacks *callbacks,
                         struct cluster **ret_cluster) MUST_USE;
/* Sends as much queued data as possible without blocking, then closes the listener and
 * all links and frees c. closed_cb, which may be NULL, is called when all libuv handles
 * are closed. No other callback follows. */
void cluster_close(struct cluster *c, void (*closed_cb)(void *ctx), void *ctx);
/* Replaces the set of members, which includes standbys (members without a vote) and may
 * include this node. Removed members are disconnected in both directions, and new
 * members are dialled. A voter that announces CLUSTER_FEATURE_EMPTY is rejected,
 * because it has forgotten its votes and log entries.
 *
 * A node outside this set is accepted as a provisional peer if its hello shows a newer
 * configuration (member list) than this node has. That peer may be the leader, which
 * must be able to send the newer configuration. This node dials the provisional peer,
 * and keeps it until this node's configuration is as new as the peer's. */
void cluster_set_members(struct cluster *c, const struct rlog_members *members);
/* Sets the feature bits and the last log index that this node announces on new connections. A change of
 * CLUSTER_FEATURE_SPLIT closes all links. */
void cluster_announce(struct cluster *c, uint64_t features, uint64_t last_index);
/* Announces the history id of a node that had none. Closes every link, direct or relayed, whose peer
 * has not announced that id. */
void cluster_set_history(struct cluster *c, struct history_id history);

/* Sets the log index of this node's newest committed configuration (member list). The
 * node announces it on new connections, so that peers can see whose configuration is
 * newer. */
void cluster_set_members_index(struct cluster *c, uint64_t index);
/* Reloads the certificate files. If they are unusable, it logs the reason, returns
 * ST_INVALID and continues with the old certificates. */
enum status cluster_reload_certificates(struct cluster *c) MUST_USE;

/* Queues a frame for a peer, or drops it if the peer is disconnected or its queue is
 * full. The frame is sent by cluster_flush() or before the loop next blocks.
 *
 * The kind must satisfy frame_is_forwarded(), and the total size must not exceed
 * LIMIT_FRAME_BYTES. Copies the header and takes its own references to the payloads. */
void cluster_send(struct cluster *c, uint64_t peer, const struct rlog_frame *frame);

/* Queues a caller-defined frame for a peer, as cluster_send() does, and copies `body`.
 * `kind` must be at least CLUSTER_FRAME_USER. */
void cluster_send_user(struct cluster *c, uint64_t peer, uint8_t kind, struct slice body);

/* Writes the queued frames of all peers as far as possible without blocking. */
void cluster_flush(struct cluster *c);

/* Returns the pulse of the dialled links (cluster/pulse.h). The caller may start and schedule it. */
struct pulse *cluster_pulse(struct cluster *c);

/* Copies the current information about a peer to ret_info. Returns ST_NOTFOUND if there
 * is no such peer. */
enum status
cluster_peer(const struct cluster *c, uint64_t peer, struct cluster_peer_info *ret_info) MUST_USE;
/* Returns a refused process that has connected in the last few seconds, or NULL if there are at most `index`
 * of them. The result is valid until the event loop continues. */
const struct cluster_refused *cluster_refused(const struct cluster *c, uint32_t index);
/* Returns the validity period of this node's certificate. */
struct validity cluster_certificate_validity(const struct cluster *c);

#endif
