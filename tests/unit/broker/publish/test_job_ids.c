/* Tests job ids and absolute delivery times, with a budget so small that most jobs are paged
 * out. */
#include "tests/unit/broker/suites.h"
#include "tests/unit/broker/support/paging_helpers.h"
#include "tests/unit/broker/support/segment_helpers.h"

#include "broker/backlog/delay.h"
#include "broker/backlog/scan.h"
#include "broker/core/internal.h"
#include "broker/delivery/requeue.h"
#include "broker/operator/fence.h"
#include "broker/operator/operate.h"
#include "broker/operator/task.h"
#include "broker/publish/pending.h"
#include "queue/jobs/job_index.h"
#include "queue/message/bulk.h"
#include "queue/message/ledger.h"
#include "queue/message/outcomes.h"
#include "queue/snapshot/snapshot_write.h"
#include "queue/task.h"
#include "queue/trash/trash.h"

#include <stdio.h>
#include <string.h>

#define JOBS      60
#define PUBLISHER 7

static uint32_t ttl_ms; /* The time to live of new jobs. */

/* Returns the stored id of the job with this number, which is valid until the next call. */
static struct slice
id_of(uint32_t job)
{
    static uint8_t stored[JOB_STORED_BYTES];
    char text[16];
    (void)snprintf(text, sizeof text, "job-%u", job);
    return job_id_store(slice_from_text(text), stored);
}

static uint64_t
in_ms(uint64_t ms)
{
    return w.b->clock.time_ms + ms;
}

static void
log_in(void)
{
    world_log_in(&w, world_login(&w, PUBLISHER, ROLE_PUBLISHER), true);
    world_commit(&w);
    world_drain(&w);
}

static void
setup(void)
{
    ttl_ms = 0;
    begin(TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    log_in();
}

static void
send_job(uint32_t job, uint32_t serial, uint64_t at_ms, bool replaces)
{
    char body[16];
    struct request *r = world_request(RPC_PUBLISH, PUBLISHER);
    (void)snprintf(body, sizeof body, "%u ", serial);
    r->publish = (struct publish_fields){
        .fields = message_fields_default(), .deliver_at_ms = at_ms, .replaces_job = replaces};
    r->publish.fields.ttl_ms = ttl_ms;
    ck_assert(
        publish_set_parts(&r->publish, &(struct publish_parts){.body = slice_from_text(body),
                                                               .key = slice_of(&"aabc"[job % 4], 1),
                                                               .job = id_of(job)}));
    world_send(&w, r);
}

/* Publishes a job, and returns an enum publish_outcome or an error code. */
static uint64_t
publish_job(uint32_t job, uint32_t serial, uint64_t at_ms, bool replaces)
{
    struct mail_list outgoing = {NULL, NULL};
    send_job(job, serial, at_ms, replaces);
    world_commit(&w);
    struct request *r = CONTAINER_OF(world_rpc(&w, &outgoing), struct request, rpc);
    uint64_t result = r->reply.code != 0 ? r->reply.code : r->reply.number;
    rpc_free(&r->rpc);
    return result;
}

static void
fill(uint64_t at_ms)
{
    for (uint32_t job = 0; job < JOBS; job++)
        ck_assert_uint_eq(publish_job(job, job, at_ms, false), PUBLISH_JOB_CREATED);
    run_for(200, 1);
    ck_assert_uint_gt(demo()->counts.paged, JOBS / 2);
}

/* Reschedules a job, or cancels it if at_ms is 0. Does not commit. Returns 0 or an error code. */
static unsigned
change(uint32_t job, uint64_t at_ms, const char *request_id)
{
    struct job_change c = {
        .job_id = id_of(job), .at_ms = at_ms, .request_id = slice_from_text(request_id)};
    enum status status;
    while ((status = pending_job_change(w.b, demo(), &c)) == ST_AGAIN)
        tick(1);
    ck_assert_int_eq(status, ST_OK);
    return c.code;
}

static struct pending_job
find(uint32_t job)
{
    return pending_job_find(w.b, demo(), id_of(job).data);
}

START_TEST(the_entry_of_a_paged_job_has_the_size_of_the_largest_message)
{
    static const uint8_t body[LIMIT_MESSAGE_BYTES];
    struct request *r = world_request(RPC_PUBLISH, PUBLISHER);
    r->publish = (struct publish_fields){.fields = message_fields_default(),
                                         .deliver_at_ms = in_ms(3600000)};
    ck_assert(publish_set_parts(
        &r->publish, &(struct publish_parts){.body = {body, sizeof body}, .job = id_of(0)}));
    world_send(&w, r);
    run_for(20, 1);
    ck_assert_uint_eq(demo()->counts.paged, 1);
    const struct job_entry *job = job_index_find(demo(), id_of(0).data);
    ck_assert(job->stored_bytes > sizeof body && job->memory_bytes > sizeof body);
    ck_assert_uint_eq(change(0, 0, ""), 0);
    ck_assert_uint_eq(demo()->counts.messages + demo()->segments.count, 0);
}
END_TEST

START_TEST(paged_jobs_are_replaced_and_cancelled_without_a_read)
{
    uint64_t at_ms = in_ms(3600123);
    fill(at_ms);
    set_setting(&w, SETTING_MAX_MESSAGES, JOBS);
    ck_assert_uint_eq(w.state->accounts.sum.bytes[ACCOUNT_DEDUPS],
                      demo()->counts.paged * JOB_COST_BYTES);
    ck_assert_uint_eq(publish_job(JOBS, 0, 0, true), FAILURE_QUEUE_FULL);
    for (uint32_t job = 0; job < JOBS; job++) {
        ck_assert_uint_eq(publish_job(job, 0, 0, false), PUBLISH_JOB_KEPT);
        ck_assert_uint_eq(find(job).ready_ms, at_ms);
        ck_assert_uint_eq(publish_job(job, 0, at_ms + 1, true), PUBLISH_JOB_REPLACED);
    }
    run_for(200, 1);
    for (uint32_t job = 0; job < JOBS; job++)
        ck_assert_uint_eq(change(job, 0, ""), 0);
    ck_assert_uint_eq(w.read_bytes + demo()->counts.messages + demo()->segments.count, 0);
    ck_assert_ptr_null(demo()->jobs);
}
END_TEST

static const char *
outcome_of(uint32_t job)
{
    struct message_outcome o;
    return outcomes_find_job(demo(), id_of(job), &o) ? outcome_name(&o) : "none";
}

START_TEST(resident_and_paged_jobs_have_outcomes_unless_they_are_rolled_back)
{
    static const char *const expected[] = {"cancelled", "replaced", "none"};
    fill(0);
    for (uint32_t job = 0; job < JOBS; job += 3) {
        ck_assert_uint_eq(change(job, 0, ""), 0);
        ck_assert_uint_eq(publish_job(job + 1, 0, 0, true), PUBLISH_JOB_REPLACED);
    }
    for (uint32_t job = 2; job < JOBS; job += 3)
        ck_assert_uint_eq(change(job, 0, ""), 0);
    fail_over();
    for (uint32_t job = 0; job < JOBS; job++)
        ck_assert_str_eq(outcome_of(job), expected[job % 3]);
    ck_assert_uint_eq(demo()->ledger.removed[REMOVED_DELETED], JOBS / 3 * 2);
}
END_TEST

START_TEST(a_paged_job_keeps_its_attempts_for_its_outcome)
{
    struct message_outcome o;
    fill(0);
    for (uint32_t i = 0; i < 2 * JOBS; i++)
        settle(&w, API_EXTEND, request_messages(&w, API_RECEIVE, 1).handles[0]);
    run_for(20000, 100);
    ck_assert_uint_gt(demo()->counts.paged, 0);
    for (uint32_t job = 0; job < JOBS; job++) {
        ck_assert_uint_eq(change(job, 0, ""), 0);
        ck_assert(outcomes_find_job(demo(), id_of(job), &o));
        ck_assert_uint_eq(o.attempts, 2);
    }
}
END_TEST

START_TEST(a_rejection_that_fills_its_log_entry_keeps_its_reason)
{
    if (_i == 1)
        set_setting(&w, SETTING_ON_REJECT, POLICY_DISCARD);
    (void)publish_job(0, 0, 0, false);
    subscribe(&w, 8);
    run_for(10, 1);
    batch_begin(w.b, true);
    world_tick(&w, 1);
    while (w.b->batches.bytes.size + UUID_SIZE < LIMIT_ENTRY_CLOSE_BYTES)
        batch_add(w.b, NULL, &(struct record){.type = RECORD_NOOP});
    struct request *r = world_request(RPC_SETTLE, 8);
    r->settle = (struct settle_fields){.id = find(0).id,
                                       .has_id = true,
                                       .outcome = OUTCOME_REJECT,
                                       .reason = world_body("no user", NULL)};
    world_send(&w, r);
    world_commit(&w);
    const struct queue *copies[] = {demo(), state_queue(w.other, demo()->number)};
    for (int i = 0; i < 2; i++) {
        struct message_outcome o;
        ck_assert(outcomes_find_job(copies[i], id_of(0), &o));
        ck_assert(slice_equal(o.texts[OUTCOME_TEXT_ERROR], slice_from_text("no user")));
    }
}
END_TEST

static void
promote_all(void)
{
    ck_assert_uint_eq(broker_start_task(w.b, demo(), &(struct task_spec){.kind = TASK_PROMOTE}), 0);
    run_for(2000, 5);
}

START_TEST(a_promotion_updates_the_ready_time_of_paged_jobs)
{
    fill(in_ms(3600000));
    promote_all();
    ck_assert_uint_gt(demo()->counts.paged, 0);
    for (uint32_t job = 0; job < JOBS; job++)
        ck_assert_int_eq(find(job).state, JOB_WAITING);
}
END_TEST

START_TEST(no_change_of_a_job_releases_its_throttled_key)
{
    uint64_t rate;
    ck_assert_int_eq(setting_parse(SETTING_KEY_DELIVERY_RATE, slice_from_text("1/m"), &rate),
                     ST_OK);
    set_setting(&w, SETTING_KEY_MODE, (uint64_t)_i);
    set_setting(&w, SETTING_KEY_DELIVERY_RATE, rate);
    (void)publish_job(0, 0, 0, false);
    consume_in_order(0, 1);
    (void)publish_job(0, 0, 0, false);
    ck_assert_uint_eq(change(0, 0, ""), 0); /* This leaves the key without messages. */
    for (uint32_t i = 0; i < JOBS; i++)
        (void)publish_job(4 * i, i, in_ms(3600000), false);
    run_for(200, 1);
    ck_assert_uint_eq(change(4 * 30, in_ms(0), ""), 0);
    ck_assert_uint_eq(publish_job(4 * 31, 0, 0, true), PUBLISH_JOB_REPLACED);
    ck_assert_uint_eq(change(0, 0, ""), 0);
    promote_all();
    (void)publish_job(3, 99, 0, false);
    consume_in_order(99, 1);
    ck_assert_uint_eq(consume(10).count, 0);
    run_for(60000, 1000);
    ck_assert_uint_eq(consume(10).count, 1);
    ck_assert_pstr_eq(world_check(&w), NULL);
}
END_TEST

START_TEST(a_repeated_cancellation_spares_a_later_job)
{
    (void)publish_job(1, 1, 0, false);
    ck_assert_uint_eq(change(1, 0, "first"), 0);
    ck_assert_uint_eq(publish_job(1, 2, 0, false), PUBLISH_JOB_CREATED);
    fail_over();
    ck_assert_uint_eq(change(1, 0, "first"), 0);
    ck_assert_int_eq(find(1).state, JOB_WAITING);
    ck_assert_uint_eq(change(1, 0, "second"), 0);
    ck_assert_uint_eq(change(1, 0, "third"), FAILURE_NO_JOB);
}
END_TEST

START_TEST(dropped_segments_free_their_ids)
{
    struct bulk_result result;
    set_setting(&w, SETTING_RETENTION_SECS, 60);
    fill(0);
    if (_i == 0)
        ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"),
                                     &(struct bulk){.states = BULK_STATE_WAITING}, false, &result),
                         ST_OK);
    else
        run_for(100000, 100);
    for (uint32_t job = 0; job < JOBS; job++)
        ck_assert_int_eq(find(job).state, JOB_ABSENT);
    ck_assert_uint_eq(publish_job(JOBS / 2, 0, 0, false), PUBLISH_JOB_CREATED);
    run_for(100, 1);
    ck_assert_uint_eq(demo()->jobs->entries.count, 1);
}
END_TEST

START_TEST(a_job_cannot_be_due_after_its_expiry)
{
    set_setting(&w, SETTING_RETENTION_SECS, 2);
    ck_assert_uint_eq(publish_job(1, 1, in_ms(2000), false), FAILURE_DELAY_RETENTION);
    ck_assert_uint_eq(publish_job(1, 1, in_ms(1999), false), PUBLISH_JOB_CREATED);
    tick(2001);
    ck_assert_uint_eq(publish_job(1, 2, 0, false), PUBLISH_JOB_CREATED);
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

/* The model of each job. `serial` is 0 if the job is not pending. */
static struct {
    uint32_t serial;
    uint64_t at_ms;
} model[JOBS];

static void
consume_and_compare(uint8_t max)
{
    struct received r = request_messages(&w, API_RECEIVE, max);
    for (unsigned i = 0; i < r.count; i++) {
        uint32_t job = r.serials[i] % JOBS;
        ck_assert_uint_eq(r.serials[i], model[job].serial);
        ck_assert_uint_le(model[job].at_ms, in_ms(0));
        ck_assert_uint_eq(change(job, 0, ""), FAILURE_JOB_IN_FLIGHT);
        ck_assert_uint_eq(publish_job(job, 0, 0, false), PUBLISH_JOB_IN_FLIGHT);
        bool fails = random_below(3) == 0;
        settle(&w, fails ? API_EXTEND : API_DELETE, r.handles[i]);
        model[job].serial *= fails;
    }
}

static void
random_step(uint32_t step)
{
    uint32_t job = random_below(JOBS);
    uint32_t kind = random_below(10);
    uint64_t at_ms = in_ms(random_below(2) == 0 ? 0 : random_below(20000));
    bool is_pending = model[job].serial != 0;
    if (kind < 6) {
        bool replaces = kind < 3;
        ck_assert_uint_eq(publish_job(job, step * JOBS + job, at_ms, replaces),
                          !is_pending ? PUBLISH_JOB_CREATED
                          : replaces  ? PUBLISH_JOB_REPLACED
                                      : PUBLISH_JOB_KEPT);
        if (is_pending && !replaces)
            return;
        model[job].serial = step * JOBS + job;
    } else if (kind < 9) {
        ck_assert_uint_eq(change(job, kind == 6 ? at_ms : 0, ""), is_pending ? 0 : FAILURE_NO_JOB);
        model[job].serial *= kind == 6;
    } else {
        consume_and_compare(1);
        return;
    }
    model[job].at_ms = at_ms;
}

static enum status
load_snapshot(struct snapshot *snapshot, struct state **ret_state)
{
    struct snapshot_loader *loader = snapshot_loader_new();
    (void)snapshot_step(snapshot, UINT32_MAX);
    for (struct blob *chunk; (chunk = snapshot_next(snapshot)) != NULL; blob_put(chunk))
        (void)!snapshot_loader_feed(loader, blob_slice(chunk)); /* The loader keeps the error. */
    snapshot_end(snapshot);
    return snapshot_loader_finish(loader, ret_state);
}

/* Finishes a snapshot, and checks that it has the state with this digest. */
static void
check_snapshot(struct snapshot *snapshot, uint64_t digest)
{
    struct state *loaded;
    ck_assert_int_eq(load_snapshot(snapshot, &loaded), ST_OK);
    ck_assert_uint_eq(state_digest(loaded), digest);
    state_free(loaded);
}

START_TEST(random_changes_match_a_model_through_snapshots_and_rollbacks)
{
    set_setting(&w, SETTING_KEY_MODE, (uint64_t)_i);
    for (uint32_t step = 1; step < 1000;) {
        world_commit(&w);
        uint64_t digest = state_digest(w.state);
        struct snapshot *snapshot = snapshot_begin(w.state);
        for (int i = 0; i < 100; i++) {
            random_step(step++);
            (void)snapshot_step(snapshot, 1);
            tick(random_below(20));
            ck_assert_pstr_eq(world_check(&w), NULL);
        }
        check_snapshot(snapshot, digest);
        for (uint32_t job = 0; job < JOBS; job += 3) { /* These changes are rolled back. */
            (void)change(job, 0, "lost");
            send_job(job + 1, 0, 0, true);
        }
        fail_over();
        log_in();
    }
    for (int i = 0; i < 1000 && demo()->counts.messages > 0; i++) {
        tick(100);
        consume_and_compare(1);
    }
    for (uint32_t job = 0; job < JOBS; job++)
        ck_assert_uint_eq(model[job].serial, 0);
    ck_assert_ptr_null(demo()->jobs);
}
END_TEST

START_TEST(a_job_that_has_expired_on_disk_frees_its_id)
{
    ttl_ms = _i == 0 ? 1000 : 0;
    fill(0);
    set_setting(&w, SETTING_RETENTION_SECS, (uint64_t)_i);
    world_commit(&w);
    check_snapshot(snapshot_begin(w.state), state_digest(w.state));
    ck_assert_uint_eq(publish_job(JOBS / 2, 0, 0, false), PUBLISH_JOB_KEPT);
    tick(1001);
    const struct job_entry *job = job_index_find(demo(), id_of(JOBS / 2).data);
    ck_assert(job != NULL && job->segment != 0);
    ck_assert_uint_eq(change(JOBS / 2, 0, ""), FAILURE_NO_JOB);
    ck_assert_uint_eq(publish_job(JOBS / 2, 0, 0, false), PUBLISH_JOB_CREATED);
    ck_assert_uint_eq(demo()->ledger.removed[REMOVED_DELETED], 0);
    ck_assert_pstr_eq(world_check(&w), NULL);
}
END_TEST

/* The segment of the expired job is dropped (0), after a failover (1), or the job is paged in (2). */
START_TEST(an_expired_job_on_disk_enters_the_trash_when_its_id_is_reused)
{
    uint64_t batch;
    ck_assert_int_eq(broker_raise_format_version(w.b, TRASH_SINCE, &batch), ST_OK);
    ttl_ms = 1000;
    fill(0);
    ttl_ms = 0;
    const struct job_entry old = *job_index_find(demo(), id_of(JOBS / 2).data);
    ck_assert_uint_ne(old.segment, 0);
    tick(1001);
    ck_assert(backlog_has_message(backlog_find(demo(), old.segment), old.number));
    ck_assert_uint_eq(publish_job(JOBS / 2, JOBS, 0, false), PUBLISH_JOB_CREATED);
    ck_assert_pstr_eq(world_check(&w), NULL);
    check_snapshot(snapshot_begin(w.state), state_digest(w.state));
    if (_i == 1)
        world_fail_over(&w);
    ck_assert_uint_eq(change(JOBS / 2, 0, ""), 0);
    while (_i == 2 && scan_page_in_at(w.b, demo(), &old.id, old.segment, old.number) == ST_AGAIN)
        tick(1);
    run_for(120000, 500);
    const struct queue *bin = trash_bin_from(w.state, 0);
    ck_assert_uint_eq(bin->counts.messages, JOBS);
    ck_assert_ptr_null(demo()->jobs);
    struct message_outcome outcome;
    ck_assert(job_index_find_outcome(demo(), id_of(JOBS / 2), &outcome));
    ck_assert_uint_eq(outcome.removal, REMOVED_CANCELLED);

    const struct task_spec spec = {.kind = TASK_RESTORE, .bin = bin, .last_bin = bin->number};
    ck_assert_uint_eq(broker_start_task(w.b, demo(), &spec), 0);
    run_for(300, 5);
    for (uint32_t job = 0; job < JOBS; job++)
        ck_assert_int_eq(find(job).state, JOB_WAITING);
}
END_TEST

START_TEST(rescheduling_reads_only_the_segment_of_the_job)
{
    for (uint32_t job = 0; job < JOBS; job++)
        send_job(job, job, in_ms(3600000 + random_below(3600000)), false);
    run_for(200, 1);
    world_drain(&w);
    ck_assert_uint_gt(demo()->segments.count, 3);
    for (uint32_t job = 0; job < JOBS; job++) {
        const struct backlog_segment *g =
            backlog_find(demo(), job_index_find(demo(), id_of(job).data)->segment);
        uint64_t max_bytes = w.read_bytes + (g == NULL ? 0 : g->size_bytes);
        ck_assert_uint_eq(change(job, in_ms(9000000), ""), 0);
        ck_assert_uint_le(w.read_bytes, max_bytes);
    }
}
END_TEST

START_TEST(a_snapshot_with_a_wrong_index_is_rejected)
{
    struct state *loaded;
    (void)publish_job(1, 1, 0, false);
    job_index_after(demo(), NULL)->id.b[0] ^= 1;
    ck_assert_int_eq(load_snapshot(snapshot_begin(w.state), &loaded), ST_CORRUPT);
    job_index_after(demo(), NULL)->id.b[0] ^= 1;
}
END_TEST

START_TEST(cancelling_a_delayed_job_unblocks_its_ordered_key)
{
    set_setting(&w, SETTING_KEY_MODE, KEY_MODE_ORDERED);
    fill(in_ms(3600000));
    (void)publish_job(JOBS + 3, 99, 0, false);
    for (uint32_t job = 3; job < JOBS; job += 4) {
        ck_assert_uint_eq(consume(1).count, 0);
        ck_assert_uint_eq(change(job, 0, ""), 0);
    }
    consume_in_order(99, 1);
}
END_TEST

START_TEST(the_ids_of_a_deleted_queue_are_freed_in_steps)
{
    uint64_t batch;
    for (uint32_t job = 0; job < 400; job++)
        (void)publish_job(job, job, 0, false);
    run_for(200, 1);
    ck_assert_int_eq(broker_delete_queue(w.b, slice_from_text("demo"), &batch), ST_OK);
    world_commit(&w);
    world_drain(&w);
    job_index_free_step(w.state, 10);
    ck_assert_uint_gt(w.state->jobs_bytes, 0);
    ck_assert_pstr_eq(accounts_find_fault(w.state), NULL);
    account_add(&w.state->accounts, 0, ACCOUNT_DEDUPS, 1);
    ck_assert_ptr_nonnull(accounts_find_fault(w.state));
    account_add(&w.state->accounts, 0, ACCOUNT_DEDUPS, UINT64_MAX);
    job_index_free_step(w.state, 400);
    ck_assert_ptr_null(w.state->dropped_jobs);
    ck_assert_uint_eq(w.state->jobs_bytes + w.state->accounts.sum.bytes[ACCOUNT_DEDUPS], 0);
}
END_TEST

START_TEST(a_request_whose_id_cannot_be_remembered_changes_nothing)
{
    uint64_t budget_bytes = w.b->memory.budget_bytes;
    (void)publish_job(1, 1, 0, false);
    w.b->memory.budget_bytes = memory_used_bytes(w.b);
    ck_assert_uint_eq(change(1, 0, "a"), FAILURE_NO_MEMORY);
    ck_assert_uint_eq(change(1, in_ms(1000), "b"), FAILURE_NO_MEMORY);
    ck_assert_int_eq(find(1).state, JOB_WAITING);
    ck_assert_uint_eq(change(1, 0, ""), 0);
    w.b->memory.budget_bytes = budget_bytes;
}
END_TEST

START_TEST(job_ids_displace_resident_messages)
{
    for (uint32_t job = 0; job < 400; job++)
        (void)publish_job(job, job, in_ms(3600000 - 1000 * job), false);
    run_for(200, 1);
    ck_assert_uint_le(queue_resident_bytes(demo()), TINY_BUDGET / 4);
    ck_assert_ptr_null(w.state->pool.chunks);
}
END_TEST

START_TEST(a_mass_cancellation_leaves_deduplication_ids_to_other_tenants)
{
    uint64_t account = demo()->tenant->account;
    uint32_t job = 0;
    set_setting(&w, SETTING_DEDUP_WINDOW_SECS, 20);
    w.b->memory.budget_bytes = 256u << 10;
    for (; publish_job(job, job, 0, false) == PUBLISH_JOB_CREATED; job++)
        run_for(2, 1);
    ck_assert(!memory_pool_allows(w.b, ACCOUNT_DEDUPS, account, JOB_COST_BYTES));
    ck_assert_uint_eq(change(--job, 0, "r"), 0);
    while (change(--job, 0, "r") == 0)
        ck_assert(memory_pool_allows(w.b, ACCOUNT_DEDUPS, account + 1, DEDUP_COST_BYTES));
    run_for(100000, 1000);
    ck_assert_uint_eq(change(job, 0, "r"), 0);
}
END_TEST

START_TEST(a_purged_job_does_not_get_the_outcome_of_an_earlier_job)
{
    struct bulk_result result;
    struct message_outcome o;
    for (uint32_t job = 0; job <= JOBS; job++) {
        (void)publish_job(job, job, 0, false);
        consume_in_order(job, 1);
    }
    run_for(20000, 100); /* The pager spares a queue that has just had a consumer. */
    fill(0);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"),
                                 &(struct bulk){.states = BULK_STATE_WAITING}, false, &result),
                     ST_OK);
    ck_assert_uint_gt(job_index_count_stale(demo()), 0);
    if (_i == 1) {
        run_for(100, 1);
        fail_over();
        ck_assert_ptr_null(demo()->jobs);
        check_snapshot(snapshot_begin(w.state), state_digest(w.state));
    }
    world_commit(&w);
    struct queue *exported = state_queue(w.other, demo()->number);
    job_index_hide_stale(exported);
    ck_assert(!outcomes_find_job(exported, id_of(JOBS / 2), &o));
    for (uint32_t job = 0; job <= JOBS; job++) {
        bool is_acked =
            job_index_find_outcome(demo(), id_of(job), &o) && o.removal == REMOVED_ACKED;
        ck_assert(is_acked == (job == JOBS));
    }
    for (struct outcome_walk walk = {.queue = demo()}; outcomes_next(&walk, &o);)
        ck_assert(!uuid_is_zero(&o.id));
}
END_TEST

START_TEST(a_replacement_needs_only_the_memory_that_it_adds)
{
    teardown();
    begin(_i == 0 ? 0 : TINY_BUDGET, TINY_SEGMENT, KEY_MODE_NONE);
    log_in();
    publish_many((struct publication){.size_bytes = 60000}, 10);
    (void)publish_job(0, 10, 0, false);
    publish_many((struct publication){.size_bytes = 60000}, 10);
    run_for(200, 1);
    ck_assert_int_eq(job_index_find(demo(), id_of(0).data)->segment != 0, _i);
    set_setting(&w, SETTING_MAX_MESSAGES_MEMORY, demo()->counts.memory_bytes);
    ck_assert_uint_eq(publish_job(1, 1, 0, true), FAILURE_QUEUE_MEMORY);
    ck_assert_uint_eq(publish_job(0, 100, 0, true), FAILURE_QUEUE_MEMORY);
    ck_assert_uint_eq(publish_job(0, 11, 0, true), PUBLISH_JOB_REPLACED);
}
END_TEST

/* --- Compaction --- */

#define MANY_JOBS 200

/* Restarts with the default times for compaction. Returns a segment that has nearly all jobs. */
static uint64_t
fill_segment(uint64_t delay_ms)
{
    teardown();
    begin(TINY_BUDGET, BACKLOG_SEGMENT_BYTES, KEY_MODE_NONE);
    log_in();
    for (uint32_t job = 0; job < MANY_JOBS; job++)
        (void)publish_job(job, job, in_ms(delay_ms), false);
    run_for(200, 1);
    uint64_t segment = job_index_find(demo(), id_of(MANY_JOBS / 2).data)->segment;
    ck_assert_uint_gt(backlog_find(demo(), segment)->count, MANY_JOBS - 10);
    return segment;
}

START_TEST(a_segment_that_job_changes_made_sparse_is_compacted_soon)
{
    enum { CANCEL, REPLACE, RESCHEDULE, RESCHEDULE_IN_ORDER, FAIL_OVER };
    uint64_t segment = fill_segment(_i == RESCHEDULE_IN_ORDER ? 7200000 : 0);
    for (uint32_t job = 0; job < MANY_JOBS; job++) {
        if (_i == RESCHEDULE_IN_ORDER ? job >= MANY_JOBS - 20 : job % 10 == 0)
            continue;
        uint64_t at_ms = _i == CANCEL || _i == FAIL_OVER ? 0 : in_ms(3600000);
        backlog_find(demo(), segment)->leader.is_open = false; /* As if it were full. */
        if (_i == REPLACE)
            ck_assert_uint_eq(publish_job(job, job, at_ms, true), PUBLISH_JOB_REPLACED);
        else
            ck_assert_uint_eq(change(job, at_ms, ""), 0);
        world_commit(&w);
    }
    uint64_t count = demo()->counts.messages;
    if (_i == FAIL_OVER) {
        fail_over();
        run_for(60000, 1000);
    }
    run_for(2000, 10);
    ck_assert_ptr_null(backlog_find(demo(), segment));
    ck_assert_uint_eq(demo()->counts.messages, count);
}
END_TEST

START_TEST(a_drained_segment_is_compacted_after_ten_minutes_despite_job_changes)
{
    uint64_t segment = fill_segment(0);
    for (uint32_t job = 0; job < MANY_JOBS - 40; job++) {
        tick(200); /* A slow consumer keeps the read-ahead window small. */
        consume_in_order(job, 1);
    }
    ck_assert_uint_eq(change(MANY_JOBS - 10, 0, ""), 0);
    run_for(500000, 1000);
    ck_assert_uint_eq(change(MANY_JOBS - 11, in_ms(1000), ""), 0);
    run_for(5000, 100);
    ck_assert_ptr_nonnull(backlog_find(demo(), segment));
    run_for(200000, 1000);
    ck_assert_ptr_null(backlog_find(demo(), segment));
}
END_TEST

/* --- Postponements and reused ids --- */

static void
snooze_for_a_minute(struct uuid id)
{
    subscribe(&w, 8);
    struct request *r = world_request(RPC_SETTLE, 8);
    r->settle = (struct settle_fields){
        .id = id, .has_id = true, .outcome = OUTCOME_SNOOZE, .retry_ms = 60000};
    world_send(&w, r);
    world_send(&w, world_request(RPC_LOGOUT, 8));
}

START_TEST(message_ttl_counts_from_the_end_of_a_postponement)
{
    enum { RESCHEDULE_NEW, RESCHEDULE_FAILED, SNOOZE };
    set_setting(&w, SETTING_MESSAGE_TTL_MS, 5000);
    (void)publish_job(0, 0, 0, false);
    if (_i == RESCHEDULE_FAILED)
        settle(&w, API_EXTEND, request_messages(&w, API_RECEIVE, 1).handles[0]);
    if (_i == SNOOZE)
        snooze_for_a_minute(find(0).id);
    else
        ck_assert_uint_eq(change(0, in_ms(60000), ""), 0);
    segments_page_out(&w, demo(), 1, NULL);
    run_for(61000, 500);
    ck_assert_int_eq(find(0).state, JOB_WAITING);
    for (int i = 0; i < 2; i++)
        settle(&w, API_EXTEND, request_messages(&w, API_RECEIVE, 1).handles[0]);
    check_snapshot(snapshot_begin(w.state), state_digest(w.state));
    run_for(6000, 500);
    ck_assert_uint_eq(demo()->counts.messages, 0);
}
END_TEST

START_TEST(deleting_an_old_dead_letter_does_not_change_the_outcome_of_a_later_job)
{
    struct bulk_result result;
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    for (uint32_t job = 0; job < 2; job++) {
        (void)publish_job(job, job, 0, false);
        settle(&w, API_EXTEND, request_messages(&w, API_RECEIVE, 1).handles[0]);
    }
    (void)publish_job(0, 2, 0, false);
    consume_in_order(2, 1);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"),
                                 &(struct bulk){.states = BULK_STATE_DEAD}, false, &result),
                     ST_OK);
    ck_assert_str_eq(outcome_of(0), removal_reason_name(REMOVED_ACKED));
    ck_assert_str_eq(outcome_of(1), removal_reason_name(REMOVED_DELETED));
}
END_TEST

/* The last lease is returned (0) or expires (1), or the limit is lowered afterwards (2). */
START_TEST(a_publish_is_kept_only_if_the_pending_job_will_be_delivered)
{
    set_setting(&w, SETTING_EXHAUST_ON, EXHAUST_ON_DELIVERY);
    set_setting(&w, SETTING_MAX_DELIVERIES, _i == 2 ? 5 : 1);
    (void)publish_job(0, 0, 0, false);
    struct api_receipt_handle handle = request_messages(&w, API_RECEIVE, 1).handles[0];
    if (_i == 1)
        tick(43200000);
    else
        settle(&w, API_EXTEND, handle);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    ck_assert_uint_eq(publish_job(0, 1, 0, false),
                      _i == 2 ? PUBLISH_JOB_KEPT : PUBLISH_JOB_CREATED);
    consume_in_order(_i == 2 ? 0 : 1, 1);
    ck_assert_uint_eq(demo()->counts.dead, _i != 2);
}
END_TEST

START_TEST(a_redriven_job_that_fails_again_does_not_get_the_outcome_of_a_later_job)
{
    struct bulk_result result;
    struct bulk redrive = {.states = BULK_STATE_DEAD, .operation = BULK_REDRIVE};
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    (void)publish_job(0, 0, 0, false);
    settle(&w, API_EXTEND, request_messages(&w, API_RECEIVE, 1).handles[0]);
    (void)publish_job(0, 1, 0, false);
    consume_in_order(1, 1);
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), &redrive, false, &result), ST_OK);
    settle(&w, API_EXTEND, request_messages(&w, API_RECEIVE, 1).handles[0]);
    ck_assert_str_eq(outcome_of(0), "dead");
    struct bulk purge = {.states = BULK_STATE_DEAD};
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), &purge, false, &result), ST_OK);
    ck_assert_str_eq(outcome_of(0), removal_reason_name(REMOVED_DELETED));
}
END_TEST

START_TEST(message_ttl_counts_from_a_promotion_despite_retries)
{
    set_setting(&w, SETTING_MESSAGE_TTL_MS, 5000);
    (void)publish_job(0, 0, in_ms(60000), false);
    if (_i == 1)
        ck_assert_uint_eq(change(0, in_ms(90000), ""), 0);
    promote_all();
    tick(2000);
    settle(&w, API_EXTEND, request_messages(&w, API_RECEIVE, 1).handles[0]);
    run_for(3000, 500);
    ck_assert_uint_eq(demo()->counts.messages, 0);
}
END_TEST

START_TEST(the_size_bound_of_a_stored_message_covers_every_optional_field)
{
    struct bytes out = {0};
    struct message m = {.queue = demo(), .state = MESSAGE_WAITING, .fields.durability = 1};
#define SET_MAX(number, since, name, min, max) m.fields.name = max;
    LATE_FIELDS(SET_MAX)
    m.fields.attributes_size = 20000;
    m.fields.envelope_size = m.fields.job_size = 130;
    memset(&m.delivery, 1, sizeof m.delivery);
    m.delivery.source_queue = 1;
    m.body = blob_new(message_fields_blob_bytes(&m.fields));
    memset(m.body->data, 0, m.body->size);
    (void)stored_message_put(&out, &m, 1, 0, 0);
    ck_assert_uint_le(out.size, stored_message_size(&m));
    bytes_fini(&out);
    blob_put(m.body);
}
END_TEST

START_TEST(a_job_can_have_a_deduplication_id)
{
    for (uint32_t job = 0; job < 2; job++) {
        struct request *r = world_request(RPC_PUBLISH, PUBLISHER);
        const struct publish_parts parts = {
            .body = slice_from_text("0"), .job = id_of(job), .dedup = slice_from_text("request-1")};
        r->publish.fields = message_fields_default();
        ck_assert(publish_set_parts(&r->publish, &parts));
        world_send(&w, r);
    }
    ck_assert_uint_eq(demo()->counts.messages, 1);
}
END_TEST

static void
fail_next(void)
{
    settle(&w, API_EXTEND, request_messages(&w, API_RECEIVE, 1).handles[0]);
}

static void
run_bulk(struct bulk bulk)
{
    struct bulk_result result;
    ck_assert_int_eq(broker_bulk(w.b, slice_from_text("demo"), &bulk, false, &result), ST_OK);
}

static void
move_all(const char *from, const char *to)
{
    const struct task_spec spec = {.kind = TASK_MOVE, .target = slice_from_text(to)};
    tick(1);
    ck_assert_uint_eq(
        broker_start_task(w.b, state_queue_by_name(w.state, slice_from_text(from)), &spec), 0);
    run_for(500, 5);
}

START_TEST(a_retry_does_not_extend_the_message_ttl_of_a_job_that_became_ready_early)
{
    enum { PROMOTE, RESCHEDULE, REDRIVE };
    set_setting(&w, SETTING_MESSAGE_TTL_MS, 9000);
    (void)publish_job(0, 0, in_ms(60000), false);
    create_queue(&w, "other");
    move_all("demo", "other");
    ck_assert_uint_eq(demo()->counts.messages, 0);
    move_all("other", "demo");
    if (_i == PROMOTE) {
        promote_all();
    } else if (_i == RESCHEDULE) {
        ck_assert_uint_eq(change(0, in_ms(1), ""), 0);
    } else {
        struct message *m = waiting_first(demo());
        struct record record = {.type = RECORD_MOVE_TO_DLQ,
                                .queue = demo()->number,
                                .message = {.id = m->id, .cause = MOVE_REQUESTED}};
        delay_message_leaves(leader_queue_use(demo()), m);
        state_apply_record(w.state, &record, batch_begin(w.b, false));
        batch_add(w.b, leader_queue_use(demo()), &record);
        tick(1);
        run_bulk((struct bulk){.states = BULK_STATE_DEAD, .operation = BULK_REDRIVE});
    }
    tick(4000);
    uint64_t end_ms = message_ttl_end_ms(waiting_first(demo()));
    fail_next();
    ck_assert_uint_lt(message_ttl_end_ms(waiting_first(demo())) - end_ms, 1000);
}
END_TEST

START_TEST(a_redrive_restarts_the_message_ttl_of_a_postponed_job)
{
    set_setting(&w, SETTING_MESSAGE_TTL_MS, 9000);
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    (void)publish_job(0, 0, in_ms(60000), false);
    promote_all();
    fail_next();
    tick(90000);
    run_bulk((struct bulk){.states = BULK_STATE_DEAD, .operation = BULK_REDRIVE});
    run_for(8000, 1000);
    consume_in_order(0, 1);
}
END_TEST

/* Bit 0 of _i selects a task, and bit 1 pages the dead letters and the pending job out. */
START_TEST(a_dead_letter_stays_while_its_job_id_is_taken)
{
    static const uint32_t jobs[] = {JOBS, JOBS, 0, JOBS + 1};
    struct bulk_result result;
    uint64_t batch;
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    for (uint32_t i = 0; i < 4; i++) {
        (void)publish_job(jobs[i], i, 0, false);
        fail_next();
    }
    struct uuid dead = CONTAINER_OF(tree_first(&demo()->dead), struct message, in_ids)->id;
    if (_i & 2)
        fill(in_ms(3600000));
    else
        (void)publish_job(0, 9, in_ms(3600000), false);
    struct uuid owner = find(0).id;
    if (_i & 1) {
        const struct task_spec spec = {.kind = TASK_REDRIVE};
        ck_assert_uint_eq(broker_start_task(w.b, demo(), &spec), 0);
        run_for(2000, 5);
        result.count = task_by_age(demo(), 0)->moved;
        result.taken = task_by_age(demo(), 0)->remaining[REMAINING_DEAD];
    } else {
        const struct bulk redrive = {.states = BULK_STATE_DEAD, .operation = BULK_REDRIVE};
        while (broker_bulk(w.b, slice_from_text("demo"), &redrive, false, &result) == ST_AGAIN)
            tick(1);
    }
    ck_assert_uint_eq(result.count, 2);
    ck_assert_uint_eq(result.taken, 2);
    ck_assert_uint_eq(demo()->counts.dead, 2);
    ck_assert_int_eq(memcmp(find(0).id.b, owner.b, UUID_SIZE), 0);
    ck_assert_int_eq(memcmp(find(JOBS).id.b, dead.b, UUID_SIZE), 0);
    if (_i & 2)
        return;
    dead = CONTAINER_OF(tree_first(&demo()->dead), struct message, in_ids)->id;
    ck_assert_int_eq(broker_redrive(w.b, slice_from_text("demo"), &dead, false, &batch), ST_EXISTS);
    ck_assert_uint_eq(change(JOBS, 0, ""), 0);
    ck_assert_int_eq(broker_redrive(w.b, slice_from_text("demo"), &dead, false, &batch), ST_OK);
    ck_assert_int_eq(memcmp(find(JOBS).id.b, dead.b, UUID_SIZE), 0);
}
END_TEST

START_TEST(a_reused_id_has_the_outcome_of_its_last_owner)
{
    enum { REDRIVEN, FORWARDED };
    const struct bulk redrive = {.states = BULK_STATE_DEAD, .operation = BULK_REDRIVE};
    set_setting(&w, SETTING_MAX_DELIVERIES, 1);
    (void)publish_job(0, 0, 0, false);
    struct record forward = {.type = RECORD_DLQ_DELETE,
                             .queue = demo()->number,
                             .message = {.id = find(0).id, .removal = REMOVED_MOVED}};
    fail_next();
    (void)publish_job(0, 1, 0, false);
    ck_assert_uint_eq(change(0, 0, ""), 0);
    if (_i == REDRIVEN) {
        run_bulk(redrive);
        run_bulk((struct bulk){.states = BULK_STATE_WAITING});
    } else {
        state_apply_record(w.state, &forward, batch_begin(w.b, false));
        batch_add(w.b, leader_queue_use(demo()), &forward);
    }
    ck_assert_uint_eq(demo()->counts.messages, 0);
    ck_assert_str_eq(outcome_of(0),
                     _i == REDRIVEN ? removal_reason_name(REMOVED_DELETED) : "cancelled");
}
END_TEST

Suite *
suite_job_ids(void)
{
    Suite *suite = suite_create("job_ids");
    TCase *tc = tcase_create("job_ids");
    tcase_add_checked_fixture(tc, setup, teardown);
    tcase_add_test(tc, the_entry_of_a_paged_job_has_the_size_of_the_largest_message);
    tcase_add_test(tc, paged_jobs_are_replaced_and_cancelled_without_a_read);
    tcase_add_test(tc, resident_and_paged_jobs_have_outcomes_unless_they_are_rolled_back);
    tcase_add_test(tc, a_paged_job_keeps_its_attempts_for_its_outcome);
    tcase_add_loop_test(tc, a_rejection_that_fills_its_log_entry_keeps_its_reason, 0, 2);
    tcase_add_test(tc, a_promotion_updates_the_ready_time_of_paged_jobs);
    tcase_add_loop_test(tc, no_change_of_a_job_releases_its_throttled_key, KEY_MODE_NONE,
                        KEY_MODE_FAIR + 1);
    tcase_add_test(tc, a_repeated_cancellation_spares_a_later_job);
    tcase_add_loop_test(tc, dropped_segments_free_their_ids, 0, 2);
    tcase_add_test(tc, a_job_cannot_be_due_after_its_expiry);
    tcase_add_loop_test(tc, random_changes_match_a_model_through_snapshots_and_rollbacks,
                        KEY_MODE_NONE, KEY_MODE_FAIR + 1);
    tcase_add_loop_test(tc, a_job_that_has_expired_on_disk_frees_its_id, 0, 2);
    tcase_add_loop_test(tc, an_expired_job_on_disk_enters_the_trash_when_its_id_is_reused, 0, 3);
    tcase_add_test(tc, rescheduling_reads_only_the_segment_of_the_job);
    tcase_add_test(tc, a_snapshot_with_a_wrong_index_is_rejected);
    tcase_add_test(tc, cancelling_a_delayed_job_unblocks_its_ordered_key);
    tcase_add_test(tc, the_ids_of_a_deleted_queue_are_freed_in_steps);
    tcase_add_test(tc, a_request_whose_id_cannot_be_remembered_changes_nothing);
    tcase_add_test(tc, job_ids_displace_resident_messages);
    tcase_add_test(tc, a_mass_cancellation_leaves_deduplication_ids_to_other_tenants);
    tcase_add_loop_test(tc, a_purged_job_does_not_get_the_outcome_of_an_earlier_job, 0, 2);
    tcase_add_loop_test(tc, a_replacement_needs_only_the_memory_that_it_adds, 0, 2);
    tcase_add_loop_test(tc, a_segment_that_job_changes_made_sparse_is_compacted_soon, 0, 5);
    tcase_add_test(tc, a_drained_segment_is_compacted_after_ten_minutes_despite_job_changes);
    tcase_add_loop_test(tc, message_ttl_counts_from_the_end_of_a_postponement, 0, 3);
    tcase_add_test(tc, deleting_an_old_dead_letter_does_not_change_the_outcome_of_a_later_job);
    tcase_add_test(tc, a_redriven_job_that_fails_again_does_not_get_the_outcome_of_a_later_job);
    tcase_add_loop_test(tc, message_ttl_counts_from_a_promotion_despite_retries, 0, 2);
    tcase_add_test(tc, the_size_bound_of_a_stored_message_covers_every_optional_field);
    tcase_add_test(tc, a_job_can_have_a_deduplication_id);
    tcase_add_loop_test(
        tc, a_retry_does_not_extend_the_message_ttl_of_a_job_that_became_ready_early, 0, 3);
    tcase_add_test(tc, a_redrive_restarts_the_message_ttl_of_a_postponed_job);
    tcase_add_loop_test(tc, a_publish_is_kept_only_if_the_pending_job_will_be_delivered, 0, 3);
    tcase_add_loop_test(tc, a_dead_letter_stays_while_its_job_id_is_taken, 0, 4);
    tcase_add_loop_test(tc, a_reused_id_has_the_outcome_of_its_last_owner, 0, 2);
    suite_add_tcase(suite, tc);
    return suite;
}
