# The unit tests of src/insight.
check_PROGRAMS += tests/unit/test-insight
tests_unit_test_insight_SOURCES = \
	tests/unit/broker/calls.c tests/unit/broker/world.c \
	tests/unit/insight/main.c tests/unit/insight/suites.h \
	tests/unit/insight/test_problems.c \
	tests/unit/insight/test_survey.c
tests_unit_test_insight_LDADD = $(INSIGHT_LIBS) $(UNIT_LIBS)
