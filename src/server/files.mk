# holdfastd. All files except main.c and crash.c are in a library, so that tests can link them.
noinst_LIBRARIES += src/server/libserver.a
src_server_libserver_a_SOURCES = \
	src/server/dev.c src/server/dev.h src/server/dev_internal.h src/server/dev_output.c src/server/dev_setup.c \
	src/server/dev_http.c \
	src/server/listeners.c src/server/listeners.h \
	src/server/loop.c \
	src/server/definitions.c src/server/definitions.h \
	src/server/rejoin.c src/server/rejoin.h \
	src/server/server.c src/server/server.h \
	src/server/shutdown.c

sbin_PROGRAMS += src/server/holdfastd
src_server_holdfastd_SOURCES = src/server/main.c src/server/crash.c src/server/crash.h
src_server_holdfastd_LDADD = $(SERVER_LIBS)
