/* What a subscriber remembers over a break. */
#include "ctl/queue/ledger.h"

#include "suites.h"

static struct ledger l;

static struct uuid
id_of(uint8_t n)
{
    struct uuid id = {.b = {n}};
    return id;
}

START_TEST(replies_come_in_the_order_of_the_requests)
{
    struct uuid one = id_of(1);
    ck_assert(!ledger_answer(&l));
    ck_assert(ledger_ask(&l, &one) && ledger_ask(&l, NULL) && ledger_ask(&l, &one));
    ck_assert(ledger_answer(&l));
    ck_assert(!ledger_answer(&l));
    ck_assert(ledger_answer(&l));
    ck_assert_uint_eq(l.count, 0);
}
END_TEST

START_TEST(what_had_no_reply_at_a_break_is_old)
{
    struct uuid sure = id_of(1), unsure = id_of(2), kept = id_of(3);
    ck_assert(ledger_ask(&l, &sure) && ledger_ask(&l, NULL) && ledger_ask(&l, &unsure));
    ledger_keep(&l, &kept);
    ck_assert(ledger_answer(&l));
    ck_assert(!ledger_is_old(&l, &unsure));
    ledger_break(&l);
    ck_assert_uint_eq(l.count, 0);
    ck_assert(!ledger_is_old(&l, &sure));
    ck_assert(ledger_is_old(&l, &unsure) && ledger_is_old(&l, &kept));
}
END_TEST

START_TEST(a_server_that_never_answers_is_noticed)
{
    struct uuid one = id_of(1);
    for (size_t i = 0; i < LEDGER_ASKED_MAX; i++)
        ck_assert(ledger_ask(&l, &one));
    ck_assert(!ledger_ask(&l, &one));
    ledger_break(&l);
    ck_assert_uint_eq(l.old_count, 1);
}
END_TEST

Suite *
ledger_suite(void)
{
    Suite *s = suite_create("ledger");
    TCase *c = tcase_create("ledger");
    tcase_add_test(c, replies_come_in_the_order_of_the_requests);
    tcase_add_test(c, what_had_no_reply_at_a_break_is_old);
    tcase_add_test(c, a_server_that_never_answers_is_noticed);
    suite_add_tcase(s, c);
    return s;
}
