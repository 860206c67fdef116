/* Searches the messages of a queue by state and text, and formats them as JSON without
 * consuming them. holdfast-diagnostics(7) documents the output. */
#ifndef HF_DIAGNOSTICS_BROWSE_H
#define HF_DIAGNOSTICS_BROWSE_H

#include "base/json/json.h"
#include "broker/operator/operate.h"
#include "diagnostics/sample.h"

#define SEARCH_COUNT_MAX   100
/* The maximum number of messages scanned for one page. */
#define SEARCH_SCANNED_MAX 5000
#define SEARCH_BYTES_MAX   (2u << 20) /* A page ends after this many bytes were searched. */

enum browse_state {
    BROWSE_WAITING,
    BROWSE_DELAYED,
    BROWSE_RETRYING,
    BROWSE_IN_FLIGHT,
    BROWSE_DEAD,
    BROWSE_STATES
};

struct search {
    const struct queue *queue;
    enum browse_state state;
    bool may_read_shared; /* True if the caller may read the queue's shared dead-letter queue. */
    /* The conditions that a message must meet, or NULL. Only the fields reasons,
     * before_ms, key, text and match are used. */
    const struct bulk *filter;
    /* If not NULL, the page is also appended to this buffer as text for a terminal. */
    struct bytes *text;
    /* The id to continue after, or NULL to start at the oldest. */
    const struct uuid *after;
    uint32_t count; /* The page size, 1 to SEARCH_COUNT_MAX. */
};

/* Returns the state with the given name, or BROWSE_STATES if the name is unknown. */
enum browse_state browse_find_state(const char *name);

/* Writes one page of search results as members of the open JSON object. If more
 * messages remain, the member "next" gives the id to continue after. Call it only on
 * the leader. After an error of scan_range(), the caller must discard the output. */
enum status browse_put_page(struct json_writer *w,
                            const struct state *s,
                            struct broker *b,
                            const struct search *search) MUST_USE;
/* Writes the members that a page has for m, which is a message or a dead letter of q. Returns the
 * static name of its state. */
const char *browse_put_preview(struct json_writer *w,
                               const struct broker *b,
                               const struct queue *q,
                               const struct message *m);
/* Returns true if `text` is the job id of m or the id that its publisher gave it. The whole body
 * stands in for those if there is none. */
bool browse_is_named(const struct broker *b, const struct message *m, struct slice text);
/* Writes the fields, body, attributes and history of a message as members of the open
 * JSON object. m must be a message or a dead letter of q. Leader only. */
void browse_put_message(struct json_writer *w,
                        const struct broker *b,
                        const struct queue *q,
                        const struct message *m,
                        uint64_t now_ms);

#endif
