check_PROGRAMS += tests/unit/test-client
tests_unit_test_client_SOURCES = \
	tests/unit/client/main.c \
	tests/unit/client/suites.h \
	tests/unit/client/test_dial.c \
	tests/unit/client/test_tls.c \
	tests/unit/client/test_unacked.c
tests_unit_test_client_LDADD = src/client/libclient.a $(BASE_LIBS) $(UNIT_LIBS)
