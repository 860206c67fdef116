/* Chooses the id by which a publisher knows its message, from the parts in which the message is
 * stored. holdfastctl(8) states the order of the ids under "msg history".
 *
 * Every node does this for each finished message, so the time has a small bound that does not depend
 * on the size of the message. An id that would take longer to find is stored at the publish, such as
 * that of a Celery task in the body of an SQS message. Any thread. */
#ifndef HF_ENCODING_PUBLISHER_ID_H
#define HF_ENCODING_PUBLISHER_ID_H

#include "base/bytes.h"
#include "encoding/kinds.h"

#define PUBLISHER_ID_BYTES        255  /* The maximum size of the text of an id. */
#define PUBLISHER_ID_SOURCE_BYTES 4096 /* A longer value does not count as an id. */

/* The headers in which Celery sends the name and the id of a task. */
#define CELERY_TASK_NAME "task"
#define CELERY_ID_NAME   "id"

/* The parts of a stored message. Each may be empty or corrupt. */
struct publisher_id_source {
    struct slice body;
    struct slice attributes;
    struct slice key;
    enum body_type body_type;
    enum attributes_kind attributes_kind;
};

/* Returns the text of an id, which is UTF-8 without ASCII control characters. Any other id is written
 * in hexadecimal. The end of a long text is replaced by a checksum. The result is borrowed from `id`
 * or `buffer`, and a second call would not change it. Returns an empty slice if the id is too long. */
struct slice publisher_id_text(struct slice id, uint8_t buffer[PUBLISHER_ID_BYTES]);

/* Returns the text of the first id of a message without a job id, or an empty slice if it has none.
 * The result is borrowed from the message or `buffer`. */
struct slice publisher_id_choose(const struct publisher_id_source *source,
                                 uint8_t buffer[PUBLISHER_ID_BYTES]);

#endif
