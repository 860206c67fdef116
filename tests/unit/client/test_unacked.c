/* Which delivery is a repetition and which is new, in orders that a cluster seldom shows. */
#include "client/unacked.h"

#include "rpc/error.h"
#include "suites.h"

#include <stdio.h>

static struct holding h;

static void
setup(void)
{
    holding_init(&h);
}

static void
teardown(void)
{
    holding_fini(&h);
}

static void
deliver(const char *id, int deliveries)
{
    char text[64];
    struct fields frame;
    (void)snprintf(text, sizeof text, "{\"id\":\"%s\",\"deliveries\":%d}", id,
                   deliveries);
    ck_assert(fields_parse(&frame, slice_from_text(text)));
    holding_add(&h, &frame);
}

static void
hold(const char *id, enum held_state state, enum holdfast_verdict verdict)
{
    deliver(id, 1);
    struct held *x = holding_first(&h, HELD_WAITING);
    x->verdict = verdict;
    holding_move(&h, x, state);
}

START_TEST(what_is_replayed_stays_as_it_is)
{
    hold("a", (enum held_state)_i, HOLDFAST_RETRY);
    deliver("a", 1);
    for (int state = 0; state < HELD_STATES; state++)
        ck_assert_uint_eq(h.count[state], state == _i);
}
END_TEST

static const struct {
    enum holdfast_verdict verdict;
    int deliveries;
    int code;
    bool is_new;
} OVERTAKING[] = {
    {HOLDFAST_ACK, 1, 0, false},
    {HOLDFAST_ACK, 2, 0, false},
    {HOLDFAST_ACK, 1, FAILURE_NO_MESSAGE, true},
    {HOLDFAST_RETRY, 1, 0, false},
    {HOLDFAST_RETRY, 2, 0, true},
};

START_TEST(the_answer_shows_whether_a_delivery_ahead_of_it_was_new)
{
    hold("a", HELD_SENT, OVERTAKING[_i].verdict);
    deliver("a", OVERTAKING[_i].deliveries);
    holding_take_answer(&h, OVERTAKING[_i].code);
    ck_assert_uint_eq(h.count[HELD_WAITING], OVERTAKING[_i].is_new);
    ck_assert_uint_eq(h.count[HELD_SENT], 0);
}
END_TEST

START_TEST(a_retry_that_has_counted_is_not_repeated)
{
    hold("a", HELD_SENT, HOLDFAST_RETRY);
    holding_take_back(&h);
    deliver("a", 2);
    ck_assert_uint_eq(h.count[HELD_JUDGED], 0);
    ck_assert_uint_eq(h.count[HELD_WAITING], 1);
}
END_TEST

START_TEST(verdicts_are_repeated_ahead_of_newer_ones)
{
    hold("a", HELD_SENT, HOLDFAST_ACK);
    hold("b", HELD_JUDGED, HOLDFAST_ACK);
    holding_take_back(&h);
    ck_assert_uint_eq(h.count[HELD_JUDGED], 2);
    ck_assert_str_eq(holding_first(&h, HELD_JUDGED)->id, "a");
}
END_TEST

START_TEST(what_is_withdrawn_goes_unless_a_handler_has_it)
{
    hold("a", HELD_HANDLING, HOLDFAST_ACK);
    deliver("b", 1);
    holding_withdraw(&h, "a");
    holding_withdraw(&h, "b");
    ck_assert_uint_eq(h.count[HELD_HANDLING], 1);
    ck_assert_uint_eq(h.count[HELD_WAITING], 0);
}
END_TEST

Suite *
held_suite(void)
{
    Suite *s = suite_create("held");
    TCase *c = tcase_create("held");
    tcase_add_checked_fixture(c, setup, teardown);
    tcase_add_loop_test(c, what_is_replayed_stays_as_it_is, 0, HELD_STATES);
    tcase_add_loop_test(c, the_answer_shows_whether_a_delivery_ahead_of_it_was_new, 0,
                        sizeof OVERTAKING / sizeof OVERTAKING[0]);
    tcase_add_test(c, a_retry_that_has_counted_is_not_repeated);
    tcase_add_test(c, verdicts_are_repeated_ahead_of_newer_ones);
    tcase_add_test(c, what_is_withdrawn_goes_unless_a_handler_has_it);
    suite_add_tcase(s, c);
    return s;
}
