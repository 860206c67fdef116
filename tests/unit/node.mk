# The unit tests of src/node.
check_PROGRAMS += tests/unit/test-node
tests_unit_test_node_SOURCES = \
	tests/unit/node/main.c \
	tests/unit/node/suites.h \
	tests/unit/node/test_http_endpoints.c \
	tests/unit/node/test_notify.c
tests_unit_test_node_LDADD = $(SERVER_LIBS) $(UNIT_LIBS)
