/* Which delivery is a repetition and which is new, in orders that a cluster seldom shows. */
#include "client/unacked.h"

#include "rpc/error.h"
#include "suites.h"

#include <stdio.h>

static struct unacked_set h;

static void
setup(void)
{
    unacked_set_init(&h);
}

static void
teardown(void)
{
    unacked_set_fini(&h);
}

static void
deliver(const char *id, int deliveries)
{
    char text[64];
    struct fields frame;
    (void)snprintf(text, sizeof text, "{\"id\":\"%s\",\"deliveries\":%d}", id,
                   deliveries);
    ck_assert(fields_parse(&frame, slice_from_text(text)));
    unacked_set_add(&h, &frame);
}

static void
hold(const char *id, enum unacked_state state, enum holdfast_verdict verdict)
{
    deliver(id, 1);
    struct unacked *x = unacked_set_first(&h, UNACKED_WAITING);
    x->verdict = verdict;
    unacked_set_move(&h, x, state);
}

START_TEST(what_is_replayed_stays_as_it_is)
{
    hold("a", (enum unacked_state)_i, HOLDFAST_RETRY);
    deliver("a", 1);
    for (int state = 0; state < UNACKED_STATES; state++)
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
    hold("a", UNACKED_SENT, OVERTAKING[_i].verdict);
    deliver("a", OVERTAKING[_i].deliveries);
    unacked_set_take_reply(&h, OVERTAKING[_i].code);
    ck_assert_uint_eq(h.count[UNACKED_WAITING], OVERTAKING[_i].is_new);
    ck_assert_uint_eq(h.count[UNACKED_SENT], 0);
}
END_TEST

START_TEST(a_retry_that_has_counted_is_not_repeated)
{
    hold("a", UNACKED_SENT, HOLDFAST_RETRY);
    unacked_set_requeue_sent(&h);
    deliver("a", 2);
    ck_assert_uint_eq(h.count[UNACKED_SETTLED], 0);
    ck_assert_uint_eq(h.count[UNACKED_WAITING], 1);
}
END_TEST

START_TEST(verdicts_are_repeated_ahead_of_newer_ones)
{
    hold("a", UNACKED_SENT, HOLDFAST_ACK);
    hold("b", UNACKED_SETTLED, HOLDFAST_ACK);
    unacked_set_requeue_sent(&h);
    ck_assert_uint_eq(h.count[UNACKED_SETTLED], 2);
    ck_assert_str_eq(unacked_set_first(&h, UNACKED_SETTLED)->id, "a");
}
END_TEST

START_TEST(what_is_withdrawn_goes_unless_a_handler_has_it)
{
    hold("a", UNACKED_HANDLING, HOLDFAST_ACK);
    deliver("b", 1);
    unacked_set_withdraw(&h, "a");
    unacked_set_withdraw(&h, "b");
    ck_assert_uint_eq(h.count[UNACKED_HANDLING], 1);
    ck_assert_uint_eq(h.count[UNACKED_WAITING], 0);
}
END_TEST

Suite *
held_suite(void)
{
    Suite *s = suite_create("held");
    TCase *c = tcase_create("held");
    tcase_add_checked_fixture(c, setup, teardown);
    tcase_add_loop_test(c, what_is_replayed_stays_as_it_is, 0, UNACKED_STATES);
    tcase_add_loop_test(c, the_answer_shows_whether_a_delivery_ahead_of_it_was_new, 0,
                        sizeof OVERTAKING / sizeof OVERTAKING[0]);
    tcase_add_test(c, a_retry_that_has_counted_is_not_repeated);
    tcase_add_test(c, verdicts_are_repeated_ahead_of_newer_ones);
    tcase_add_test(c, what_is_withdrawn_goes_unless_a_handler_has_it);
    suite_add_tcase(s, c);
    return s;
}
