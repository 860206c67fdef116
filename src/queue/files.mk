# The replicated state machine. List every .c and .h file of this directory.
noinst_LIBRARIES += src/queue/libqueue.a
src_queue_libqueue_a_SOURCES = \
	src/queue/access.c src/queue/access.h \
	src/queue/account.c src/queue/account.h \
	src/queue/admin.c src/queue/admin.h \
	src/queue/apply.c \
	src/queue/backlog.c src/queue/backlog.h \
	src/queue/backlog_fields.h \
	src/queue/backlog_format.c \
	src/queue/backlog_internal.h \
	src/queue/backlog_ops.c \
	src/queue/bulk.c src/queue/bulk.h \
	src/queue/credential.h \
	src/queue/dedup.c src/queue/dedup.h \
	src/queue/digest.c src/queue/digest.h \
	src/queue/envelope.h \
	src/queue/event_fields.h \
	src/queue/events.c src/queue/events.h \
	src/queue/fence.c src/queue/fence.h \
	src/queue/format_version.c src/queue/format_version.h \
	src/queue/import.c src/queue/import.h \
	src/queue/index.c src/queue/index.h \
	src/queue/key_table.c src/queue/key_table.h \
	src/queue/keys.c src/queue/keys.h \
	src/queue/leased.c src/queue/leased.h \
	src/queue/ledger.c src/queue/ledger.h src/queue/ledger_fields.h \
	src/queue/login.h \
	src/queue/lookup.c \
	src/queue/message.c \
	src/queue/message_fields.c src/queue/message_fields.h src/queue/message_source.h \
	src/queue/message_history.c src/queue/message_history.h \
	src/queue/metadata.c src/queue/metadata.h \
	src/queue/metadata_fields.h \
	src/queue/model.h \
	src/queue/move.c src/queue/move.h \
	src/queue/ops.h \
	src/queue/number.h \
	src/queue/pool.c \
	src/queue/producer.c src/queue/producer.h \
	src/queue/quota_fields.h \
	src/queue/record.c src/queue/record.h \
	src/queue/record_check.c src/queue/record_check.h \
	src/queue/record_fields.h \
	src/queue/record_skip.c src/queue/record_skip.h \
	src/queue/requeue.c src/queue/requeue.h \
	src/queue/salvage.c src/queue/salvage.h \
	src/queue/session.c \
	src/queue/settings.c src/queue/settings.h \
	src/queue/shared.h \
	src/queue/snapshot_format.h \
	src/queue/snapshot_read.c \
	src/queue/snapshot_scan.c src/queue/snapshot_scan.h \
	src/queue/snapshot_write.c src/queue/snapshot_write.h \
	src/queue/state.c src/queue/state.h \
	src/queue/state_check.c \
	src/queue/stats_history.c src/queue/stats_history.h \
	src/queue/stored_message.c src/queue/stored_message.h \
	src/queue/subscription.c src/queue/subscription_copy.c src/queue/subscription.h \
	src/queue/task.c src/queue/task.h \
	src/queue/tenant.c src/queue/tenant.h \
	src/queue/topic.c src/queue/topic.h \
	src/queue/topic_fields.h \
	src/queue/undo.c src/queue/undo.h \
	src/queue/undo_records.h \
	src/queue/waiting.c src/queue/waiting.h \
	src/queue/work_steps.h
