# The unit tests of src/config.
check_PROGRAMS += tests/unit/test-config
tests_unit_test_config_SOURCES = \
	tests/unit/config/main.c \
	tests/unit/config/suites.h \
	tests/unit/config/test_config.c \
	tests/unit/config/test_memory_budget.c
tests_unit_test_config_LDADD = $(SERVER_LIBS) $(UNIT_LIBS)
