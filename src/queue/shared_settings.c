/* Finds equal arrays of settings in a map, and frees each with its last reference. */
#include "queue/shared_settings.h"

#include "base/mem.h"

#include <string.h>

#define VALUES_BYTES (SETTING_COUNT * sizeof(uint64_t))

struct shared_settings {
    uint64_t values[SETTING_COUNT]; /* The first field, so that a reference points to the struct. */
    struct map_node in_state;
    uint32_t refs;
};

static bool
has_values(const void *key, const struct map_node *node)
{
    return memcmp(key, CONTAINER_OF(node, struct shared_settings, in_state)->values,
                  VALUES_BYTES) == 0;
}

const uint64_t *
shared_settings_get(struct state *s, const uint64_t values[SETTING_COUNT])
{
    uint64_t hash = map_hash(values, VALUES_BYTES);
    struct map_node *node = map_find(&s->shared_settings, hash, values, has_values);
    struct shared_settings *shared = node != NULL
                                         ? CONTAINER_OF(node, struct shared_settings, in_state)
                                         : mem_calloc(1, sizeof *shared);
    if (shared->refs++ == 0) {
        memcpy(shared->values, values, VALUES_BYTES);
        map_insert(&s->shared_settings, &shared->in_state, hash);
    }
    return shared->values;
}

void
shared_settings_put(struct state *s, const uint64_t *values)
{
    struct shared_settings *shared = (struct shared_settings *)(uintptr_t)values;
    if (shared == NULL || --shared->refs > 0)
        return;
    map_remove(&s->shared_settings, &shared->in_state);
    mem_free(shared);
}
