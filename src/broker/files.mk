# Leader-only state and decisions.
noinst_LIBRARIES += src/broker/libbroker.a
src_broker_libbroker_a_SOURCES = \
	src/broker/broker.c src/broker/broker.h \
	src/broker/check.c \
	src/broker/gateways.h \
	src/broker/segments.h \
	src/broker/backlog/backlog_reader.c src/broker/backlog/backlog_reader.h \
	src/broker/backlog/compaction.c \
	src/broker/backlog/delay.c src/broker/backlog/delay.h \
	src/broker/backlog/page_in.c \
	src/broker/backlog/page_out.c \
	src/broker/backlog/page_records.c src/broker/backlog/page_records.h \
	src/broker/backlog/page_selection.c \
	src/broker/backlog/pager.c src/broker/backlog/pager.h \
	src/broker/backlog/pager_status.h \
	src/broker/backlog/parked.c src/broker/backlog/parked.h \
	src/broker/backlog/resident_walk.h \
	src/broker/backlog/scan.c src/broker/backlog/scan.h \
	src/broker/backlog/scan_window.c src/broker/backlog/scan_window.h \
	src/broker/backlog/segment_recovery.c src/broker/backlog/segment_recovery.h \
	src/broker/backlog/wakeups.c src/broker/backlog/wakeups.h \
	src/broker/client/admin.c src/broker/client/admin.h \
	src/broker/client/admin_read.c src/broker/client/admin_read.h \
	src/broker/client/client_batch.c src/broker/client/client_batch.h \
	src/broker/client/link.c src/broker/client/link.h \
	src/broker/client/login.c src/broker/client/login.h \
	src/broker/client/reattach.c \
	src/broker/client/transaction.c src/broker/client/transaction.h \
	src/broker/consumer/client.c src/broker/consumer/client.h \
	src/broker/consumer/poller.c src/broker/consumer/poller.h \
	src/broker/consumer/polls.c src/broker/consumer/polls.h \
	src/broker/consumer/receive_attempts.c src/broker/consumer/receive_attempts.h \
	src/broker/core/api_reply.c src/broker/core/api_reply.h \
	src/broker/core/audit.c src/broker/core/audit.h \
	src/broker/core/backup_status.c src/broker/core/backup_status.h \
	src/broker/core/supported_version.c src/broker/core/supported_version.h \
	src/broker/core/batch.c src/broker/core/batch.h \
	src/broker/core/changes.c src/broker/core/changes.h \
	src/broker/core/clock.c src/broker/core/clock.h \
	src/broker/core/connection.c src/broker/core/connection.h \
	src/broker/core/consumer_policy.c src/broker/core/consumer_policy.h \
	src/broker/core/dead_letters.c src/broker/core/dead_letters.h \
	src/broker/core/event_draft.c src/broker/core/event_draft.h \
	src/broker/core/events.c src/broker/core/events.h \
	src/broker/core/failures.c src/broker/core/failures.h \
	src/broker/core/internal.h \
	src/broker/core/leader_queue.c src/broker/core/leader_queue.h \
	src/broker/core/lifetime.c src/broker/core/lifetime.h \
	src/broker/core/memory.c src/broker/core/memory.h \
	src/broker/core/message_history.c src/broker/core/message_history.h \
	src/broker/core/notifications.c src/broker/core/notifications.h \
	src/broker/core/outages.c src/broker/core/outages.h \
	src/broker/core/outbox.c src/broker/core/outbox.h \
	src/broker/core/producer.c src/broker/core/producer.h \
	src/broker/core/reads.c src/broker/core/reads.h \
	src/broker/core/reply_log.c src/broker/core/reply_log.h \
	src/broker/core/stats_levels.c src/broker/core/stats_levels.h \
	src/broker/core/time_offset.c src/broker/core/time_offset.h \
	src/broker/core/timer.c src/broker/core/timer.h \
	src/broker/core/timers.def \
	src/broker/core/upcalls.h \
	src/broker/core/work.c src/broker/core/work.h \
	src/broker/delivery/ack_timeout.c src/broker/delivery/ack_timeout.h \
	src/broker/delivery/backlog_expiry.c src/broker/delivery/backlog_expiry.h \
	src/broker/delivery/browser.c src/broker/delivery/browser.h \
	src/broker/delivery/cutoffs.c src/broker/delivery/cutoffs.h \
	src/broker/delivery/dispatch.c src/broker/delivery/dispatch.h \
	src/broker/delivery/expiry.c src/broker/delivery/expiry.h \
	src/broker/delivery/forward.c src/broker/delivery/forward.h \
	src/broker/delivery/forwarded.c src/broker/delivery/forwarded.h \
	src/broker/delivery/isolation.c src/broker/delivery/isolation.h \
	src/broker/delivery/lease.c src/broker/delivery/lease.h \
	src/broker/delivery/outage.c src/broker/delivery/outage.h \
	src/broker/delivery/requeue.c src/broker/delivery/requeue.h \
	src/broker/delivery/retry.c src/broker/delivery/retry.h \
	src/broker/delivery/roles.c src/broker/delivery/roles.h \
	src/broker/delivery/selective.c src/broker/delivery/selective.h \
	src/broker/delivery/selective_internal.h \
	src/broker/delivery/selective_rules.c \
	src/broker/delivery/session.c src/broker/delivery/session.h \
	src/broker/delivery/settle.c src/broker/delivery/settle.h \
	src/broker/delivery/throttle.c src/broker/delivery/throttle.h \
	src/broker/delivery/trim.c src/broker/delivery/trim.h \
	src/broker/delivery/withdraw.c src/broker/delivery/withdraw.h \
	src/broker/delivery/withdrawn_jobs.c src/broker/delivery/withdrawn_jobs.h \
	src/broker/jobs/occurrence.c src/broker/jobs/occurrence.h \
	src/broker/jobs/schedule_message.c src/broker/jobs/schedule_message.h \
	src/broker/jobs/schedules.c src/broker/jobs/schedules.h \
	src/broker/lifecycle/access_keys.c src/broker/lifecycle/access_keys.h \
	src/broker/lifecycle/access_policy.c src/broker/lifecycle/access_policy.h \
	src/broker/lifecycle/api_authorize.c src/broker/lifecycle/api_authorize.h \
	src/broker/lifecycle/authz_enforce.c src/broker/lifecycle/authz_enforce.h \
	src/broker/lifecycle/declare.c src/broker/lifecycle/declare.h \
	src/broker/lifecycle/exchanges.c src/broker/lifecycle/exchanges.h \
	src/broker/lifecycle/expiry_step.c src/broker/lifecycle/expiry_step.h \
	src/broker/lifecycle/grants.c src/broker/lifecycle/grants.h \
	src/broker/lifecycle/jms_subscriber.c src/broker/lifecycle/jms_subscriber.h \
	src/broker/lifecycle/link_queues.c src/broker/lifecycle/link_queues.h \
	src/broker/lifecycle/name_walk.c src/broker/lifecycle/name_walk.h \
	src/broker/lifecycle/policies.c src/broker/lifecycle/policies.h \
	src/broker/lifecycle/policy_match.c src/broker/lifecycle/policy_match.h \
	src/broker/lifecycle/purge.c src/broker/lifecycle/purge.h \
	src/broker/lifecycle/queue_lifecycle.c src/broker/lifecycle/queue_lifecycle.h \
	src/broker/lifecycle/rewind.c src/broker/lifecycle/rewind.h \
	src/broker/lifecycle/temporary.c src/broker/lifecycle/temporary.h \
	src/broker/lifecycle/topics.c src/broker/lifecycle/topics.h \
	src/broker/operator/as_of.c src/broker/operator/as_of.h \
	src/broker/operator/bulk.c \
	src/broker/operator/dead_letter_notes.c src/broker/operator/dead_letter_notes.h \
	src/broker/operator/deletion_warning.c src/broker/operator/deletion_warning.h \
	src/broker/operator/fence.c src/broker/operator/fence.h \
	src/broker/operator/forwarded_tally.c src/broker/operator/forwarded_tally.h \
	src/broker/operator/import.c src/broker/operator/import.h \
	src/broker/operator/import_position.c src/broker/operator/import_position.h \
	src/broker/operator/match.c src/broker/operator/match.h \
	src/broker/operator/metadata.c src/broker/operator/metadata.h \
	src/broker/operator/migrate.c src/broker/operator/migrate.h \
	src/broker/operator/operate.c src/broker/operator/operate.h \
	src/broker/operator/stats.c src/broker/operator/stats.h \
	src/broker/operator/stats_query.c src/broker/operator/stats_query.h \
	src/broker/operator/stats_series.c src/broker/operator/stats_series.h \
	src/broker/operator/task.c src/broker/operator/task.h \
	src/broker/publish/admission.c src/broker/publish/admission.h \
	src/broker/publish/content_dedup.c src/broker/publish/content_dedup.h \
	src/broker/publish/copy.c src/broker/publish/copy.h \
	src/broker/publish/duplicates.c src/broker/publish/duplicates.h \
	src/broker/publish/pending.c src/broker/publish/pending.h \
	src/broker/publish/publish.c src/broker/publish/publish.h \
	src/broker/publish/rejections.c src/broker/publish/rejections.h \
	src/broker/publish/space_check.c src/broker/publish/space_check.h \
	src/broker/publish/successor.c src/broker/publish/successor.h \
	src/broker/stateless/api.c src/broker/stateless/api.h \
	src/broker/stateless/api_move.c \
	src/broker/stateless/api_queue.c \
	src/broker/stateless/api_receive.c \
	src/broker/stateless/api_send.c \
	src/broker/stateless/api_settle.c \
	src/broker/stateless/api_subscription.c \
	src/broker/stateless/api_topic.c \
	src/broker/tenant/access.c src/broker/tenant/access.h \
	src/broker/tenant/admin_ops.c src/broker/tenant/admin_ops.h \
	src/broker/tenant/authz.c src/broker/tenant/authz.h \
	src/broker/tenant/change_rate.c src/broker/tenant/change_rate.h \
	src/broker/tenant/client_share.c src/broker/tenant/client_share.h \
	src/broker/tenant/contention.c src/broker/tenant/contention.h \
	src/broker/tenant/disk_space.c src/broker/tenant/disk_space.h \
	src/broker/tenant/filter_pace.c src/broker/tenant/filter_pace.h \
	src/broker/tenant/publish_rate.c src/broker/tenant/publish_rate.h \
	src/broker/tenant/quota.c src/broker/tenant/quota.h \
	src/broker/tenant/storage_quota.c src/broker/tenant/storage_quota.h \
	src/broker/publish/unroutable.c src/broker/publish/unroutable.h \
	src/broker/trash/erase_schedules.c src/broker/trash/erase_schedules.h \
	src/broker/trash/eviction.c src/broker/trash/eviction.h \
	src/broker/trash/recreate.c src/broker/trash/recreate.h \
	src/broker/publish/trash/bin_shares.c src/broker/publish/trash/bin_shares.h \
	src/broker/publish/trash/deleted_routes.c src/broker/publish/trash/deleted_routes.h \
	src/broker/trash/purge_bins.c src/broker/trash/purge_bins.h \
	src/broker/publish/trash/unroutable_report.c src/broker/publish/trash/unroutable_report.h \
	src/broker/trash/trash_bounds.c src/broker/trash/trash_bounds.h \
	src/broker/topic/archive.h \
	src/broker/topic/archive_trim.c src/broker/topic/archive_trim.h \
	src/broker/topic/backfill.c src/broker/topic/backfill.h \
	src/broker/topic/fanout.c src/broker/topic/fanout.h \
	src/broker/topic/route.c src/broker/topic/route.h \
	src/broker/topic/route_report.c src/broker/topic/route_report.h \
	src/broker/topic/spool.c src/broker/topic/spool.h \
	src/broker/topic/subscriber_rules.c src/broker/topic/subscriber_rules.h
