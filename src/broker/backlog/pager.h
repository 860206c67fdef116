/* Decides which messages are paged out to backlog segments and when they are paged in
 * again. queue/backlog/backlog.h defines the records and the dispatch rule, which keep the
 * delivery order correct whatever the pager decides. docs/internals/backlog.md explains
 * the policy.
 *
 *   pager.c           thresholds, the read-ahead window, and the operator's view
 *   page_out.c        chooses the queue and writes PAGE_OUT records
 *   page_selection.c  chooses the messages of that queue
 *   page_in.c         pages messages in for consumers
 *   compaction.c      empties sparse and small segments
 *   page_records.c    writes PAGE_IN and SEGMENT_DROP records, also for scans
 *
 * Unless a comment says otherwise, sizes are bytes of message memory as
 * message_cost_bytes() counts them. Leader only. */
#ifndef HF_BROKER_PAGER_H
#define HF_BROKER_PAGER_H

#include "base/minmax.h"
#include "broker/backlog/pager_status.h"
#include "queue/work_steps.h"

/* No segment is created while the node has this many. */
#define PAGER_SEGMENTS_MAX     131072
#define PAGER_WINDOW_MAX_BYTES (4u << 20)
/* The size of one step of page-out or page-in while broker_is_contended(). */
#define PAGER_CONTENDED_BYTES  (256u << 10)
/* A key segment of delayed messages is read when its first remaining message is due within this time. */
#define PAGER_LEAD_MS          1000
/* The number of size classes into which page-out sorts the queues. */
#define PAGER_RANKS            48

struct backlog_segment;
struct broker;
struct broker_options;
struct compaction;
struct leader_queue;
struct page_in;
struct page_in_builder;

/* The thresholds of the policy. They shrink with the budget, so that tests can page with
 * a few messages. The comments give the values for the default budget. */
struct pager_limits {
    uint64_t budget_bytes;  /* 64 MiB, or 0 if page-out is off. */
    uint32_t segment_bytes; /* 16 MiB: the file size at which a segment is full. */
    /* 16 KiB: the smallest page-out and the smallest read-ahead window. */
    uint32_t min_bytes;
    uint32_t min_messages; /* 16: the smallest read-ahead window in messages. */
    /* 64 KiB: once the resident messages with one message key reach this size, they can
     * be paged out to key segments, which hold only that key's messages. */
    uint32_t key_bytes;
    /* 1 MiB: the smallest page-out below the budget, and what look-ahead may always pass. */
    uint32_t append_bytes;
    /* 256 MiB: if a queue has this many resident bytes, it stops paging in more
     * messages to find one that an idle consumer can receive. */
    uint64_t look_ahead_bytes;
    uint32_t compact_after_ms; /* 10 minutes. */
};

/* A message that was selected for page-out, with the sort key that it had then. */
struct selected_message {
    struct uuid id;
    uint64_t ready_ms;
    uint64_t order;
};

/* The messages that are being paged out, which can take several iterations. They belong
 * to one stream, which is a sequence of segments with a common delivery order. */
struct selection {
    struct leader_queue *lq; /* NULL if there is no selection. */
    struct backlog_stream stream;
    struct bytes messages; /* An array of struct selected_message in stream order. */
    size_t next;           /* The index of the first message that is not written. */
    uint64_t segment;      /* The segment of the previous record, or 0. */
};

/* Limits uncommitted paging. later_bytes counts the bytes that were paged after the batch
 * awaited_batch. When the count reaches a limit, paging pauses until that batch commits. */
struct commit_window {
    uint64_t awaited_batch;
    uint64_t later_bytes;
};

/* The pager's state for the node. */
struct pager {
    struct pager_limits limits;
    /* The active queues. Page-out measures the pageable size of a few queues in each
     * iteration and rotates this list. One full rotation is called a pass. */
    struct list queues;
    /* The number of queues that the current pass has not measured. */
    uint32_t scan_left;
    uint32_t queue_count; /* The length of `queues`. */
    /* The idle queues that have resident messages. This list is rotated much more slowly. */
    struct list idle;
    uint64_t idle_scan_ms;      /* When it was last rotated. */
    uint64_t pageable_bytes;    /* The sum of pager_queue.pageable_bytes. */
    uint64_t scan_end_ms;       /* When the last pass ended. */
    uint64_t scan_stored_bytes; /* broker_stored_bytes() when it began. */
    uint64_t scan_batch;        /* The batch that was open then. */
    /* The resident bytes that could not be paged out at the end of the last pass. */
    uint64_t fixed_bytes;
    /* The queues that have messages to page out, by the logarithm of their size. */
    struct list ranks[PAGER_RANKS];
    /* The queues that are paged out early, even while the node is below its memory
     * budget. Each has more than that budget on disk (a deep backlog), and may have
     * enough resident messages for another page-out. The queues with needs_room or
     * needs_split are here too. */
    struct list deep;
    struct selection selection;
    uint64_t stored_bytes; /* broker_stored_bytes() after the previous iteration. */
    bool has_work;         /* True if page-out must continue in the next iteration. */
    bool is_store_busy;    /* See broker_set_store_busy(). */
    struct commit_window in_window;
    struct commit_window out_window;
    uint64_t wait_ms; /* See broker_page_in_wait_ms(). */
};

/* The pager's state for one queue. */
struct pager_queue {
    struct list_node in_queues;
    struct list_node in_rank;
    struct list_node in_deep;
    uint64_t pageable_bytes; /* The result of the last measurement. */
    /* The estimated size of the durable resident messages that were not in flight when page-out
     * last found none to select. Until floor_until_ms, it assumes that these bytes must stay. */
    uint64_t floor_bytes;
    uint64_t floor_until_ms;
    /* Like floor_bytes, but of all resident messages, for the early page-out in pager.deep. */
    uint64_t deep_floor_bytes;
    uint64_t dead_segment; /* The segment that last received dead letters, or 0. */

    uint64_t delivered;       /* totals.delivered at the last pager_note_consumers(). */
    uint64_t active_until_ms; /* Until when the queue counts as having consumers. */

    /* When the queue's totals.delivered reaches this value, a page-in step checks
     * whether the read-ahead window needs to be refilled. */
    uint64_t check_at_delivered;
    /* Receive requests that wait for a page-in, in order of arrival. */
    struct list polls;
    struct page_in *page_in;       /* NULL unless the queue has consumers. */
    struct compaction *compaction; /* NULL until the queue's first compaction step. */
    uint64_t look_ahead_until_ms;  /* Until when the look-ahead limit is reported. */
    /* True from page_out_make_room() until nothing more needs to be or can be paged out. */
    bool needs_room;
    bool needs_split; /* True from page_out_split_keys() until no large key is left. */
    bool has_had_unreadable;
    bool is_trimming; /* True if a segment has leader.is_trimmed, which counts as a consumer. */
};

/* A read-ahead window. Page-in starts below low_bytes and stops at high_bytes. */
struct window {
    uint64_t low_bytes;
    uint64_t high_bytes;
};

/* Levels of a queue's memory, in quarters of its limit for look-ahead. */
enum look_ahead_level {
    LOOK_AHEAD_TURNS = 1, /* Below this level, the pager searches for keys that have had no turn. */
    LOOK_AHEAD_AMPLE = 2, /* Below this level, blocked message keys have a read-ahead window. */
    LOOK_AHEAD_CROWDED = 3, /* Above this level, they are paged out if a consumer is starved. */
    LOOK_AHEAD_LIMIT = 4,
};

/* --- Shared state (pager.c) --- */

/* Initializes the pager. b->memory must be initialized. */
void pager_init(struct broker *b, const struct broker_options *options);

/* Initializes lq->pager, and resets the leader's fields in the queue's segments. */
void pager_queue_init(struct broker *b, struct leader_queue *lq);

/* Cancels all paging work of the queue. No receive request may still be waiting in
 * lq->pager.polls. */
void pager_queue_fini(struct broker *b, struct leader_queue *lq);

/* Returns the size of the smallest page-out, which is also the size of the next messages that a
 * queue keeps resident. While memory is short, this is at most the memory of the
 * queue's manifest. That bounds the sum over all queues, and still does not give each message a
 * segment. */
uint64_t pager_min_bytes(const struct broker *b, const struct queue *q);

/* Returns the average size of the queue's messages, which is above 0. */
uint64_t pager_average_bytes(const struct queue *q);

/* Returns the read-ahead window whose low_bytes is `bytes`, limited to the allowed
 * range. */
struct window pager_window_of(const struct broker *b, const struct queue *q, uint64_t bytes);

/* Notes whether the queue has a consumer now, or has delivered a message since the last call. */
void pager_note_consumers(const struct broker *b, struct leader_queue *lq);

/* Returns true if pager_note_consumers() has recently seen a consumer of the queue. */
bool pager_has_consumers(const struct broker *b, const struct leader_queue *lq);

/* Returns true if a receive request waits for a page-in, or if a consumer waits while
 * no resident message can be delivered to it. */
bool pager_is_starved(const struct broker *b, const struct leader_queue *lq);

/* Returns true if the queue's resident messages and added_bytes together are below this level. */
bool pager_is_below(const struct broker *b,
                    const struct queue *q,
                    enum look_ahead_level level,
                    uint64_t added_bytes);

/* Returns the latest ready time of the messages that are paged out as ready ones. In an `ordered`
 * queue, delay-secs does not change the order, so it needs no delay segments unless messages
 * expire, which they do in the order of their ready times. */
uint64_t pager_ready_until_ms(const struct broker *b, const struct queue *q);

/* Returns true if the queue has memory left to page in more messages in search of
 * message keys that are not blocked, or of messages for a selective consumer. */
bool pager_may_look_ahead(const struct broker *b, const struct queue *q);

/* Returns true if paging must wait for a commit. About twice max_bytes are then uncommitted. */
bool commit_window_is_full(const struct broker *b, struct commit_window *w, uint64_t max_bytes);

/* Returns true if page-in must wait, because the current turn (broker/core/work.h) has
 * ended or too much of the earlier page-in is uncommitted. */
bool pager_is_throttled(struct broker *b);

/* Works like pager_page_in(), and marks the messages with is_read_ahead. */
void pager_read_ahead(struct broker *b, struct leader_queue *lq, struct page_in_builder *builder);

/* --- Page-out (page_out.c, page_selection.c) --- */

/* Pages out a bounded amount if that is necessary. Call it once in each iteration. */
void page_out_tick(struct broker *b);

/* Returns false if page-out is off, or if the disks or the number of segments prevent it. */
bool page_out_is_possible(const struct broker *b);

/* Updates the queue's place among those that page-out chooses from. */
void page_out_measure(struct broker *b, struct leader_queue *lq);

/* Starts to page out the queue's blocked and delayed messages if they crowd out the look-ahead,
 * even if the node is below its budget. Call it while a consumer is starved. */
void page_out_make_room(struct broker *b, struct leader_queue *lq);

/* Starts to page out the queue's large message keys to key segments, even if the node is below its
 * budget. */
void page_out_split_keys(struct broker *b, struct leader_queue *lq);

/* The cost of selection_make(), which its caller charges. */
#define SELECTION_STEPS (128 * WORK_DECISION_STEPS)

enum selection_scope {
    SELECT_ANY,
    SELECT_DEEP,    /* A large append to a stream that has more than the budget on disk. */
    SELECT_BLOCKED, /* Delayed messages, or all messages that wait in a blocked message key. */
    SELECT_KEY,     /* The messages of a large key, except for its read-ahead window. */
};

/* Selects about wanted_bytes of the queue's messages for page-out, and stores them in
 * *ret_selection. An append to an existing segment can be up to twice as large.
 * Returns false if there is nothing to select. */
bool selection_make(struct broker *b,
                    struct leader_queue *lq,
                    uint64_t wanted_bytes,
                    enum selection_scope scope,
                    struct selection *ret_selection);

/* Frees a selection and sets its lq to NULL. */
void selection_fini(struct selection *selection);

/* --- Page-in (page_in.c) --- */

/* Schedules a page-in step if the queue's consumers need one. Call it after deliveries
 * from a queue that has segments, and when a consumer starts to wait. */
void page_in_on_demand(struct broker *b, struct leader_queue *lq);

/* Returns true if a page-in may soon make more of the queue's messages deliverable, so
 * that a consumer must not be told that the queue is empty. */
bool page_in_is_expected(const struct broker *b, const struct leader_queue *lq);

/* Returns true if all paged-out messages are delayed or blocked by their keys, as far as the pager
 * knows. */
bool page_in_is_exhausted(const struct broker *b, const struct leader_queue *lq);

/* Returns the minimum read-ahead window of a message key. That is the size of a full reply if a
 * receive request waits for a page-in and the next deliverable message has this key, and else 0. */
uint64_t
page_in_key_min_bytes(const struct broker *b, const struct leader_queue *lq, struct slice key);

/* Runs one page-in step when TIMER_PAGE_IN fires. */
void page_in_step(struct broker *b, struct leader_queue *lq);

/* Cancels the queue's reads for consumers and frees their state. */
void page_in_stop(struct broker *b, struct leader_queue *lq);

/* --- Compaction (compaction.c) --- */

/* Starts the queue's compaction timer unless it is running. */
void compaction_schedule(struct broker *b, struct leader_queue *lq);

/* Searches the queue's segments soon if this one needs compaction. Call it after removing a message
 * from the segment, which may no longer exist. */
void compaction_hurry(struct broker *b, struct leader_queue *lq, uint64_t segment);

/* Runs one compaction step when TIMER_COMPACT fires. */
void compaction_step(struct broker *b, struct leader_queue *lq);

/* Cancels the queue's compaction and frees its state. */
void compaction_stop(struct broker *b, struct leader_queue *lq);

/* Tells the pager that the queue has become idle or active (broker/lifecycle/queue_lifecycle.h). */
void pager_queue_set_idle(struct broker *b, struct leader_queue *lq, bool is_idle);
/* Empties the pager's lists without visiting the queues in them. */
void pager_forget_queues(struct broker *b);

/* Returns the earliest time at which a pass may have to expire the first message of g. */
uint64_t pager_front_end_ms(const struct queue *q, const struct backlog_segment *g);

/* Lets the pager read the segments again that it has found unreadable. */
void pager_after_repair(struct broker *b);

/* Returns true if the pager has no unfinished work for the queue, and awaits no repair of its
 * segments. */
bool pager_queue_is_idle(const struct broker *b, const struct leader_queue *lq);

#endif
