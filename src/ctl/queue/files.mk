# Commands for those who use a queue: logins and contexts, publish, subscribe, what administrators ask.
noinst_LIBRARIES += src/ctl/queue/libqueue.a
src_ctl_queue_libqueue_a_SOURCES = \
	src/ctl/queue/admin.c src/ctl/queue/admin.h \
	src/ctl/queue/admin_bulk.c \
	src/ctl/queue/admin_list.c \
	src/ctl/queue/admin_remote.c \
	src/ctl/queue/bench.c \
	src/ctl/queue/context.c src/ctl/queue/context.h \
	src/ctl/queue/events.c \
	src/ctl/queue/filter.c src/ctl/queue/filter.h \
	src/ctl/queue/library.c src/ctl/queue/library.h \
	src/ctl/queue/login.c src/ctl/queue/login.h \
	src/ctl/queue/login_file.c src/ctl/queue/login_file.h \
	src/ctl/queue/place.c src/ctl/queue/place.h \
	src/ctl/queue/pub.c \
	src/ctl/queue/sub.c
