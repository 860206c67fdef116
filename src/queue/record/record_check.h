/* Defines which field values a log record may have.
 *
 * entry_add() asserts these rules and entry_next() enforces them, so a leader cannot encode
 * a record that a follower would reject. The snapshot loader uses the same functions for
 * the objects that it shares with the log. Whether a record fits the current state is not
 * checked here. All functions are pure unless their comment says otherwise. */
#ifndef HF_QUEUE_RECORD_CHECK_H
#define HF_QUEUE_RECORD_CHECK_H

#include "queue/record/record.h"

/* Returns true if the type is known and every field of that type is within its range. */
bool record_is_valid(const struct record *record);

/* Returns true if the fields of a PUBLISH record are within their ranges. */
bool record_publish_is_valid(const struct record_publish *publish);

/* Returns true if the fields of a producer are within their ranges. */
bool record_producer_is_valid(const struct record_producer *producer);

/* Returns true if the fields of an access key are within their ranges. */
bool record_access_is_valid(const struct record_access *access);

/* Returns true if the id of an access key or tenant has a valid size and no NUL byte. */
bool record_is_access_id(struct slice id);

/* Returns true if the fields of an event are within their ranges. */
bool record_event_is_valid(const struct record_event *event);

/* Returns true if the fields of a task are within their ranges. */
bool record_task_is_valid(const struct queue_task *task);

/* Returns true if the fields of a subscription are within their ranges. */
bool record_subscription_is_valid(enum record_type type, const struct subscription_fields *fields);
/* Returns true if a message with these fields may have this envelope, which may be empty. */
bool record_envelope_is_valid(struct slice envelope, const struct message_fields *fields);

/* Returns ST_OK if the record is valid and its encoding passes the followers' decoder. Returns
 * ST_VERSION if it needs a format version above format_version, and otherwise ST_CORRUPT.
 *
 * This is too slow for publishes and acks. The leader calls it for an admin record before it
 * changes the state, so that it can reject the command instead of failing an assertion. */
enum status record_check(const struct record *record, uint32_t format_version) MUST_USE;
/* Makes entry_add() decode every record that it writes, in the whole process. Test programs
 * call this before they start threads. Sanitizer builds always decode every record. */
void record_decode_always(void);

/* Returns true if a bin's source can have this stored name. */
bool record_is_bin_source(struct slice name);

#endif
