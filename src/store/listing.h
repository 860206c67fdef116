/* Copies the manifests (the lists of segments) out of the replicated state, for code that
 * works on the segment files. Call these functions on the thread that owns the state. */
#ifndef HF_STORE_LISTING_H
#define HF_STORE_LISTING_H

#include "queue/topic/topic.h"
#include "store/job.h"

/* Builds a listing (a copy of the archive manifests of all topics) in ret_listing,
 * which the caller releases with store_listing_fini(). `previous` contains the topics
 * of the last listing. Segments that have not grown since that listing are omitted.
 * Returns false if nothing has changed since then. Visits every queue. */
bool archive_listing_make(const struct state *s,
                          const struct listed_topic *previous,
                          size_t previous_count,
                          struct store_listing *ret_listing);

/* Works like archive_listing_make(), but makes a partial listing of s->changed_topics. */
bool archive_listing_make_partial(struct state *s,
                                  const struct listed_topic *previous,
                                  size_t previous_count,
                                  struct store_listing *ret_listing);

/* Lists only the segments of the topic with this number, or nothing if there is no such topic. */
void archive_listing_make_topic(const struct state *s,
                                uint64_t number,
                                struct store_listing *ret_listing);

/* Adds the topics whose needed_from differs from `previous` to s->changed_topics. Visits the topics
 * that have segments. */
void archive_changes_add_needed(struct state *s,
                                const struct listed_topic *previous,
                                size_t previous_count);

/* Empties s->changed_topics. Call it when a listing for the store has been made. */
void archive_changes_clear(struct state *s);

/* Applies an archive listing to a sorted array of topics, which it may reallocate. */
void listed_topics_update(struct listed_topic **topics,
                          size_t *count,
                          const struct store_listing *listing);

/* Returns the name, size and checksum of a segment of the topic q, in the form that the
 * archive store uses. */
struct listed_segment archive_listed(const struct queue *q, const struct archive_segment *segment);

/* Returns the total size of the archives. A deleted topic counts until it is freed. */
uint64_t archive_manifest_bytes(const struct state *s);

/* Builds a listing of all backlog segments in ret_listing, which the caller releases with
 * store_listing_fini(). */
void backlog_listing_make(const struct state *s, struct store_listing *ret_listing);

struct backlog_segment;

/* Returns the manifest entry of a backlog segment in the form that the store uses. */
struct listed_segment backlog_listed(const struct backlog_segment *g);

/* Sorts an array of segments by name. */
void listed_segments_sort(struct listed_segment *segments, size_t count);

/* Returns the segment with this name in a sorted array, or NULL. */
const struct listed_segment *
listed_segments_find(const struct listed_segment *segments, size_t count, struct segment_name name);

#endif
