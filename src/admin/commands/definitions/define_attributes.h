/* Reads the member "attributes" of a queue or topic, which has the attributes of CreateQueue or
 * CreateTopic. The protocols convert it, so the object gets the same settings and the same stored
 * attributes as from those actions. The functions fail as described in item.h. */
#ifndef HF_ADMIN_COMMANDS_DEFINE_ATTRIBUTES_H
#define HF_ADMIN_COMMANDS_DEFINE_ATTRIBUTES_H

#include "admin/commands/definitions/item.h"

/* The meaning of the member. It is all zeros if the definition has none. */
struct converted_attributes {
    struct record_settings_set settings;
    char dead_letter_queue[LIMIT_QUEUE_NAME_BYTES + 1];
    struct bytes changes; /* The changes of the metadata. The caller frees them. */
};

/* Converts the attributes of the item, whose object has this stored name, into the zeroed
 * *ret_converted. `old` is that object, or NULL if it is new. */
bool item_read_attributes(struct item *item,
                          const char *stored,
                          const struct queue *old,
                          struct converted_attributes *ret_converted) MUST_USE;

/* Overwrites those of the SETTING_COUNT values that the attributes determine. */
void attributes_apply_settings(const struct converted_attributes *converted, uint64_t *values);

/* Does the same for the definition of another object. Invalid attributes have no effect. */
void
attributes_apply_planned(const char *stored, const struct json_node *planned, uint64_t *values);

/* Reports the stored attributes that differ from those of `old`, which may be NULL, and checks the
 * permission to change them. If any differ, appends converted->changes to `changes`. */
bool item_plan_attributes(struct item *item,
                          const struct queue *old,
                          const struct converted_attributes *converted,
                          struct bytes *changes) MUST_USE;

#endif
