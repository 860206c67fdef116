# The unit tests of src/node.
check_PROGRAMS += tests/unit/test-node
tests_unit_test_node_SOURCES = \
	tests/unit/node/main.c \
	tests/unit/node/suites.h \
	tests/unit/node/test_http_endpoints.c \
	tests/unit/node/test_notify.c \
	tests/unit/node/test_queue_cache.c \
	tests/unit/node/test_stop.c \
	tests/unit/replica/three.c tests/unit/replica/three.h \
	tests/unit/raft/memdisk.c tests/unit/raft/memdisk.h
tests_unit_test_node_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=command_request_leader
tests_unit_test_node_LDADD = $(SERVER_LIBS) $(UNIT_LIBS)
