/* Implements the mailbox as a stack that many threads push to and one thread empties.
 *
 * The receiver always removes all items, so no hazard pointers or counters are needed.
 * The ABA problem is harmless. If the top item is removed and its address is reused
 * between a sender's load and swap, the sender links its list to that address, which is
 * the top again.
 *
 * Invariant: the items are ordered from newest to oldest, starting at the top. */
#include "base/container/mailbox.h"

#include <assert.h>

void
mail_list_add(struct mail_list *list, struct mail *mail)
{
    mail->next = NULL;
    if (list->last == NULL)
        list->first = mail;
    else
        list->last->next = mail;
    list->last = mail;
}

/* Reverses a list and returns its new first item. */
static struct mail *
reverse(struct mail *first)
{
    struct mail *done = NULL;
    while (first != NULL) {
        struct mail *next = first->next;
        first->next = done;
        done = first;
        first = next;
    }
    return done;
}

void
mailbox_init(struct mailbox *box)
{
    atomic_init(&box->top, NULL);
}

bool
mailbox_put(struct mailbox *box, struct mail_list *list)
{
    if (list->first == NULL)
        return false;
    struct mail *oldest = list->first;
    struct mail *newest = reverse(list->first);
    assert(newest == list->last);
    *list = (struct mail_list){NULL, NULL};
    struct mail *top = atomic_load_explicit(&box->top, memory_order_relaxed);
    do {
        oldest->next = top;
    } while (!atomic_compare_exchange_weak_explicit(&box->top, &top, newest, memory_order_release,
                                                    memory_order_relaxed));
    return top == NULL;
}

struct mail *
mailbox_take(struct mailbox *box)
{
    /* Load first, because an exchange would always take the cache line from the
     * senders. */
    if (atomic_load_explicit(&box->top, memory_order_relaxed) == NULL)
        return NULL;
    return reverse(atomic_exchange_explicit(&box->top, NULL, memory_order_acquire));
}
