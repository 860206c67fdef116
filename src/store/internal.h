/* Declares the structures and functions that the files of src/store share.
 *
 * Each *_step() function performs a bounded amount of work and returns the time at
 * which it must next run, or STORE_NEVER. */
#ifndef HF_STORE_INTERNAL_H
#define HF_STORE_INTERNAL_H

#include "base/container/list.h"
#include "base/container/tree.h"
#include "store/frame.h"
#include "store/store.h"

#define STORE_BUFFER_BYTES (256u << 10)
#define STORE_NEVER        UINT64_MAX
/* A segment counts as lost only after all peers have lacked it for this long, because a
 * peer may only be lagging. */
#define STORE_LOST_MS      2000

/* The condition of the local copy of a segment. store.h has the state diagram. */
enum segment_state {
    SEGMENT_INTACT,
    SEGMENT_SUSPECT,
    SEGMENT_MISSING,
    SEGMENT_LOST,
    SEGMENT_STATES,
};

struct stored_segment {
    struct tree_node in_segments;
    /* Links the segment into the store's `suspects`, `to_fetch` or `tried` list. An
     * intact segment is in none of them. */
    struct list_node in_work;
    /* Links the segment into the store's `unsynced` or `syncing` list while it needs an
     * fsync. */
    struct list_node in_sync;
    /* The segment's manifest entry. Its size is 0 until a listing or a backlog change has
     * included the segment. */
    struct listed_segment listed;
    /* The bytes that the current write job has collected for this segment (write.c), or
     * NULL. */
    struct gather *gather;
    uint64_t file_bytes;
    /* The time until which the segment is fetched without pauses and evicted last. It
     * is set whenever the broker tries to read the segment. */
    uint64_t wanted_until_ms;
    /* The time since which all peers have reported that they lack the segment, or 0. */
    uint64_t refused_ms;
    /* When the last attempt to rebuild the segment from partial copies (merge.c)
     * began. */
    uint64_t merged_ms;
    /* The time to wait after merged_ms before the next attempt to rebuild the segment
     * from partial copies. */
    uint64_t merge_pause_ms;
    /* The size that the segment should have according to the manifest and the log
     * entries, or 0 if neither mentions its file. */
    uint32_t end;
    /* The file offset from which the bytes, up to `end`, are known to be correct.
     * Earlier bytes must be verified before they are read (invariant K1 in store.h). */
    uint32_t verified_from;
    uint32_t prefetch_offset; /* The offset of the next chunk that prefetch.c requests. */
    enum segment_state state;
    /* The number of this segment's writes in the store's `retries` list. */
    uint32_t retries;
    /* True if bytes from the Raft log could not be written or fsynced to this segment.
     * This delays sync jobs (invariant K2 in store.h). */
    bool has_failed_write;
    /* True if a fetch for a reader has failed or yielded since the segment was last intact. */
    bool has_had_turn;
    /* True if the `retries` list does not cover all of the failed bytes, so that only a
     * successful verification can clear has_failed_write. */
    bool is_beyond_retry;
};

/* The state of the fetch in progress. Only one segment is fetched at a time. */
struct fetch {
    /* The segment, or NULL if no fetch is in progress. */
    struct stored_segment *segment;
    /* The segment's manifest entry (size and checksum) at the start of the fetch. */
    struct listed_segment listed;
    /* The peers that were connected at the start of the fetch. */
    struct store_view view;
    /* The number of remaining peers. The current peer is view.peers[peers_left - 1]. */
    uint32_t peers_left;
    uint32_t offset;
    uint32_t requests; /* The number of unanswered requests for this chunk. */
    uint64_t request_at_ms;
    /* True if some other node might have the segment, because not all nodes have
     * confirmed that they lack it. */
    bool may_exist;
    /* True if no peer had an intact copy and partial copies are being requested. */
    bool is_merging;
    bool had_file;
    uint32_t switches; /* How often a silent peer has been moved behind the others. */
    /* The chunks received so far from the current peer. They are collected here,
     * instead of being written directly to the file, if is_merging or had_file is set. */
    struct bytes copy;
};

/* A peer that has failed to reply in time, and is tried last before until_ms. */
struct silent_peer {
    uint64_t id;
    uint64_t until_ms;
};

/* The state of the background verification, which reads one buffer in each step. */
struct verification {
    struct stored_segment *segment; /* The segment, or NULL if none is in progress. */
    struct listed_segment listed;   /* The manifest entry when the verification began. */
    uint32_t offset;
    uint32_t crc; /* The checksum of the bytes before `offset`. */
};

/* The differences between the archive store and the backlog store. */
struct store_rules {
    /* Updates the store from a listing. */
    void (*list)(struct segment_store *k, const struct store_listing *listing);
    /* Returns true if the range may be returned to the broker. May verify the segment
     * first (invariant K1 in store.h). */
    bool (*may_read)(struct segment_store *k,
                     struct stored_segment *s,
                     const struct segment_read *read);
    /* Returns the size of the message at the start of `bytes`, or 0 unless it is a valid
     * message that belongs at `offset` in the named segment. If needs_body is false, a
     * message with a corrupt body may count as valid. */
    uint32_t (*message_size)(struct segment_name name,
                             uint32_t offset,
                             struct slice bytes,
                             bool needs_body);
    /* If true, a read of a lost segment returns zeros for the bytes that the file lacks.
     * Otherwise that read fails. */
    bool pads_lost;
    /* If true, the store deletes files and abandons writes when its disk is full, within
     * invariant K5 in store.h. Otherwise it keeps everything and reports that it is full. */
    bool may_evict;
    /* The free disk space that a fetch must leave, in sixteenths of
     * space_margin_bytes(). */
    uint32_t fetch_sixteenths;
    /* If more files than this need an fsync, the whole file system is synced instead. */
    size_t sync_files_max;
    size_t retry_max_bytes; /* The maximum memory for failed writes. */
    const char *damaged_event;
    const char *fetched_event;
    const char *lost_event;
    const char *lost_consequence;
};

extern const struct store_rules ARCHIVE_RULES;
extern const struct store_rules BACKLOG_RULES;

struct segment_store {
    const struct store_rules *rules;
    struct store_files files;
    struct segment_store_callbacks callbacks;
    struct store_view view;
    /* True if the store has received a backlog change or a copy of the manifest since
     * `view` was last updated. view.index may then be too low. */
    bool is_view_outdated;
    /* The store's status. Only the cumulative counters and file_bytes are kept up to
     * date here. */
    struct store_status status;
    uint64_t now_ms;
    struct tree segments; /* The segments, ordered by name. */
    uint64_t counts[SEGMENT_STATES];
    uint8_t buffer[STORE_BUFFER_BYTES]; /* A scratch buffer for reads. */
    /* Archives only. The topics of the last listing, in ascending order of queue number. */
    struct listed_topic *topics;
    size_t topic_count;
    /* The following fields belong to write.c, which writes and fsyncs segments. */
    struct gather *gathers; /* The writes that the current job has collected. */
    struct bytes gathered;
    struct list unsynced;
    struct list syncing;
    /* The sync job that completes once all segments in `syncing` are fsynced, or
     * NULL. */
    struct store_job *sync;
    /* True if the next sync step must try to fsync all files at once. */
    bool is_syncing_all;
    /* True if a file was fsynced outside a sync job, so that an fsync of the directory must follow. */
    bool owes_name_sync;
    uint64_t failed_write_count;
    struct list retries; /* The failed writes that are waiting to be retried. */
    size_t retry_bytes;  /* The memory that the `retries` list uses. */
    uint64_t retry_at_ms;
    /* The following fields belong to check.c, which verifies segments. */
    struct list suspects;
    struct verification verification;
    /* The last segment that the current pass of the scrub (the periodic verification of
     * all files) has visited. */
    struct segment_name scrubbed;
    bool is_scrubbing;
    uint64_t scrub_at_ms;
    /* True if a file was found deleted or truncated from outside since the last size check
     * began. */
    bool needs_size_check;
    bool is_checking_sizes;
    struct segment_name size_checked; /* The name that the size check visited last. */
    /* The following fields belong to fetch.c, which fetches missing segments from
     * peers. */
    struct fetch fetch;
    struct list to_fetch; /* The segments to fetch in this pass. */
    struct list tried;    /* The segments to fetch in the next pass. */
    uint64_t tried_ms;    /* When a segment was last added to the `tried` list. */
    struct silent_peer silent[LIMIT_PEERS];
    /* The following fields belong to prefetch.c, which requests chunks ahead. */
    struct list prefetches;
    uint64_t prefetch_bytes;
    uint64_t window_bytes;
    /* The name at which reclaim.c continues to look for obsolete segments. */
    struct segment_name reclaim_from;
    /* The state lists a segment that reclaim.c has deleted until it has reached this log index. */
    uint64_t reclaimed_index;
    /* The following fields belong to space.c, which limits disk usage. */
    /* The disk's size and free space as last measured, adjusted for the store's later
     * writes and deletions. */
    struct store_space space;
    uint64_t space_at_ms; /* The time at which the free disk space is next measured. */
    /* True if a file was deleted or truncated after space_refresh() last fsynced the
     * directory. Some file systems free the space only at that fsync. */
    bool has_removed;
    uint64_t stats_count; /* The number of segments that have listed.is_stats set. */
    bool is_low;          /* True if a store that cannot evict has too little free space. */
};

/* Returns the segment of a tree node, or NULL if node is NULL. */
static inline struct stored_segment *
segment_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct stored_segment, in_segments);
}

/* Returns true unless the segment belongs to a bin or the statistics. */
static inline bool
segment_is_needed(const struct stored_segment *s)
{
    return !s->listed.is_stats && !s->listed.is_binned;
}

/* Initializes the segment tree from the existing files. */
void segments_init(struct segment_store *k);

/* Returns the first segment whose name sorts at or after the given name, or NULL. */
struct stored_segment *segment_from(const struct segment_store *k, struct segment_name name);

/* Returns the segment with this name, or NULL. */
struct stored_segment *segment_find(const struct segment_store *k, struct segment_name name);

/* Returns the segment with this name, and creates it if necessary. */
struct stored_segment *segment_get(struct segment_store *k, struct segment_name name);

/* Removes a segment from the store and frees it, without deleting its file. */
void segment_free(struct segment_store *k, struct stored_segment *s);

/* Deletes the file of a segment that has left the manifest, and frees the segment. */
void segment_remove(struct segment_store *k, struct stored_segment *s);

/* Sets the state of a segment. A suspect segment becomes the next to be verified, and a
 * missing or lost segment becomes the next to be fetched. */
void segment_enter(struct segment_store *k, struct stored_segment *s, enum segment_state state);
/* Marks the first size_bytes of a segment as unverified. */
void segment_mark_suspect(struct segment_store *k, struct stored_segment *s, uint32_t size_bytes);

/* Updates s->file_bytes and the space accounting from the file's size. Requests a size check
 * of all files (check.c) if the file has shrunk. */
void segment_measure(struct segment_store *k, struct stored_segment *s);

/* Truncates the file of a segment, or deletes it if size_bytes is 0. */
void segment_truncate(struct segment_store *k, struct stored_segment *s, uint32_t size_bytes);

/* Reports a log event about a segment. */
void segment_event(struct segment_store *k,
                   const struct stored_segment *s,
                   const char *event,
                   const char *consequence);

/* Records whether s is a statistics segment. */
void segment_set_stats(struct segment_store *k, struct stored_segment *s, bool is_stats);

/* Records the size and checksum that the manifest lists for one segment, and returns
 * the segment. If is_trusted is set, a file of at least that size counts as intact
 * until a read or the periodic verification finds it corrupt, unless it is marked as incomplete. */
struct stored_segment *
segment_list(struct segment_store *k, const struct listed_segment *listed, bool is_trusted);

/* Updates the store from a listing, which is a copy of the manifest.
 *
 * If the listing is from a snapshot that a leader sent, the segments that differ from
 * it must also be verified again (invariant K4 in store.h). */
void segments_list(struct segment_store *k, const struct store_listing *listing);

/* Deletes or truncates files so that they contain only bytes that the manifest or a log
 * entry accounts for. */
void segments_prune(struct segment_store *k);

/* Writes the topic messages in committed entries to their segments. */
void archive_write(struct segment_store *k, const struct store_entry *entries, size_t count);

/* Applies committed changes to the backlog files. Each change either appends bytes to a
 * segment or deletes the segment. */
void backlog_write(struct segment_store *k, const struct backlog_change *changes, size_t count);

/* Returns the segment with this name, and creates it if necessary. Pass the result to
 * write_gather(). */
struct stored_segment *write_target(struct segment_store *k, struct segment_name name);

/* Collects committed bytes for a segment from write_target(). Consecutive ranges form a
 * single write. `bytes` is borrowed until write_flush(). */
void write_gather(struct segment_store *k,
                  struct stored_segment *s,
                  uint32_t offset,
                  struct slice bytes);

/* Discards the bytes that write_gather() has collected for the segment. */
void write_discard(struct stored_segment *s);

/* Writes all collected bytes. Call it at the end of each job that collects bytes. */
void write_flush(struct segment_store *k);

/* Writes `bytes` to the segment's file at offset, skipping a prefix that the file
 * already contains (K3 in store.h). Adds the number of bytes written to *total_bytes.
 * Returns ST_FULL or ST_IO on failure. */
enum status write_bytes(struct segment_store *k,
                        struct stored_segment *s,
                        uint32_t offset,
                        struct slice bytes,
                        uint64_t *total_bytes) MUST_USE;

/* Queues a segment for an fsync without waiting for a sync job. */
void write_sync_soon(struct segment_store *k, struct stored_segment *s);

/* Sets s->has_failed_write and updates the store's count of segments with a failed
 * write. */
void write_set_failed(struct segment_store *k, struct stored_segment *s, bool is_owed);

/* Starts to fsync all modified segments. Takes ownership of job and frees any sync job
 * that is still pending. */
void write_begin_sync(struct segment_store *k, struct store_job *job);

/* Fsyncs one modified segment. If none is left, completes the pending sync job
 * (invariant K2 in store.h). */
uint64_t write_sync_step(struct segment_store *k);

/* Retries one failed write. */
uint64_t write_retry_step(struct segment_store *k);

/* Frees the failed writes without retrying them. */
void write_drop_retries(struct segment_store *k);

/* Abandons all failed writes, so that they no longer delay sync jobs. Their segments must be
 * fetched from peers. */
void write_abandon_failed(struct segment_store *k);

/* Frees the failed writes, the pending sync job and the write buffer. */
void write_fini(struct segment_store *k);

/* Returns true if the first listed->size_bytes bytes of the segment's file have the
 * checksum listed->crc. */
bool check_file(struct segment_store *k, const struct listed_segment *listed);
/* Verifies a segment against a manifest entry and updates its state. Returns true if it
 * is intact. */
bool check_segment(struct segment_store *k,
                   struct stored_segment *s,
                   const struct listed_segment *listed);

/* Cancels the background verification if it is for this segment. */
void check_stop(struct segment_store *k, const struct stored_segment *s);

/* Reads a byte range of a segment for the broker, and verifies the segment first if
 * necessary (K1 in store.h). Returns a blob that the caller owns, or NULL if the range
 * is unavailable. */
struct blob *check_and_read(struct segment_store *k, const struct segment_read *read);

/* Verifies a part of a suspect segment. If there is none, advances the size check or else the
 * scrub, which is the slow periodic verification of all files. */
uint64_t check_step(struct segment_store *k);

/* Requests the last byte of a segment, which is the cheapest way to ask whether the peer replies
 * and knows the segment. */
void fetch_probe(struct segment_store *k, uint64_t peer, const struct listed_segment *listed);

/* Handles a request or reply from a peer, and ignores a malformed frame. */
void fetch_receive(struct segment_store *k, uint64_t peer, struct slice body);

/* Stops any fetch of a segment, and queues the segment for the next pass over the
 * missing segments. */
void fetch_later(struct segment_store *k, struct stored_segment *s);

/* Cancels the current fetch if it is for this segment. */
void fetch_stop(struct segment_store *k, struct stored_segment *s);

/* Asks the core thread to send a frame to a peer. */
void fetch_send(struct segment_store *k, uint64_t peer, const struct store_frame *frame);

/* Returns true if the frame concerns the chunk at `offset` of this version of the segment. */
bool fetch_is_reply_to(const struct store_frame *frame,
                       const struct listed_segment *listed,
                       uint32_t offset);

/* Requests the current chunk of the fetch unless that has been done, and fills the window. */
void prefetch_fill(struct segment_store *k);

/* Makes a new fetch continue the requests for its segment, or cancels them if it cannot. */
void prefetch_adopt(struct segment_store *k);

/* Keeps a copy of `body`, which encodes `frame`, and returns true if it answers a request ahead. */
bool prefetch_receive(struct segment_store *k,
                      uint64_t peer,
                      const struct store_frame *frame,
                      struct slice body);

/* Returns the reply for the current chunk of the fetch, which the caller owns, or NULL. */
struct blob *prefetch_take(struct segment_store *k);

/* Forgets the requests for a segment. */
void prefetch_cancel(struct segment_store *k, struct stored_segment *s);

/* Forgets all requests, and reduces the window to one chunk. */
void prefetch_reset(struct segment_store *k);

/* Asks a peer that has applied more of the log (k->view.peer_ahead) whether a few of
 * this store's segments still exist, so that a node with a full disk can delete
 * obsolete files. Each call continues with the next segments. Does nothing if there is
 * no such peer. */
void reclaim_query(struct segment_store *k);

/* Deletes a segment if this STORE_FRAME_GONE reply proves that the cluster has removed it. */
void reclaim_gone(struct segment_store *k, const struct store_frame *gone);

/* Requests the next chunk, or starts to fetch the next missing segment. */
uint64_t fetch_step(struct segment_store *k);

/* Reads a byte range of a segment into `out` without verifying it, and fills missing or
 * unreadable parts with zeros. */
void merge_read(struct segment_store *k,
                const struct stored_segment *s,
                uint32_t offset,
                uint32_t size_bytes,
                uint8_t *out);
/* Finds the valid messages in `copy`, a peer's copy of the segment, and writes those
 * that the local file lacks. Returns ST_FULL or ST_IO on failure. */
enum status
merge_copy(struct segment_store *k, struct stored_segment *s, struct slice copy) MUST_USE;

/* Measures the free disk space if the last measurement has expired. */
void space_refresh(struct segment_store *k);

/* Returns the amount of disk space that the stores try to leave free for the Raft log.
 * Each of their free space limits is a fraction of this margin (space.c). */
uint64_t space_margin_bytes(const struct segment_store *k);

/* Returns true if a fetch may use the disk space that the segment's file still needs. */
bool space_allows_fetch(const struct segment_store *k, const struct stored_segment *s);

/* Returns true if the store may evict files and must do so now. */
bool space_needs_eviction(const struct segment_store *k);

/* Returns the value of store_status.is_full. */
bool space_is_full(struct segment_store *k);

/* Returns the total bytes that the store may use, or UINT64_MAX if that is unknown. */
uint64_t space_capacity_bytes(const struct segment_store *k);

/* Returns the total file size up to which a topic counts as small. The files of a small
 * topic are evicted only if the peers have copies or a write has failed. */
uint64_t space_small_bytes(const struct segment_store *k);

/* Deletes the oldest archive file of the largest topic to free disk space, as far as invariant
 * K5 in store.h allows. `failed` is the segment that could not be written, or NULL. Its file is
 * never deleted. Returns the size of the deleted file, or 0 if none was deleted. */
uint64_t archive_evict(struct segment_store *k, const struct stored_segment *failed);

/* Evicts one file if the disk is nearly full. */
uint64_t space_step(struct segment_store *k);

#endif
