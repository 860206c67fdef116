# Leader-only state and decisions.
noinst_LIBRARIES += src/broker/libbroker.a
src_broker_libbroker_a_SOURCES = \
	src/broker/access.c src/broker/access.h \
	src/broker/ack_timeout.c src/broker/ack_timeout.h \
	src/broker/admin.c src/broker/admin.h \
	src/broker/admin_jobs.c src/broker/admin_jobs.h \
	src/broker/admin_read.c src/broker/admin_read.h \
	src/broker/api.c src/broker/api.h \
	src/broker/api_move.c \
	src/broker/api_purge.c \
	src/broker/api_queue.c \
	src/broker/api_receive.c \
	src/broker/api_send.c \
	src/broker/api_settle.c \
	src/broker/api_subscription.c \
	src/broker/api_topic.c \
	src/broker/archive.h \
	src/broker/attempts.c src/broker/attempts.h \
	src/broker/audit.c src/broker/audit.h \
	src/broker/authz.c src/broker/authz.h \
	src/broker/backfill.c src/broker/backfill.h \
	src/broker/backlog_reader.c src/broker/backlog_reader.h \
	src/broker/backlog_expiry.c src/broker/backlog_expiry.h \
	src/broker/batch.c src/broker/batch.h \
	src/broker/broker.c src/broker/broker.h \
	src/broker/browser.c src/broker/browser.h \
	src/broker/bulk.c \
	src/broker/change_rate.c src/broker/change_rate.h \
	src/broker/check.c \
	src/broker/client.c src/broker/client.h \
	src/broker/client_batch.c src/broker/client_batch.h \
	src/broker/client_share.c src/broker/client_share.h \
	src/broker/clock.c src/broker/clock.h \
	src/broker/compaction.c \
	src/broker/connection.c src/broker/connection.h \
	src/broker/consumer_policy.c src/broker/consumer_policy.h \
	src/broker/content_dedup.c src/broker/content_dedup.h \
	src/broker/copy.c src/broker/copy.h \
	src/broker/dead_letters.c src/broker/dead_letters.h \
	src/broker/delay.c src/broker/delay.h \
	src/broker/disk_space.c src/broker/disk_space.h \
	src/broker/dispatch.c src/broker/dispatch.h \
	src/broker/events.c src/broker/events.h \
	src/broker/expiry.c src/broker/expiry.h \
	src/broker/failures.c src/broker/failures.h \
	src/broker/fanout.c src/broker/fanout.h \
	src/broker/fence.c src/broker/fence.h \
	src/broker/filter_pace.h \
	src/broker/gateways.h \
	src/broker/internal.h \
	src/broker/leader_queue.c src/broker/leader_queue.h \
	src/broker/grants.c src/broker/grants.h \
	src/broker/import.c src/broker/import.h \
	src/broker/import_position.c src/broker/import_position.h \
	src/broker/isolation.c src/broker/isolation.h \
	src/broker/lease.c src/broker/lease.h \
	src/broker/link.c src/broker/link.h \
	src/broker/login.c src/broker/login.h \
	src/broker/memory.c src/broker/memory.h \
	src/broker/message_history.c src/broker/message_history.h \
	src/broker/metadata.c src/broker/metadata.h \
	src/broker/operate.c src/broker/operate.h \
	src/broker/outbox.c src/broker/outbox.h \
	src/broker/producer.c src/broker/producer.h \
	src/broker/overflow.c src/broker/overflow.h \
	src/broker/page_in.c \
	src/broker/page_out.c \
	src/broker/page_records.c src/broker/page_records.h \
	src/broker/page_selection.c \
	src/broker/pager.c src/broker/pager.h \
	src/broker/paging.h \
	src/broker/policy.c src/broker/policy.h \
	src/broker/poller.c src/broker/poller.h \
	src/broker/parked.c src/broker/parked.h \
	src/broker/publish.c src/broker/publish.h \
	src/broker/publish_rate.c src/broker/publish_rate.h \
	src/broker/quota.c src/broker/quota.h \
	src/broker/reads.c src/broker/reads.h \
	src/broker/reattach.c \
	src/broker/recovery.c src/broker/recovery.h \
	src/broker/rejections.c src/broker/rejections.h \
	src/broker/reply_log.c src/broker/reply_log.h \
	src/broker/resident_walk.h \
	src/broker/retry.c src/broker/retry.h \
	src/broker/rewind.c src/broker/rewind.h \
	src/broker/scan.c src/broker/scan.h \
	src/broker/scan_window.c src/broker/scan_window.h \
	src/broker/segments.h \
	src/broker/selective.c src/broker/selective.h \
	src/broker/selective_internal.h src/broker/selective_rules.c \
	src/broker/session.c src/broker/session.h \
	src/broker/settle.c src/broker/settle.h \
	src/broker/stats.c src/broker/stats.h \
	src/broker/stats_query.c src/broker/stats_query.h \
	src/broker/storage_quota.c src/broker/storage_quota.h \
	src/broker/subscriber.c src/broker/subscriber.h \
	src/broker/subscription_budget.c src/broker/subscription_budget.h \
	src/broker/task.c src/broker/task.h \
	src/broker/temporary.c src/broker/temporary.h \
	src/broker/timer.c src/broker/timer.h \
	src/broker/topics.c src/broker/topics.h \
	src/broker/transaction.c src/broker/transaction.h \
	src/broker/transfer.c \
	src/broker/work.c src/broker/work.h
