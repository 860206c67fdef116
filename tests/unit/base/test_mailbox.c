/* Tests the ordering and wakeups of mailboxes. The multithreaded test is most useful
 * under ThreadSanitizer. */
#include "base/container/mailbox.h"

#include "base/container/list.h"
#include "suites.h"

#include <pthread.h>
#include <sched.h>

#define SENDERS 4
#define MAILS   100000
#define BURST   7

struct test_mail {
    struct mail mail;
    uint32_t sender;
    uint32_t number;
};

static void
put_mails(struct mailbox *box, struct test_mail *mails, size_t count, bool expect_wakeup)
{
    struct mail_list list = {NULL, NULL};
    for (size_t i = 0; i < count; i++)
        mail_list_add(&list, &mails[i].mail);
    ck_assert_int_eq(mailbox_put(box, &list), expect_wakeup);
    ck_assert_ptr_null(list.first);
    ck_assert_ptr_null(list.last);
}

START_TEST(mail_comes_out_oldest_first)
{
    struct mailbox box;
    struct test_mail mails[10] = {{{NULL}, 0, 0}};
    mailbox_init(&box);
    for (uint32_t i = 0; i < 10; i++)
        mails[i].number = i;
    put_mails(&box, mails, 3, true);
    put_mails(&box, mails + 3, 1, false);
    put_mails(&box, mails + 4, 6, false);
    uint32_t expected = 0;
    for (struct mail *m = mailbox_take(&box); m != NULL; m = m->next)
        ck_assert_uint_eq(CONTAINER_OF(m, struct test_mail, mail)->number, expected++);
    ck_assert_uint_eq(expected, 10);
    ck_assert_ptr_null(mailbox_take(&box));
    /* The mailbox is empty again, so this put needs a wakeup. */
    put_mails(&box, mails, 2, true);
}
END_TEST

START_TEST(mail_list_preserves_insertion_order)
{
    struct mail_list list = {NULL, NULL};
    struct test_mail mails[3] = {{{NULL}, 0, 0}};
    for (int i = 0; i < 3; i++)
        mail_list_add(&list, &mails[i].mail);
    ck_assert_ptr_eq(list.first, &mails[0].mail);
    ck_assert_ptr_eq(list.first->next, &mails[1].mail);
    ck_assert_ptr_eq(list.last, &mails[2].mail);
    ck_assert_ptr_null(list.last->next);
}
END_TEST

START_TEST(empty_list_needs_no_wakeup)
{
    struct mailbox box;
    struct mail_list list = {NULL, NULL};
    mailbox_init(&box);
    ck_assert(!mailbox_put(&box, &list));
    ck_assert_ptr_null(mailbox_take(&box));
}
END_TEST

/* The state that the sender threads share with the receiver. wakeups counts the calls
 * of mailbox_put() that requested a wakeup. */
struct shared {
    struct mailbox box;
    _Atomic uint32_t wakeups;
    _Atomic uint32_t next_sender;
};

static void *
send_all(void *arg)
{
    struct shared *shared = arg;
    uint32_t sender = atomic_fetch_add(&shared->next_sender, 1);
    struct test_mail *mails = malloc(MAILS * sizeof(*mails));
    for (uint32_t sent = 0; sent < MAILS;) {
        struct mail_list list = {NULL, NULL};
        for (uint32_t i = 0; i < 1 + sent % BURST && sent < MAILS; i++) {
            mails[sent] = (struct test_mail){{NULL}, sender, sent};
            mail_list_add(&list, &mails[sent].mail);
            sent++;
        }
        if (mailbox_put(&shared->box, &list))
            atomic_fetch_add(&shared->wakeups, 1);
    }
    return mails;
}

START_TEST(each_senders_order_is_kept_between_threads)
{
    struct shared shared = {.wakeups = 0, .next_sender = 0};
    pthread_t threads[SENDERS];
    uint32_t next[SENDERS] = {0};
    uint32_t takes = 0;
    mailbox_init(&shared.box);
    for (int i = 0; i < SENDERS; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, send_all, &shared), 0);
    for (uint32_t got = 0; got < SENDERS * MAILS;) {
        struct mail *m = mailbox_take(&shared.box);
        if (m == NULL)
            sched_yield();
        else
            takes++;
        for (; m != NULL; m = m->next, got++) {
            struct test_mail *l = CONTAINER_OF(m, struct test_mail, mail);
            ck_assert_uint_eq(l->number, next[l->sender]);
            next[l->sender]++;
        }
    }
    for (int i = 0; i < SENDERS; i++) {
        void *mails;
        ck_assert_int_eq(pthread_join(threads[i], &mails), 0);
        free(mails);
        ck_assert_uint_eq(next[i], MAILS);
    }
    /* There is exactly one wakeup for each transition from empty to non-empty. */
    ck_assert_uint_eq(atomic_load(&shared.wakeups), takes);
}
END_TEST

Suite *
suite_mailbox(void)
{
    const TTest *const tests[] = {
        mail_comes_out_oldest_first,
        mail_list_preserves_insertion_order,
        empty_list_needs_no_wakeup,
        each_senders_order_is_kept_between_threads,
    };
    return suite_of("mailbox", tests, COUNT_OF(tests));
}
