# The state and the periodic work of a running node.
noinst_LIBRARIES += src/node/libnode.a
src_node_libnode_a_SOURCES = \
	src/node/bootstrap.c src/node/bootstrap.h \
	src/node/certificates.c src/node/certificates.h \
	src/node/connections.c src/node/connections.h \
	src/node/diagnostics.c src/node/diagnostics.h \
	src/node/disk.c \
	src/node/http_endpoints.c src/node/http_endpoints.h \
	src/node/iteration_watch.c src/node/iteration_watch.h \
	src/node/copy_worker.c src/node/copy_worker.h \
	src/node/keyring.c src/node/keyring.h \
	src/node/members.c src/node/members.h \
	src/node/memory_watch.c \
	src/node/metrics_collect.c \
	src/node/metrics_rows.c src/node/metrics_rows.h \
	src/node/node.c src/node/node.h \
	src/node/outages.c src/node/outages.h \
	src/node/parts.h \
	src/node/progress.c src/node/progress.h \
	src/node/queue_cache.c src/node/queue_cache.h \
	src/node/rejection_log.c \
	src/node/sd_notify.c src/node/sd_notify.h \
	src/node/startup.c
