/* Writes one page of a list, for all commands that have PAGE_OPTIONS.
 *
 * A page walks over the names that the caller may see, and calls rows_cb for each entry. It then
 * walks over the subscriptions of the caller's topics, for the entries that only a topic makes
 * visible. It ends at a limit on rows, bytes or work, and returns its position as "next". The node
 * keeps no state between pages.
 *
 * A position never contains a name that is hidden from the caller, and remains valid if its entry
 * is deleted. Core thread only. */
#ifndef HF_ADMIN_PAGE_H
#define HF_ADMIN_PAGE_H

#include "admin/socket.h"
#include "base/json/json.h"
#include "broker/lifecycle/name_walk.h"

#define PAGE_ROWS_MAX 1000
/* The JSON and the escaped text together must fit in one line. */
#define PAGE_BYTES    (LIMIT_CONTROL_LINE_BYTES / 2)

/* The text form is NAME[,PART[,OTHER]]. */
struct page_position {
    /* The other end of a subscription, or empty. It is the topic once the walk over the caller's
     * topics has begun, and the queue during page_visit_subscriptions(). */
    struct slice other;
    struct slice name;
    uint64_t part;
};

struct page {
    /* The handler sets these fields. */
    struct command *command;
    enum name_index index;
    bool is_of_topics; /* Lists only topics. The prefix applies to their plain names. */
    /* Also lists the queues that are bound to the caller's topics. rows_cb must then check what the
     * caller may see of a queue. */
    bool follows_topics;
    /* Permissions that make a name visible in addition to ACCESS_TO_SEE. */
    uint8_t more_permissions;
    const char *only_queue;         /* Restricts the list to one name, or is NULL. */
    const struct queue *only_topic; /* Restricts subscriptions to one topic, or is NULL. */
    /* Writes the rows of one entry to w, and calls page_add() before each of them. */
    void (*rows_cb)(struct page *p, const struct name_entry *e);

    struct json_writer w;
    uint64_t rows;
    bool has_more;
    /* Earlier pages have listed the current entry's rows up to this part. */
    uint64_t listed_part;

    /* Private. */
    struct slice prefix;
    struct slice host; /* It applies only if the command has --vhost. */
    struct page_position after, current, last;
    uint64_t end_steps;
};

/* Returns true if the caller must write the row now. `part` identifies the row within its entry,
 * is above 0 and increases from row to row. An entry with one row passes its own part. */
bool page_add(struct page *p, uint64_t part) MUST_USE;

/* Omits a row, in place of page_add(). Sets has_more if the page has used up its work. */
void page_skip(struct page *p, uint64_t part);

typedef void page_subscription_cb(struct page *p, const struct subscription *sub, void *ctx);

/* Calls cb for each subscription of t that belongs on the page, which must have is_of_topics. t is
 * the topic of the current entry. The parts of page_add() then apply to one subscription. */
void page_visit_subscriptions(struct page *p,
                              const struct topic *t,
                              page_subscription_cb *cb,
                              void *ctx);

/* Opens the reply's JSON object, and writes the page as the member `array`, followed by "next". If
 * --after is malformed, sends an error reply, frees the command and returns false. */
bool page_write(struct page *p, const char *array) MUST_USE;

/* Returns true if the written page is the whole list and has no rows. */
bool page_is_empty_list(const struct page *p);

/* Replies with the page, like command_reply_query(). Takes ownership of the command. */
void page_reply(struct page *p, const char *array);

/* Like page_reply(), but lists only the queue that --queue names, if that option is given. */
void page_reply_for_queues(struct page *p, const char *array);

#endif
