/* Finds messages by id or lists them in id order or delivery order, whether they are resident or
 * paged out (queue/backlog/backlog.h).
 *
 * A scan calls a function for each message. If it needs data from the disk, it starts
 * to read that data and returns ST_AGAIN without having called the function. The caller
 * then repeats the same call until it gets another result, at least once a second. The
 * caller holds no resource in the meantime and may give up at any time.
 *
 * A paged-out message is presented as a temporary copy. To change such a message, the
 * caller asks the scan to page it in, and then uses the code for resident messages. The
 * message stays resident until the next broker_tick().
 *
 * Leader only, and core thread only. */
#ifndef HF_BROKER_SCAN_H
#define HF_BROKER_SCAN_H

#include "broker/core/memory.h"
#include "queue/state.h"
#include "rpc/error.h"

#define SCAN_IDS_MAX   16
/* A scan for a client fails after it has read this many bytes without a result. */
#define SCAN_MAX_BYTES (UINT64_C(1) << 30)

struct broker;

/* Each class of scans has its own memory and its own read rate, so no class can starve
 * another. */
enum scan_class {
    SCAN_FOR_REQUEST,
    /* A search for the messages of receipt handles. It skips segments whose messages have never
     * been leased, unless they belong to the requester and predate the current leader epoch. It
     * also finds a message whose id a page-in has changed (scan_ids_match()). */
    SCAN_FOR_HANDLES,
    SCAN_FOR_TASK, /* Background work, to which SCAN_MAX_BYTES does not apply. */
    SCAN_CLASSES
};

enum scan_action {
    SCAN_CONTINUE,
    /* Continues, and makes the message resident before the scan returns. A scan that
     * may get this result must not run while a batch is pinned. */
    SCAN_PAGE_IN,
    /* Ends the scan before this message, which does not count as visited. */
    SCAN_STOP,
    /* Ends the scan. The caller keeps the message and must call scan_release(). */
    SCAN_KEEP,
};

/* Visits one message, and must not change the state. */
typedef enum scan_action scan_visit_cb(void *ctx, struct message *m);

/* Returns true if the scan is to continue past a paged-out message without decoding it. The message
 * is literal (description_is_literal()), and `stored` is its encoding with verified checksums. */
typedef bool scan_skip_cb(void *ctx, const struct uuid *id, struct slice stored);

struct scan_range {
    enum scan_class class;
    const struct queue *queue;
    /* If set, the scan visits the dead letters stored in `queue` instead of its waiting
     * and in-flight messages. */
    bool is_dead;
    /* If not NULL, `queue` is the dead-letter queue of this queue. The scan visits the dead
     * letters of `source` in both queues, and skips those of other queues. */
    const struct queue *source;
    bool is_backward;
    bool is_resident_only;
    uint64_t min_ready_ms; /* The scan may omit the paged-out messages that are ready earlier. */
    /* If set, the scan visits only waiting messages, in the order of scan_position(). `after`,
     * `last` and scan_progress.seen are then positions instead of ids. Such a scan must not set
     * is_dead, `source` or is_backward. */
    bool is_by_position;
    /* The scan starts just beyond this id, or at the first message if it is NULL. */
    const struct uuid *after;
    const struct uuid *last; /* The last id to visit, or NULL for no limit. */
    /* Must be set if the callback can return SCAN_PAGE_IN. The scan then ends before a paged-out
     * message for which `need` gets no memory, or after about LIMIT_BULK_MESSAGES. If it stops
     * between two copies with the same id, the next scan visits both. */
    bool may_page_in;
    enum memory_need need;
    scan_skip_cb *skip_cb; /* May be NULL. It gets the context of the visits. */
};

struct scan_progress {
    /* True if the scan has visited all messages of its range. Otherwise the callback
     * ended it, or the remaining messages need another read. */
    bool is_end;
    /* The scan has visited all messages up to this id. Unless is_end is set, another
     * scan can continue after it. */
    struct uuid seen;
    uint32_t skipped; /* The messages that were skipped because of scan_range.source. */
};

/* Returns the position of a waiting message with these fields. Positions are stored and compared
 * like ids, and sort in the order of queue/message/waiting.c. */
struct uuid scan_position(uint8_t priority, uint64_t ready_ms, uint64_t order);

/* Returns the range of q's waiting and in-flight messages, or of its dead letters if
 * is_dead is true. The latter includes a subscription's NAME.dlq. For a bin, returns the range of all
 * its messages. */
struct scan_range scan_range_of(const struct state *s, const struct queue *q, bool is_dead);

/* Returns the range of all dead letters of q, including those in a shared dead-letter queue. */
struct scan_range scan_range_of_all_dead(const struct state *s, const struct queue *q);

/* Visits the first messages of the range in order, and stores how far it got. One
 * call visits at most LIMIT_BULK_MESSAGES paged-out messages with about 4 MiB. Without
 * may_page_in, the callback must limit the number of resident messages. The errors are:
 * - ST_AGAIN if the call must be repeated later.
 * - ST_TIMEOUT if the scan has exceeded SCAN_MAX_BYTES.
 * - ST_IO if a segment that it needs is missing or corrupt.
 * - ST_NOMEM if there is no memory to page in the first message. */
enum status scan_range(struct broker *b,
                       const struct scan_range *range,
                       scan_visit_cb *visit_cb,
                       void *ctx,
                       struct scan_progress *ret_progress) MUST_USE;

/* Starts to read what scan_range() will need for this range, unless other scans are waiting for the
 * disk. A caller that scans many queues uses it to work on one while the next ones are read. */
void scan_read_ahead(struct broker *b, const struct scan_range *range);

struct scan_ids {
    enum scan_class class;
    const struct queue *queue; /* The queue to search, or NULL for all queues. */
    /* For SCAN_FOR_HANDLES, the queue that received the request. */
    const struct queue *requester;
    enum memory_need need; /* The need for the messages that are paged in. */
    uint32_t count;
    struct uuid ids[SCAN_IDS_MAX];
};

/* Visits the paged-out messages and dead letters that have one of the ids. SCAN_FOR_HANDLES also
 * visits those whose id a page-in has changed. Does not visit resident messages. Has the errors of
 * scan_range(). After ST_NOMEM the callback may have been called, but no message was paged in. */
enum status
scan_ids(struct broker *b, const struct scan_ids *ids, scan_visit_cb *visit_cb, void *ctx) MUST_USE;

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

/* The flags of scan_find(). At least one of the first two is required. */
#define FIND_LIVE      1u /* Finds waiting and in-flight messages. */
#define FIND_DEAD      2u /* Finds dead letters, also in a subscription's NAME.dlq. */
#define FIND_PAGE_IN   4u /* Makes the message resident, so that it can be changed. */
#define FIND_TO_DELETE 8u /* With FIND_PAGE_IN: the caller deletes the message at once. */
/* With FIND_DEAD: also searches a shared dead-letter queue. */
#define FIND_SHARED    16u

/* Stores q's message with this id in *ret_message. Unless FIND_PAGE_IN is set, it may
 * be a copy, and the caller must pass it to scan_release(). Returns ST_NOTFOUND if there
 * is no such message, or an error of scan_range(). */
enum status scan_find(struct broker *b,
                      const struct queue *q,
                      const struct uuid *id,
                      unsigned flags,
                      struct message **ret_message) MUST_USE;

/* Pages in q's waiting message with this id, whose segment and number in that segment are known.
 * Reads no other segment. Has the errors of scan_range(). */
enum status scan_page_in_at(struct broker *b,
                            const struct queue *q,
                            const struct uuid *id,
                            uint64_t segment,
                            uint32_t number) MUST_USE;

/* Returns true if m is a resident message, and false if it is a temporary copy of a
 * paged-out message. */
bool scan_is_resident(const struct message *m);

/* Releases a message from scan_find() or SCAN_KEEP. Frees m if it is a temporary copy
 * of a paged-out message, and does nothing if m is resident or NULL. Call it before any
 * operation changes the replicated state. */
void scan_release(struct broker *b, struct message *m);

/* Returns the error code (rpc/error.h) for a status from a function in this header, or 0
 * for ST_OK. ST_AGAIN yields the code for a caller that cannot wait any longer. */
enum failure scan_failure(enum status status);

/* Changes *id to the next possible id, or to the previous one if is_backward is true.
 * Returns false if there is no such id. */
bool scan_step_id(struct uuid *id, bool is_backward);

/* Returns the lowest id that a copy of this message can have, or the highest if is_upper is
 * true. A page-in changes the id of a topic message within these bounds if the queue has
 * another copy with the same id (backlog_page_in()). */
struct uuid scan_copy_bound(const struct uuid *id, bool is_upper);
/* Returns true if the ids are equal, or if a page-in can change one into the other. */
bool scan_ids_match(const struct uuid *a, const struct uuid *b);

/* Returns an upper bound on the ids of q's dead letters if is_dead is true, and
 * otherwise of its waiting and in-flight messages. Includes paged-out messages, but not
 * a subscription's NAME.dlq. Returns the zero id if there are no such messages.
 * O(segments). */
struct uuid scan_max_id(const struct queue *q, bool is_dead);
/* Works like scan_max_id() for all queues of a range. The bound stays valid after a page-in. */
struct uuid scan_last_id(const struct scan_range *range);

#endif
