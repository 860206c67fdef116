# Operations on a stopped node: init, join, recover, restore and check.
noinst_LIBRARIES += src/offline/liboffline.a
src_offline_liboffline_a_SOURCES = \
	src/offline/check_config.c src/offline/check_config.h \
	src/offline/check_listen.c src/offline/check_listen.h \
	src/offline/check_user.c src/offline/check_user.h \
	src/offline/data.c src/offline/data.h \
	src/offline/data_archive.c src/offline/data_archive.h \
	src/offline/data_backlog.c src/offline/data_backlog.h \
	src/offline/data_backup.c \
	src/offline/data_skip.c \
	src/offline/data_state.c src/offline/data_state.h \
	src/offline/init.c src/offline/init.h \
	src/offline/join.c src/offline/join.h \
	src/offline/log_trial.c src/offline/log_trial.h \
	src/offline/probe.c src/offline/probe.h \
	src/offline/recover.c src/offline/recover.h \
	src/offline/restore.c
