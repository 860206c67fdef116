/* Keeper: what its files share. For src/archive alone. */
#ifndef HF_ARCHIVE_INTERNAL_H
#define HF_ARCHIVE_INTERNAL_H

#include "archive/frame.h"
#include "archive/store.h"
#include "base/list.h"
#include "base/tree.h"

#define STORE_BUFFER_BYTES (256u << 10)
#define STORE_NEVER        UINT64_MAX

/* store.h has the picture. */
enum segment_state {
    SEGMENT_INTACT,
    SEGMENT_SUSPECT,
    SEGMENT_MISSING,
    SEGMENT_LOST,
    SEGMENT_STATES,
};

struct stored_segment {
    struct tree_node in_segments;
    struct list_node in_work;     /* suspects, to_fetch or tried; WHOLE: in none */
    struct list_node in_sync;     /* unsynced or syncing, or in none */
    struct listed_segment listed; /* size 0: no listing has had it yet */
    struct gather *gather;        /* write.c, during one job */
    uint64_t file_bytes;
    uint64_t wanted_until_ms; /* the broker has asked for it lately */
    uint64_t refused_ms;      /* since when all peers say that they lack it; or 0 */
    uint64_t merged_ms; /* when the peers' copies were last asked for as they are */
    uint64_t merge_pause_ms; /* until the next time */
    uint32_t end; /* of what listings and entries say; 0: only a file was found */
    uint32_t verified_from; /* the bytes from here to the end may be read (K1) */
    enum segment_state state;
    bool is_owed; /* bytes of the log could not be stored (K2) */
};

/* The one segment that is being fetched, one piece at a time. */
struct fetch {
    struct stored_segment *segment; /* or NULL */
    struct listed_segment listed;   /* as it was when the fetch began */
    struct archive_view view;       /* the same */
    uint32_t peers_left;            /* the last of so many in it is being asked */
    uint32_t offset;
    uint32_t requests; /* for this piece, without an answer */
    uint64_t request_at_ms;
    bool may_exist;  /* some member has not said that it lacks it */
    bool is_merging; /* nobody gave it whole: all are asked again, for what they have */
    bool had_file;
    struct bytes copy; /* with either: the peer's, so far */
};

struct archive_store {
    struct archive_files files;
    struct archive_store_callbacks callbacks;
    struct archive_view view;
    struct archive_status status; /* the totals and file_bytes are kept up to date */
    uint64_t now_ms;
    struct tree segments; /* by name */
    uint64_t counts[SEGMENT_STATES];
    uint8_t buffer[STORE_BUFFER_BYTES]; /* for reading */
    /* write.c */
    struct bytes gathered;
    struct list unsynced;
    struct list syncing;
    struct archive_job *sync; /* that waits for those, or NULL */
    uint64_t owed_count;
    struct list retries; /* writes that have failed */
    size_t retry_bytes;  /* of memory */
    uint64_t retry_at_ms;
    /* check.c */
    struct list suspects;
    struct segment_name scrubbed; /* the last one of this round */
    bool is_scrubbing;
    uint64_t scrub_at_ms;
    /* fetch.c */
    struct fetch fetch;
    struct list to_fetch; /* in this round */
    struct list tried;    /* for the next */
    uint64_t tried_ms;    /* when the last one came to those */
    uint64_t silent_peer; /* is asked last, for a while */
    uint64_t silent_until_ms;
    /* space.c */
    struct archive_space space; /* as it was seen, and what the keeper has done since */
    uint64_t space_at_ms;       /* when it is looked at next */
    bool has_removed;           /* a file, since it was */
};

static inline struct stored_segment *
segment_of(const struct tree_node *node)
{
    return node == NULL ? NULL : CONTAINER_OF(node, struct stored_segment, in_segments);
}

/* segments.c. Look-ups give NULL when there is none; get makes one. */
void segments_init(struct archive_store *k);
struct stored_segment *segment_from(const struct archive_store *k,
                                    struct segment_name name);
struct stored_segment *segment_find(const struct archive_store *k,
                                    struct segment_name name);
struct stored_segment *segment_get(struct archive_store *k, struct segment_name name);
void segment_free(struct archive_store *k, struct stored_segment *s);
/* Also makes it the next one to be checked or fetched. */
void segment_enter(struct archive_store *k,
                   struct stored_segment *s,
                   enum segment_state state);
/* Its first so many bytes may be wrong. */
void segment_mark_suspect(struct archive_store *k,
                          struct stored_segment *s,
                          uint32_t size_bytes);
void segment_measure(struct archive_store *k,
                     struct stored_segment *s); /* sets file_bytes */
void segment_truncate(struct archive_store *k,
                      struct stored_segment *s,
                      uint32_t size_bytes);
void segment_event(struct archive_store *k,
                   const struct stored_segment *s,
                   const char *event,
                   const char *consequence);
void segments_list(struct archive_store *k, const struct archive_listing *listing);
void segments_prune(struct archive_store *k);

/* write.c. A step, here and below, gives the time of the next one. */
void write_entries(struct archive_store *k,
                   const struct archive_entry *entries,
                   size_t count);
/* Adds what it had to write to *total_bytes. */
enum status write_bytes(struct archive_store *k,
                        struct stored_segment *s,
                        uint32_t offset,
                        struct slice bytes,
                        uint64_t *total_bytes) MUST_USE;
void write_sync_soon(struct archive_store *k, struct stored_segment *s);
void write_set_owed(struct archive_store *k, struct stored_segment *s, bool is_owed);
void write_begin_sync(struct archive_store *k, struct archive_job *job);
uint64_t write_sync_step(struct archive_store *k);
uint64_t write_retry_step(struct archive_store *k);
void write_fini(struct archive_store *k);

/* check.c */
bool check_file(struct archive_store *k, const struct listed_segment *listed);
/* Compares it with what a listing said, and sets its state. True: it is WHOLE. */
bool check_segment(struct archive_store *k,
                   struct stored_segment *s,
                   const struct listed_segment *listed);
struct blob *check_and_read(struct archive_store *k, const struct archive_read *read);
uint64_t check_step(struct archive_store *k);

/* fetch.c */
void fetch_receive(struct archive_store *k, uint64_t peer, struct slice body);
void fetch_later(struct archive_store *k,
                 struct stored_segment *s); /* in the next round */
void fetch_stop(struct archive_store *k,
                const struct stored_segment *s); /* if it is being fetched */
uint64_t fetch_step(struct archive_store *k);

/* merge.c */
/* The file as it is, with zeros for what it lacks or cannot be read. */
void merge_read(struct archive_store *k,
                const struct stored_segment *s,
                uint32_t offset,
                uint32_t size_bytes,
                uint8_t *out);
/* Writes the whole messages of a peer's copy that the file lacks. Changes the copy. */
enum status merge_copy(struct archive_store *k,
                       struct stored_segment *s,
                       struct bytes *copy) MUST_USE;

/* space.c */
void space_refresh(struct archive_store *k);
bool space_is_available(const struct archive_store *k, uint64_t size_bytes);
uint64_t space_for_archives(const struct archive_store *k);
/* Removes the oldest file but that of spared, which may be NULL. Gives its size. */
uint64_t space_evict(struct archive_store *k, const struct stored_segment *spared);
uint64_t space_step(struct archive_store *k);

#endif
