/* An intrusive hash map that grows and shrinks incrementally.
 *
 * The caller computes the hashes (map_hash()) and compares the keys. While the map
 * grows, each insert moves a few buckets, so no insert stalls even with a million
 * nodes. Not thread-safe. */
#ifndef HF_BASE_MAP_H
#define HF_BASE_MAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct map_node {
    struct map_node *next;
    uint64_t hash;
};

struct map {
    struct map_node **buckets; /* NULL until the first insert. */
    struct map_node **old;     /* The previous buckets during a resize, or NULL. */
    size_t count;
    uint32_t mask;
    uint32_t old_mask;
    uint32_t moved; /* The number of old buckets that have been moved. */
    uint32_t any;   /* All buckets below this index are empty. */
};

/* Returns true if node has the given key. */
typedef bool map_match_cb(const void *key, const struct map_node *node);

/* Sets the process-wide hash key, which protects against hash flooding. Call it before
 * starting threads. Tests and the simulator use a fixed key. */
void map_seed(uint64_t k0, uint64_t k1);

/* Returns the SipHash-1-3 of size bytes. */
uint64_t map_hash(const void *data, size_t size);

/* Returns the SipHash-1-3 of an integer. */
uint64_t map_hash_u64(uint64_t value);

/* Returns a cheaper seeded hash of an integer. Use it only for numbers that the server assigns,
 * because it does not resist a client that chooses its keys. */
uint64_t map_hash_serial(uint64_t value);

/* Initializes an empty map. */
void map_init(struct map *m);
void map_fini(struct map *m); /* Frees the buckets. The caller owns the nodes. */

/* Inserts a node without checking for duplicates. Aborts if memory runs out. */
void map_insert(struct map *m, struct map_node *node, uint64_t hash);
/* Grows the map to fit count nodes. This rehashes all nodes at once, so use it only
 * while loading. */
void map_reserve(struct map *m, size_t count);

/* Removes a node, which must be in the map. */
void map_remove(struct map *m, struct map_node *node);
/* Works like map_remove(), but never shrinks the map. */
void map_unlink(struct map *m, struct map_node *node);

/* Starts to load the bucket of a hash into the cache, for an insert or removal that follows soon. */
void map_prefetch(const struct map *m, uint64_t hash);

/* Returns a node with this hash for which cb returns true, or NULL. */
struct map_node *map_find(const struct map *m, uint64_t hash, const void *key, map_match_cb *cb);
/* Returns an arbitrary node, or NULL if the map is empty. Emptying a map with map_any()
 * and map_remove() costs O(nodes + buckets) in total. */
struct map_node *map_any(struct map *m);

#endif
