# The unit tests of src/broker.
check_PROGRAMS += tests/unit/test-broker
tests_unit_test_broker_SOURCES = \
	tests/unit/broker/main.c tests/unit/broker/suites.h \
	tests/unit/broker/support/api_helpers.c tests/unit/broker/support/api_helpers.h \
	tests/unit/broker/support/segment_helpers.c tests/unit/broker/support/segment_helpers.h \
	tests/unit/broker/support/scan_helpers.c tests/unit/broker/support/scan_helpers.h \
	tests/unit/broker/support/import_frames.c tests/unit/broker/support/import_frames.h \
	tests/unit/broker/support/news.c tests/unit/broker/support/news.h \
	tests/unit/broker/tenant/test_access.c \
	tests/unit/broker/operator/test_audit.c \
	tests/unit/broker/test_batch.c \
	tests/unit/broker/test_bounds.c \
	tests/unit/broker/delivery/test_browser.c \
	tests/unit/broker/operator/test_bulk.c \
	tests/unit/broker/operator/test_description.c \
	tests/unit/broker/test_api.c \
	tests/unit/broker/test_clock.c \
	tests/unit/broker/test_corrupt.c \
	tests/unit/broker/test_declare.c \
	tests/unit/broker/test_policies.c \
	tests/unit/broker/tenant/test_disk_space.c \
	tests/unit/broker/test_entry_size.c \
	tests/unit/broker/test_exchanges.c \
	tests/unit/broker/test_large_exchanges.c \
	tests/unit/broker/operator/test_fence.c \
	tests/unit/broker/test_ids.c \
	tests/unit/broker/operator/test_import.c \
	tests/unit/broker/delivery/test_forward.c \
	tests/unit/broker/support/routed_requests.c tests/unit/broker/support/routed_requests.h \
	tests/unit/broker/delivery/test_keys.c \
	tests/unit/broker/delivery/test_roles.c \
	tests/unit/broker/delivery/test_throttle.c \
	tests/unit/broker/delivery/test_trim.c \
	tests/unit/broker/delivery/test_late_delete.c \
	tests/unit/broker/delivery/test_lease.c \
	tests/unit/broker/delivery/test_link.c \
	tests/unit/broker/test_lag.c \
	tests/unit/broker/test_trash.c \
	tests/unit/broker/test_login.c \
	tests/unit/broker/publish/test_job_ids.c \
	tests/unit/broker/publish/test_producer.c \
	tests/unit/broker/tenant/test_filter_work.c \
	tests/unit/broker/tenant/test_publish_rate.c \
	tests/unit/broker/test_nodes.c \
	tests/unit/broker/test_paging.c tests/unit/broker/test_paging_keys.c \
	tests/unit/broker/support/paging_helpers.c tests/unit/broker/support/paging_helpers.h \
	tests/unit/broker/support/declare_helpers.c tests/unit/broker/support/declare_helpers.h \
	tests/unit/broker/test_rpc.c \
	tests/unit/broker/operator/test_metadata.c \
	tests/unit/broker/test_queues.c \
	tests/unit/broker/delivery/test_receive.c \
	tests/unit/broker/test_replay.c \
	tests/unit/broker/delivery/test_deadlines.c \
	tests/unit/broker/delivery/test_dispatch.c \
	tests/unit/broker/delivery/test_retry.c \
	tests/unit/broker/jobs/test_schedules.c \
	tests/unit/broker/tenant/test_admin_ops.c \
	tests/unit/broker/test_scan.c \
	tests/unit/broker/publish/test_admission.c \
	tests/unit/broker/operator/test_stats.c \
	tests/unit/broker/test_memory.c \
	tests/unit/broker/tenant/test_storage_quota.c \
	tests/unit/broker/support/tenant_helpers.c tests/unit/broker/support/tenant_helpers.h \
	tests/unit/broker/operator/test_tasks.c \
	tests/unit/broker/delivery/test_selective.c \
	tests/unit/broker/publish/test_route.c \
	tests/unit/broker/publish/test_send.c \
	tests/unit/broker/test_bindings.c \
	tests/unit/broker/test_churn.c \
	tests/unit/broker/test_client_batch.c \
	tests/unit/broker/publish/test_transaction.c \
	tests/unit/broker/test_topics.c \
	tests/unit/broker/test_validation.c \
	tests/unit/broker/test_work.c \
	tests/unit/broker/support/visits.c tests/unit/broker/support/visits.h \
	tests/unit/broker/support/world.c tests/unit/broker/support/world.h
tests_unit_test_broker_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=tree_next
tests_unit_test_broker_LDADD = $(BROKER_LIBS) $(UNIT_LIBS)
