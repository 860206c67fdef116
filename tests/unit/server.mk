# The unit tests of src/server.
check_PROGRAMS += tests/unit/test-server
tests_unit_test_server_SOURCES = \
	tests/unit/server/main.c \
	tests/unit/server/suites.h \
	tests/unit/server/test_rejoin.c
tests_unit_test_server_LDADD = $(SERVER_LIBS) $(UNIT_LIBS)
