# The replicated state machine. List every .c and .h file of this directory.
noinst_LIBRARIES += src/queue/libqueue.a
src_queue_libqueue_a_SOURCES = \
	src/queue/admin.c src/queue/admin.h \
	src/queue/event_fields.h \
	src/queue/events.c src/queue/events.h \
	src/queue/fence.c src/queue/fence.h \
	src/queue/history_events.c src/queue/history_events.h \
	src/queue/import.c src/queue/import.h \
	src/queue/index.c src/queue/index.h \
	src/queue/key_table.c src/queue/key_table.h \
	src/queue/lookup.c \
	src/queue/metadata.c src/queue/metadata.h \
	src/queue/metadata_fields.h \
	src/queue/forward_fields.h \
	src/queue/model.h \
	src/queue/name_defaults.h \
	src/queue/number.h \
	src/queue/ops.h \
	src/queue/policy.c src/queue/policy.h \
	src/queue/policy_fields.h \
	src/queue/senders.c src/queue/senders.h \
	src/queue/settings.c src/queue/settings.def src/queue/settings.h \
	src/queue/shared_settings.c src/queue/shared_settings.h \
	src/queue/state.c src/queue/state.h \
	src/queue/state_check.c \
	src/queue/stats_extremes.c src/queue/stats_extremes.h \
	src/queue/stats_history.c src/queue/stats_history.h \
	src/queue/subset.c src/queue/subset.h \
	src/queue/task.c src/queue/task.h \
	src/queue/trash/bin_notes.c src/queue/trash/bin_notes.h \
	src/queue/trash/bins.c src/queue/trash/bins.h \
	src/queue/trash/definition.c src/queue/trash/definition.h \
	src/queue/trash/definition_format.c \
	src/queue/trash/ended_routes.c src/queue/trash/ended_routes.h \
	src/queue/trash/trash.c src/queue/trash/trash.h \
	src/queue/trash/trash_fields.h \
	src/queue/trash/trash_format.c \
	src/queue/undo.c src/queue/undo.h \
	src/queue/undo_records.h \
	src/queue/work_steps.h \
	src/queue/backlog/backlog.c src/queue/backlog/backlog.h \
	src/queue/backlog/backlog_fields.h \
	src/queue/backlog/backlog_format.c \
	src/queue/backlog/backlog_internal.h \
	src/queue/backlog/backlog_ops.c \
	src/queue/backlog/key_plan.c src/queue/backlog/key_plan.h \
	src/queue/backlog/stored_message.c src/queue/backlog/stored_message.h \
	src/queue/jobs/job_index.c src/queue/jobs/job_index.h \
	src/queue/jobs/withdrawn.c src/queue/jobs/withdrawn.h src/queue/jobs/withdrawn_fields.h \
	src/queue/jobs/schedule.c src/queue/jobs/schedule.h src/queue/jobs/schedule_fields.h \
	src/queue/message/bulk.c src/queue/message/bulk.h \
	src/queue/message/capacity.h \
	src/queue/message/dedup.c src/queue/message/dedup.h \
	src/queue/message/handle_index.c src/queue/message/handle_index.h \
	src/queue/message/keys.c src/queue/message/keys.h \
	src/queue/message/leased.c src/queue/message/leased.h \
	src/queue/message/drops.c src/queue/message/drops.h \
	src/queue/message/earlier_ttl.c src/queue/message/earlier_ttl.h \
	src/queue/message/ledger.c src/queue/message/ledger.h src/queue/message/ledger_fields.h \
	src/queue/message/message.c \
	src/queue/message/message_fields.c src/queue/message/message_fields.h src/queue/message/message_source.h \
	src/queue/message/message_history.c src/queue/message/message_history.h \
	src/queue/message/move.c src/queue/message/move.h \
	src/queue/message/origin.c src/queue/message/origin.h \
	src/queue/message/outcomes.c src/queue/message/outcomes.h \
	src/queue/message/pool.c \
	src/queue/message/producer.c src/queue/message/producer.h \
	src/queue/message/requeue.c src/queue/message/requeue.h \
	src/queue/message/session.c \
	src/queue/message/waiting.c src/queue/message/waiting.h \
	src/queue/record/apply.c \
	src/queue/record/early_layout.c src/queue/record/early_layout.h \
	src/queue/record/format_version.c src/queue/record/format_version.h \
	src/queue/record/record.c src/queue/record/record.h src/queue/record/record_codec.h \
	src/queue/record/record_check.c src/queue/record/record_check.h \
	src/queue/record/record_fields.h src/queue/record/records.def \
	src/queue/record/record_skip.c src/queue/record/record_skip.h \
	src/queue/record/salvage.c src/queue/record/salvage.h \
	src/queue/snapshot/digest.c src/queue/snapshot/digest.h \
	src/queue/snapshot/snapshot_format.h \
	src/queue/snapshot/snapshot_read.c \
	src/queue/snapshot/snapshot_scan.c src/queue/snapshot/snapshot_scan.h \
	src/queue/snapshot/snapshot_write.c src/queue/snapshot/snapshot_write.h \
	src/queue/tenant/access.c src/queue/tenant/access.h \
	src/queue/tenant/account.c src/queue/tenant/account.h \
	src/queue/tenant/credential.h \
	src/queue/tenant/login.c src/queue/tenant/login.h \
	src/queue/tenant/quota_fields.h \
	src/queue/tenant/tenant.c src/queue/tenant/tenant.h \
	src/queue/topic/bookmark.c src/queue/topic/bookmark.h \
	src/queue/topic/envelope.h \
	src/queue/topic/holding.c src/queue/topic/holding.h \
	src/queue/topic/routing_fields.h \
	src/queue/topic/shared.h \
	src/queue/topic/subscription.c src/queue/topic/subscription_copy.c src/queue/topic/subscription.h \
	src/queue/topic/topic.c src/queue/topic/topic.h \
	src/queue/topic/topic_fields.h
