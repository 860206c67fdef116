# The unit tests of src/filter.
check_PROGRAMS += tests/unit/test-filter
tests_unit_test_filter_SOURCES = \
	tests/unit/filter/main.c tests/unit/filter/suites.h \
	tests/unit/filter/rig.c tests/unit/filter/rig.h \
	tests/unit/filter/test_bindings.c \
	tests/unit/filter/test_compile.c \
	tests/unit/filter/test_match.c \
	tests/unit/filter/test_selector.c \
	tests/unit/filter/test_work_limit.c
tests_unit_test_filter_LDADD = $(FILTER_LIBS) $(UNIT_LIBS)
