# The unit tests of src/auth.
check_PROGRAMS += tests/unit/test-auth
tests_unit_test_auth_SOURCES = \
	tests/unit/auth/main.c \
	tests/unit/auth/suites.h \
	tests/unit/auth/test_auth.c \
	tests/unit/auth/test_throttle.c
tests_unit_test_auth_LDADD = $(SERVER_LIBS) $(UNIT_LIBS)
