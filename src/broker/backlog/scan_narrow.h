/* Variants of the scans in broker/backlog/scan.h that save reads. The same rules apply. */
#ifndef HF_BROKER_SCAN_NARROW_H
#define HF_BROKER_SCAN_NARROW_H

#include "broker/backlog/scan_window.h"

/* Works like scan_range(), but may omit the paged-out messages that are ready. */
enum status scan_delayed(struct broker *b,
                         const struct scan_range *range,
                         scan_visit_cb *visit_cb,
                         void *ctx,
                         struct scan_progress *ret_progress) MUST_USE;

/* Finds q's paged-out waiting message with this id, as SCAN_FOR_TASK. Stores its segment and its
 * number in that segment, with which backlog_has_message() tells later whether it is still there.
 * likely_key only affects the order of the reads.
 * Returns ST_NOTFOUND if there is no such message, or an error of scan_range(). */
enum status scan_locate(struct broker *b,
                        const struct queue *q,
                        const struct uuid *id,
                        struct slice likely_key,
                        uint64_t *ret_segment,
                        uint32_t *ret_number) MUST_USE;

struct scan_narrowing {
    uint64_t min_ready_ms; /* Messages with an earlier ready time may be omitted. */
    /* If set, the search may end at the first selected message. It reads the key segments of
     * likely_key first, and those of other keys last. */
    bool needs_only_one;
    struct slice likely_key;
};

/* Works like scan_window_request(), but with these exceptions to invariant W1. */
enum status scan_window_request_narrow(struct broker *b,
                                       const struct scan_selection *s,
                                       struct scan_narrowing narrowing,
                                       struct window_view *ret_view) MUST_USE;

#endif
