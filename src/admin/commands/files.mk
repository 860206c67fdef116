# The handlers of admin commands, mostly one file per noun.
noinst_LIBRARIES += src/admin/commands/libadmin_commands.a
src_admin_commands_libadmin_commands_a_SOURCES = \
	src/admin/commands/storage/archive.c \
	src/admin/commands/storage/archive_scan.c src/admin/commands/storage/archive_scan.h \
	src/admin/commands/storage/backlog.c \
	src/admin/commands/backup.c \
	src/admin/commands/backup_section.c src/admin/commands/backup_section.h \
	src/admin/commands/as_of.c src/admin/commands/as_of.h \
	src/admin/commands/messages/bulk.c src/admin/commands/messages/bulk.h \
	src/admin/commands/binding_json.c src/admin/commands/binding_json.h \
	src/admin/commands/cluster.c \
	src/admin/commands/connection.c \
	src/admin/commands/create.c src/admin/commands/create.h \
	src/admin/commands/definitions/define_attributes.c \
	src/admin/commands/definitions/define_attributes.h \
	src/admin/commands/definitions/define_binding.c \
	src/admin/commands/definitions/define_declaration.c \
	src/admin/commands/definitions/define_declaration.h \
	src/admin/commands/definitions/define_key.c \
	src/admin/commands/definitions/define_policy.c \
	src/admin/commands/definitions/define_queue.c \
	src/admin/commands/definitions/define_schedule.c \
	src/admin/commands/definitions/define_subscription.c \
	src/admin/commands/definitions/item.c \
	src/admin/commands/definitions/item.h \
	src/admin/commands/definitions/sections.c \
	src/admin/commands/dependents.c src/admin/commands/dependents.h \
	src/admin/commands/diagnostics.c \
	src/admin/commands/expect.c src/admin/commands/expect.h \
	src/admin/commands/messages/find.c \
	src/admin/commands/messages/dlq.c \
	src/admin/commands/exchange.c \
	src/admin/commands/messages/finished.c src/admin/commands/messages/finished.h \
	src/admin/commands/messages/forwarded.c src/admin/commands/messages/forwarded.h \
	src/admin/commands/fence.c \
	src/admin/commands/import.c \
	src/admin/commands/original_names.c \
	src/admin/commands/messages/job.c \
	src/admin/commands/key.c \
	src/admin/commands/key_change.c src/admin/commands/key_change.h \
	src/admin/commands/key_quotas.c src/admin/commands/key_quotas.h \
	src/admin/commands/login.c \
	src/admin/commands/management/changes.c \
	src/admin/commands/management/clients.c \
	src/admin/commands/management/health.c \
	src/admin/commands/management/objects.c \
	src/admin/commands/management/policies.c \
	src/admin/commands/management/publish.c \
	src/admin/commands/management/totals.c \
	src/admin/commands/management/view.c src/admin/commands/management/view.h \
	src/admin/commands/management/walk.c src/admin/commands/management/walk.h \
	src/admin/commands/members.c \
	src/admin/commands/messages/msg.c src/admin/commands/messages/msg.h \
	src/admin/commands/migrate.c \
	src/admin/commands/migrate_message.c src/admin/commands/migrate_message.h \
	src/admin/commands/policy.c src/admin/commands/policy.h \
	src/admin/commands/queue.c \
	src/admin/commands/queue_request.c \
	src/admin/commands/schedule.c src/admin/commands/schedule.h \
	src/admin/commands/session.c \
	src/admin/commands/setting_notes.c src/admin/commands/setting_notes.h \
	src/admin/commands/settings.c src/admin/commands/settings.h \
	src/admin/commands/stats.c \
	src/admin/commands/storage/store_status.c src/admin/commands/storage/store_status.h \
	src/admin/commands/table.c src/admin/commands/table.h \
	src/admin/commands/subscription.c \
	src/admin/commands/subscription.h \
	src/admin/commands/tags.c src/admin/commands/tags.h \
	src/admin/commands/takeover.c \
	src/admin/commands/task.c src/admin/commands/task.h \
	src/admin/commands/trash/outlook.c src/admin/commands/trash/outlook.h \
	src/admin/commands/trash/restore.c \
	src/admin/commands/trash/selection.c src/admin/commands/trash/selection.h \
	src/admin/commands/trash/trash.c \
	src/admin/commands/topic.c src/admin/commands/topic.h
