/* Builds the body and the attributes of a schedule's message.
 *
 * The message has the attributes of the definition, and those that describe the occurrence. Each
 * SCHEDULE_ID_PLACEHOLDER in the definition's body and attributes is replaced by the occurrence's
 * id, so that a framework sees a new task each time. Any thread. */
#ifndef HF_BROKER_SCHEDULE_MESSAGE_H
#define HF_BROKER_SCHEDULE_MESSAGE_H

#include "queue/jobs/schedule_fields.h"

#define SCHEDULE_ID_PLACEHOLDER "{{occurrence_id}}"

/* The occurrence for which a message is published. */
struct occasion {
    struct uuid id;
    uint64_t scheduled_ms;
    uint64_t missed_until_ms; /* 0 unless the message stands for several occurrences. */
    bool is_manual;
};

struct schedule_message {
    struct bytes body;
    struct bytes attributes; /* ATTRIBUTES_JSON */
};

/* Builds the message of a valid schedule. The caller must call schedule_message_fini(). */
void schedule_message_init(struct schedule_message *m,
                           const struct schedule_fields *f,
                           struct occasion at);

/* Frees the buffers of a message. */
void schedule_message_fini(struct schedule_message *m);

/* Returns the size of each message for max-message-bytes. The attributes that describe the
 * occurrence do not count. */
size_t schedule_message_counted_bytes(const struct schedule_definition *d);

/* Returns the name of an attribute of d that is reserved for describing the occurrence, or NULL. */
const char *schedule_message_reserved_attribute(const struct schedule_definition *d);

#endif
