/* The suites of tests/unit/test-broker. */
#ifndef HF_TESTS_BROKER_SUITES_H
#define HF_TESTS_BROKER_SUITES_H

#include <check.h>

Suite *suite_access(void);
Suite *suite_validation(void);
Suite *suite_audit(void);
Suite *suite_batch(void);
Suite *suite_bounds(void);
Suite *suite_bulk(void);
Suite *suite_api(void);
Suite *suite_clock(void);
Suite *suite_corrupt(void);
Suite *suite_disk_space(void);
Suite *suite_entry_size(void);
Suite *suite_fence(void);
Suite *suite_ids(void);
Suite *suite_import(void);
Suite *suite_keys(void);
Suite *suite_throttle(void);
Suite *suite_standby(void);
||||||| parent of 443bc878 (tests: cover queue TTLs, length limits and max-priority)
Suite *suite_trim(void);
Suite *suite_link(void);
Suite *suite_nodes(void);
Suite *suite_churn(void);
Suite *suite_selective(void);
Suite *suite_late_delete(void);
Suite *suite_receive(void);
Suite *suite_lease(void);
Suite *suite_login(void);
Suite *suite_model(void);
Suite *suite_producer(void);
Suite *suite_job_ids(void);
Suite *suite_filter_work(void);
Suite *suite_publish_rate(void);
Suite *suite_paging(void);
Suite *suite_paging_keys(void);
Suite *suite_rpc(void);
Suite *suite_metadata(void);
Suite *suite_queues(void);
Suite *suite_admission(void);
Suite *suite_memory(void);
Suite *suite_work(void);
Suite *suite_storage_quota(void);
Suite *suite_stats(void);
Suite *suite_tasks(void);
Suite *suite_scan(void);
Suite *suite_browser(void);
Suite *suite_schedules(void);
Suite *suite_admin_jobs(void);
Suite *suite_send(void);
Suite *suite_topics(void);
Suite *suite_bindings(void);
Suite *suite_route(void);
||||||| parent of e784bcab (tests: cover the bindings of exchanges)
Suite *suite_exchanges(void);
Suite *suite_transaction(void);
Suite *suite_client_batch(void);
Suite *suite_replay(void);
Suite *suite_dispatch(void);
Suite *suite_retry(void);

#endif
