/* Tests how the client distinguishes a repeated delivery from a new delivery. The tests
 * use event orders that are rare in a real cluster. */
#include "client/unacked.h"

#include "rpc/error.h"
#include "suites.h"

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
    unacked_set_add(&h, id, (uint64_t)deliveries, slice_of(NULL, 0), 0);
}

static void
add_in_state(const char *id, enum unacked_state state, enum unacked_verdict verdict)
{
    deliver(id, 1);
    struct unacked *x = unacked_set_first(&h, UNACKED_WAITING);
    x->verdict = verdict;
    unacked_set_move(&h, x, state);
}

START_TEST(repeated_delivery_does_not_change_the_state)
{
    add_in_state("a", (enum unacked_state)_i, VERDICT_RETRY);
    deliver("a", 1);
    for (int state = 0; state < UNACKED_STATES; state++)
        ck_assert_uint_eq(h.count[state], state == _i);
}
END_TEST

static const struct {
    enum unacked_verdict verdict;
    int deliveries;
    int code;
    bool is_new;
} OVERTAKING[] = {
    {VERDICT_ACK, 1, 0, false},
    {VERDICT_ACK, 2, 0, false},
    {VERDICT_ACK, 1, FAILURE_NO_MESSAGE, true},
    {VERDICT_RETRY, 1, 0, false},
    {VERDICT_RETRY, 2, 0, true},
    {VERDICT_REQUEUE, 1, 0, false},
    {VERDICT_REQUEUE, 2, 0, true},
    {VERDICT_UNSEEN, 1, 0, true},
};

START_TEST(ack_reply_determines_whether_an_earlier_delivery_was_new)
{
    add_in_state("a", UNACKED_SENT, OVERTAKING[_i].verdict);
    deliver("a", OVERTAKING[_i].deliveries);
    unacked_set_handle_reply(&h, OVERTAKING[_i].code);
    ck_assert_uint_eq(h.count[UNACKED_WAITING], OVERTAKING[_i].is_new);
    ck_assert_uint_eq(h.count[UNACKED_SENT], 0);
}
END_TEST

START_TEST(applied_retry_is_not_resent)
{
    add_in_state("a", UNACKED_SENT, VERDICT_RETRY);
    unacked_set_requeue_sent(&h);
    deliver("a", 2);
    ck_assert_uint_eq(h.count[UNACKED_SETTLED], 0);
    ck_assert_uint_eq(h.count[UNACKED_WAITING], 1);
}
END_TEST

START_TEST(unconfirmed_verdicts_are_resent_before_newer_verdicts)
{
    add_in_state("a", UNACKED_SENT, VERDICT_ACK);
    add_in_state("b", UNACKED_SETTLED, VERDICT_ACK);
    unacked_set_requeue_sent(&h);
    ck_assert_uint_eq(h.count[UNACKED_SETTLED], 2);
    ck_assert_str_eq(unacked_set_first(&h, UNACKED_SETTLED)->id, "a");
    ck_assert_str_eq(unacked_set_last(&h, UNACKED_SETTLED)->id, "b");
}
END_TEST

Suite *
unacked_suite(void)
{
    Suite *s = suite_create("unacked");
    TCase *c = tcase_create("unacked");
    tcase_add_checked_fixture(c, setup, teardown);
    tcase_add_loop_test(c, repeated_delivery_does_not_change_the_state, 0, UNACKED_STATES);
    tcase_add_loop_test(c, ack_reply_determines_whether_an_earlier_delivery_was_new, 0,
                        sizeof OVERTAKING / sizeof OVERTAKING[0]);
    tcase_add_test(c, applied_retry_is_not_resent);
    tcase_add_test(c, unconfirmed_verdicts_are_resent_before_newer_verdicts);
    suite_add_tcase(s, c);
    return s;
}
