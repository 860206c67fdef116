# What holdfastctl asks of a running node.
noinst_LIBRARIES += src/control/libcontrol.a
src_control_libcontrol_a_SOURCES = \
	src/control/archive_task.c src/control/archive_task.h \
	src/control/backup_archive.c src/control/backup_archive.h \
	src/control/backup_archive_format.c src/control/backup_archive_format.h \
	src/control/backup_file.c src/control/backup_file.h \
	src/control/caller.c src/control/caller.h \
	src/control/command.c src/control/command.h \
	src/control/commands.c src/control/commands.h \
	src/control/commands_admin.c \
	src/control/commands_archive.c \
	src/control/commands_args.c src/control/commands_args.h \
	src/control/commands_backup.c \
	src/control/commands_bulk.c src/control/commands_bulk.h \
	src/control/commands_cluster.c \
	src/control/commands_create.c \
	src/control/commands_dlq.c \
	src/control/commands_insight.c \
	src/control/commands_key.c \
	src/control/commands_login.c \
	src/control/commands_members.c \
	src/control/commands_msg.c \
	src/control/commands_queue.c \
	src/control/commands_run.c src/control/commands_run.h \
	src/control/commands_session.c \
	src/control/commands_settings.c src/control/commands_settings.h \
	src/control/commands_table.c src/control/commands_table.h \
	src/control/commands_topic.c src/control/commands_topic.h \
	src/control/control.c src/control/control.h \
	src/control/errands.c src/control/errands.h \
	src/control/exit.h \
	src/control/remote.c src/control/remote.h \
	src/control/stream.c src/control/stream.h
