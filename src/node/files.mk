# What a running node consists of, and what watches it.
noinst_LIBRARIES += src/node/libnode.a
src_node_libnode_a_SOURCES = \
	src/node/certificates.c src/node/certificates.h \
	src/node/config.c src/node/config.h \
	src/node/directory.c src/node/directory.h \
	src/node/disk.c \
	src/node/keyring.c src/node/keyring.h \
	src/node/members.c src/node/members.h \
	src/node/memory.c src/node/memory.h \
	src/node/memory_watch.c \
	src/node/metrics.h \
	src/node/metrics_collect.c \
	src/node/metrics_json.c \
	src/node/metrics_ready.c \
	src/node/metrics_text.c \
	src/node/node.c src/node/node.h \
	src/node/notify.c src/node/notify.h \
	src/node/pages.c src/node/pages.h \
	src/node/parts.h \
	src/node/process.c src/node/process.h \
	src/node/progress.c src/node/progress.h \
	src/node/rounds.c src/node/rounds.h \
	src/node/start.c
