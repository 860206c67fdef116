# holdfastd: everything but main.c is in a library, so that tests can link it.
noinst_LIBRARIES += src/server/libserver.a
src_server_libserver_a_SOURCES = \
	src/server/assert_hook.c src/server/assert_hook.h \
	src/server/backup.c src/server/backup.h \
	src/server/backup_load.c src/server/backup_load.h \
	src/server/backup_restore.c \
	src/server/backup_segments.c \
	src/server/config_check.c src/server/config_check.h \
	src/server/config_listen.c src/server/config_listen.h \
	src/server/config_user.c src/server/config_user.h \
	src/server/data.c src/server/data.h \
	src/server/data_archive.c src/server/data_archive.h \
	src/server/data_skip.c \
	src/server/doors.c src/server/doors.h \
	src/server/init.c src/server/init.h \
	src/server/join.c src/server/join.h \
	src/server/life.c src/server/life.h \
	src/server/log_trial.c src/server/log_trial.h \
	src/server/recover.c src/server/recover.h \
	src/server/rejoin.c src/server/rejoin.h \
	src/server/stop.c \
	src/server/turn.c

sbin_PROGRAMS += src/server/holdfastd
src_server_holdfastd_SOURCES = src/server/main.c src/server/crash.c src/server/crash.h
src_server_holdfastd_LDADD = $(SERVER_LIBS)
