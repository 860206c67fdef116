/* Tests how `cluster drill` counts losses, duplicates and pauses. */
#include "ctl/commands/drill/drill_tally.h"
#include "suites.h"

static const struct uuid FIRST_ID = {{1}};
static const struct uuid OTHER_ID = {{2}};

START_TEST(only_a_confirmed_probe_can_be_missing)
{
    struct tally t = {0};
    for (size_t i = 0; i < 4; i++)
        ck_assert_uint_eq(tally_send(&t, 0, 0), i);
    tally_receive(&t, 0, &FIRST_ID, false, 1); /* A delivery can overtake the reply. */
    tally_receive(&t, 4, &OTHER_ID, false, 1);
    tally_answer(&t, 1, true, 2);
    tally_answer(&t, 2, false, 2);
    ck_assert_uint_eq(t.answered, 0);
    tally_answer(&t, 0, true, 2);
    ck_assert_uint_eq(t.answered, 3);
    struct tally_sum s = tally_sum(&t, 0, TALLY_ALL, TALLY_ALL, 3);
    ck_assert(s.sent == 4 && s.missing == 1 && s.rejected == 1 && s.duplicated == 0);
    tally_fini(&t);
}
END_TEST

START_TEST(a_redelivery_needs_the_same_id_and_a_lost_connection)
{
    struct tally t = {0};
    tally_receive(&t, tally_send(&t, 0, 0), &FIRST_ID, false, 1);
    tally_receive(&t, 0, (_i & 1) != 0 ? &FIRST_ID : &OTHER_ID, (_i & 2) != 0, 2);
    struct tally_sum s = tally_sum(&t, 0, TALLY_ALL, TALLY_ALL, 3);
    ck_assert_uint_eq(s.redelivered, _i == 3);
    ck_assert_uint_eq(s.duplicated, _i != 3);
    tally_fini(&t);
}
END_TEST

START_TEST(a_pause_ends_with_both_the_reply_and_the_delivery)
{
    struct tally t = {0};
    ck_assert_uint_eq(tally_answer(&t, tally_send(&t, 0, 100), true, 110), 10);
    tally_receive(&t, 0, &FIRST_ID, false, 400);
    tally_receive(&t, tally_send(&t, 1, 500), &OTHER_ID, false, 501);
    ck_assert_uint_eq(tally_sum(&t, 0, TALLY_ALL, 0, 2500).confirm_ms, 10);
    ck_assert_uint_eq(tally_sum(&t, 0, 1, TALLY_ALL, 2500).pause_ms, 300);
    ck_assert_uint_eq(tally_sum(&t, 0, 2, TALLY_ALL, 2500).pause_ms, 2000);
    ck_assert_uint_eq(tally_sum(&t, 1, 2, TALLY_ALL, 550).pause_ms, 50);
    tally_fini(&t);
}
END_TEST

Suite *
tally_suite(void)
{
    Suite *s = suite_create("tally");
    TCase *c = tcase_create("tally");
    tcase_add_test(c, only_a_confirmed_probe_can_be_missing);
    tcase_add_loop_test(c, a_redelivery_needs_the_same_id_and_a_lost_connection, 0, 4);
    tcase_add_test(c, a_pause_ends_with_both_the_reply_and_the_delivery);
    suite_add_tcase(s, c);
    return s;
}
