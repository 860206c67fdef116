/* Allocates, indexes and finds the bins of the trash. */
#include "queue/trash/bins.h"

#include "base/mem.h"
#include "base/reserved_name.h"
#include "queue/backlog/backlog.h"
#include "queue/index.h"
#include "queue/message/origin.h"
#include "queue/shared_settings.h"
#include "queue/snapshot/digest.h"
#include "queue/tenant/tenant.h"
#include "queue/trash/bin_notes.h"
#include "queue/trash/definition.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

const char *
trash_cause_name(enum trash_cause cause)
{
    static const char *const names[TRASH_CAUSES] = {
        [TRASH_FINAL] = "final",           [TRASH_REJECTED] = "rejected",
        [TRASH_EXHAUSTED] = "exhausted",   [TRASH_EXPIRED] = "expired",
        [TRASH_OVERFLOWED] = "overflowed", [TRASH_UNROUTABLE] = "unroutable",
        [TRASH_PURGED] = "purged",         [TRASH_DELETED] = "deleted",
        [TRASH_ENDED] = "ended",
    };
    return names[cause];
}

/* --- Indexes --- */

static struct queue *
bin_at(const struct tree_node *in_numbers)
{
    return in_numbers == NULL ? NULL : CONTAINER_OF(in_numbers, struct queue, in_numbers);
}

static int
compare_with_number(const void *number, const struct tree_node *node)
{
    return compare_u64(*(const uint64_t *)number, bin_at(node)->number);
}

static int
compare_with_key(const void *wanted, const struct tree_node *node)
{
    const struct bin_key *key = wanted;
    const struct bin *bin = CONTAINER_OF(node, struct queue, in_names)->bin;
    int order = compare_u64(key->source, bin->source);
    if (order == 0)
        order = compare_u64(2 * key->cause + key->is_dead, 2u * bin->cause + bin->is_dead);
    return order != 0 || key->source != 0
               ? order
               : slice_compare(key->source_name, slice_from_text(bin->source_name));
}

static struct bin_key
key_of(const struct queue *q)
{
    return (struct bin_key){.source = q->bin->source,
                            .source_name = slice_from_text(q->bin->source_name),
                            .cause = q->bin->cause,
                            .is_dead = q->bin->is_dead};
}

/* Sorts the newest bin of each key first. */
static int
compare_keys(const struct tree_node *a, const struct tree_node *b)
{
    const struct queue *q = CONTAINER_OF(a, struct queue, in_names);
    const struct bin_key key = key_of(q);
    int order = compare_with_key(&key, b);
    return order != 0 ? order
                      : compare_u64(CONTAINER_OF(b, struct queue, in_names)->number, q->number);
}

struct source_place {
    struct slice name;
    uint64_t number;
};

static int
compare_with_source(const void *wanted, const struct tree_node *node)
{
    const struct source_place *place = wanted;
    const struct bin *bin = CONTAINER_OF(node, struct bin, in_sources);
    int order = slice_compare(place->name, slice_from_text(bin->source_name));
    return order != 0 ? order : compare_u64(place->number, bin->queue->number);
}

static int
compare_sources(const struct tree_node *a, const struct tree_node *b)
{
    const struct bin *x = CONTAINER_OF(a, struct bin, in_sources);
    const struct bin *y = CONTAINER_OF(b, struct bin, in_sources);
    int order = strcmp(x->source_name, y->source_name);
    return order != 0 ? order : compare_u64(x->queue->number, y->queue->number);
}

void
trash_init(struct state *s)
{
    tree_init(&s->trash.bins, queue_compare_numbers);
    tree_init(&s->trash.by_key, compare_keys);
    tree_init(&s->trash.by_source, compare_sources);
    s->trash.next_number = BIN_FIRST_NUMBER;
}

void
trash_index_bin(struct state *s, struct queue *bin)
{
    uint64_t sign = bin->is_deleted ? UINT64_MAX : 1;
    (bin->is_deleted ? tree_remove : tree_insert)(&s->trash.bins, &bin->in_numbers);
    (bin->is_deleted ? tree_remove : tree_insert)(&s->trash.by_key, &bin->in_names);
    (bin->is_deleted ? tree_remove : tree_insert)(&s->trash.by_source, &bin->bin->in_sources);
    s->trash.ended_count += sign * (bin->bin->cause == TRASH_ENDED);
    s->trash.segments += sign * bin->segments.count;
    s->trash.file_bytes += sign * bin->counts.segment_bytes;
    s->trash.definition_bytes += sign * bin_definition_bytes(bin);
}

struct queue *
bin_new(struct state *s, uint64_t number, const struct bin *fields, struct slice source_name)
{
    char plain[sizeof BIN_PREFIX + 20];
    char stored[STORED_NAME_BYTES + 1];
    (void)snprintf(plain, sizeof plain, BIN_PREFIX "%" PRIu64, number - BIN_FIRST_NUMBER + 1);
    struct queue *q = queue_new(number, virtual_host_join(virtual_host_split(source_name).host,
                                                          slice_from_text(plain), false, stored));
    q->bin = mem_calloc(1, sizeof *q->bin + source_name.size + 1);
    *q->bin = *fields;
    q->bin->queue = q;
    memcpy(q->bin->source_name, source_name.data, source_name.size);
    q->tenant = tenant_get(s->trash.tenant);
    q->stops_ttl = true;

    uint64_t settings[SETTING_COUNT];
    settings_defaults(TIER_STANDARD, settings);
    settings[SETTING_KEY_MODE] = KEY_MODE_NONE;
    settings[SETTING_RETENTION_SECS] = settings[SETTING_DLQ_RETENTION_SECS] = 0;
    settings[SETTING_DELETE_UNUSED_SECS] = 0;
    q->tier = TIER_STANDARD;
    q->settings = shared_settings_get(s, settings);
    return q;
}

void
bin_free(struct bin *bin)
{
    if (bin == NULL)
        return;
    blob_put(bin->definition);
    bin_notes_free(bin->notes);
    mem_free(bin);
}

/* --- Lookups --- */

struct queue *
trash_bin_from(const struct state *s, uint64_t number)
{
    return bin_at(tree_lower(&s->trash.bins, &number, false, compare_with_number));
}

struct queue *
trash_source_bin_from(const struct state *s, struct slice name, uint64_t number)
{
    const struct tree_node *node = tree_lower(
        &s->trash.by_source, &(struct source_place){name, number}, false, compare_with_source);
    const struct bin *bin = node == NULL ? NULL : CONTAINER_OF(node, struct bin, in_sources);
    return bin != NULL && slice_equal_text(name, bin->source_name) ? bin->queue : NULL;
}

struct queue *
trash_bin_after(const struct queue *bin)
{
    return bin_at(tree_next(&bin->in_numbers));
}

struct queue *
trash_queue_or_bin_from(const struct state *s, uint64_t number)
{
    struct queue *q = state_queue_resume(s, number);
    return q != NULL ? q : trash_bin_from(s, number);
}

struct queue *
trash_bin_by_name(const struct state *s, struct slice name)
{
    uint64_t serial = 0;
    if (!name_is_bin(name))
        return NULL;
    const struct slice digits = slice_after(virtual_host_split(name).name, strlen(BIN_PREFIX));
    for (size_t i = 0; i < digits.size; i++)
        serial = 10 * serial + (digits.data[i] & 15u);
    /* The comparison rejects every text that is not the number in its usual form. */
    struct queue *q = state_queue(s, BIN_FIRST_NUMBER + serial - 1);
    return q != NULL && slice_equal_text(name, q->name) ? q : NULL;
}

/* A restore takes the bins that exist at its start. A bin therefore closes when a restore has begun
 * to empty it, so that a message that fails again is not restored twice. */
struct queue *
bins_find_open(const struct state *s, const struct bin_key *key, uint64_t now_ms)
{
    const struct tree_node *node = tree_lower(&s->trash.by_key, key, false, compare_with_key);
    if (node == NULL || compare_with_key(key, node) != 0)
        return NULL;
    struct queue *bin = CONTAINER_OF(node, struct queue, in_names);
    uint64_t period_ms = key->cause < TRASH_PURGED ? BIN_RULE_PERIOD_MS : BIN_BULK_PERIOD_MS;
    bool is_open = now_ms < bin->created_ms + period_ms && bin->ledger.removed[REMOVED_MOVED] == 0;
    return is_open && !bin_notes(bin)->is_closed && bin->bin->orderer == key->orderer ? bin : NULL;
}

struct queue *
bins_find_deletion(const struct state *s, uint64_t source)
{
    for (enum trash_cause cause = TRASH_DELETED; cause <= TRASH_ENDED; cause++) {
        const struct bin_key key = {.source = source, .cause = cause};
        const struct tree_node *node = tree_lower(&s->trash.by_key, &key, false, compare_with_key);
        if (node != NULL && compare_with_key(&key, node) == 0)
            return CONTAINER_OF(node, struct queue, in_names);
    }
    return NULL;
}

struct queue *
origin_source_queue(const struct state *s, uint64_t number)
{
    if (number == 0)
        return NULL;
    struct queue *q = state_queue(s, number);
    const struct queue *bin = q == NULL ? bins_find_deletion(s, number) : NULL;
    return bin != NULL ? bin_restored_queue(bin) : q;
}

bool
bin_is_full(const struct queue *bin, uint64_t cost_bytes)
{
    return bin->bin->cause < TRASH_PURGED &&
           bin->counts.memory_bytes - bin->bin->adopted_bytes + cost_bytes > BIN_RULE_MAX_BYTES;
}

uint64_t
bin_source_hash(const struct queue *bin)
{
    return digest_mix_bytes(DIGEST_SEED, slice_from_text(bin->bin->source_name));
}

bool
bin_is_of_dlq(const struct queue *bin, uint64_t owner_hash)
{
    const char *name = bin->bin->source_name;
    const char *suffix = strrchr(name, '.');
    return suffix != NULL && strcmp(suffix, SUBSCRIPTION_DLQ_SUFFIX) == 0 &&
           digest_mix_bytes(DIGEST_SEED, slice_of(name, (size_t)(suffix - name))) == owner_hash;
}

/* --- Check --- */

static const char *
find_bin_fault(const struct state *s, const struct queue *bin)
{
    uint64_t adopted_bytes = 0;
    SEGMENT_FOREACH (g, bin)
        adopted_bytes += g->origin != 0 ? g->left.memory_bytes : 0;
    if (adopted_bytes != bin->bin->adopted_bytes)
        return "a bin has counted its adopted segments wrongly";
    if (bin->number < BIN_FIRST_NUMBER || bin->number >= s->trash.next_number ||
        trash_bin_by_name(s, slice_from_text(bin->name)) != bin)
        return "a bin cannot be found by its number or name";
    if (bin->counts.dead != (bin->bin->is_dead ? bin->counts.messages : 0) ||
        bin->counts.durable != bin->counts.messages || bin->counts.in_flight > 0)
        return "a bin has a message in the wrong state";
    return bin->jobs != NULL || bin->keys != NULL || bin->outcomes != NULL ||
                   bin->session_order.count > 0 || bin->stats_segments.count > 0
               ? "a bin has an index, an outcome, a session or statistics"
               : NULL;
}

const char *
trash_find_fault(const struct state *s)
{
    uint64_t segments = 0;
    uint64_t file_bytes = 0;
    uint64_t definition_bytes = 0;
    uint64_t ended_count = 0;
    BIN_FOREACH (bin, s) {
        const char *fault = find_bin_fault(s, bin);
        if (fault != NULL)
            return fault;
        segments += bin->segments.count;
        file_bytes += bin->counts.segment_bytes;
        definition_bytes += bin_definition_bytes(bin);
        ended_count += bin->bin->cause == TRASH_ENDED;
    }
    return segments == s->trash.segments && file_bytes == s->trash.file_bytes &&
                   definition_bytes == s->trash.definition_bytes &&
                   ended_count == s->trash.ended_count &&
                   s->trash.by_source.count == s->trash.bins.count &&
                   s->trash.bins.count <= trash_bins_max(s) &&
                   s->trash.by_key.count == s->trash.bins.count && tree_check(&s->trash.by_key)
               ? NULL
               : "the counters of the trash do not match its bins";
}
