/* A lock-free queue with many senders and one receiver.
 *
 * The mailbox is a compare-and-swap stack that the receiver empties with one exchange
 * and then reverses. This preserves the order of each sender's items. A sender collects
 * the items of one event loop iteration in a list and posts them together.
 *
 * The mailbox does not wake the receiver. If mailbox_put() returns true, the sender
 * must do so, for example with an eventfd or uv_async. */
#ifndef HF_BASE_MAILBOX_H
#define HF_BASE_MAILBOX_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

struct mail {
    struct mail *next;
};

/* A sender's private list of items, oldest first. A zeroed struct is an empty list. */
struct mail_list {
    struct mail *first;
    struct mail *last;
};

struct mailbox {
    _Atomic(struct mail *) top;
};

/* Appends an item to the sender's list. */
void mail_list_add(struct mail_list *list, struct mail *mail);

/* Initializes an empty mailbox. */
void mailbox_init(struct mailbox *box);
/* Moves all items from list to the mailbox. Returns true if the mailbox was empty, in
 * which case the caller must wake the receiver. Returns false if list is empty. Any
 * thread. */
bool mailbox_put(struct mailbox *box, struct mail_list *list);
/* Removes all items and returns them oldest first, linked by next. Returns NULL if
 * there are none. Receiver's thread only. */
struct mail *mailbox_take(struct mailbox *box);

#endif
