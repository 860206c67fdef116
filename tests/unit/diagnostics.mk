# The unit tests of src/diagnostics.
check_PROGRAMS += tests/unit/test-diagnostics
tests_unit_test_diagnostics_SOURCES = \
	tests/unit/broker/support/api_helpers.c tests/unit/broker/support/world.c \
	tests/unit/diagnostics/main.c tests/unit/diagnostics/suites.h \
	tests/unit/diagnostics/test_problems.c \
	tests/unit/diagnostics/test_monitor.c
tests_unit_test_diagnostics_LDADD = $(DIAGNOSTICS_LIBS) $(UNIT_LIBS)
