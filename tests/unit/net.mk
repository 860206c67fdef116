# Unit tests of src/net, which run against a fake core thread.
check_PROGRAMS += tests/unit/test-net
tests_unit_test_net_SOURCES = \
	tests/unit/net/certificate.c tests/unit/net/certificate.h \
	tests/unit/net/client.c tests/unit/net/client.h \
	tests/unit/net/line.c tests/unit/net/line.h \
	tests/unit/net/main.c \
	tests/unit/net/rig.c tests/unit/net/rig.h \
	tests/unit/net/suites.h \
	tests/unit/net/test_flow.c \
	tests/unit/net/test_windows.c \
	tests/unit/net/test_invalid_input.c \
	tests/unit/net/test_limits.c \
	tests/unit/net/test_line.c \
	tests/unit/net/test_login.c \
	tests/unit/net/test_many.c \
	tests/unit/net/test_node.c \
	tests/unit/net/test_metrics_listener.c \
	tests/unit/net/test_admission.c \
	tests/unit/net/test_memory.c \
	tests/unit/net/test_tickets.c \
	tests/unit/net/test_proxy.c \
	tests/unit/net/test_waiting.c
tests_unit_test_net_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=conn_next_copier,--wrap=conn_evict
tests_unit_test_net_LDADD = $(NET_LIBS) $(UNIT_LIBS)
