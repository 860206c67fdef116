# The unit tests of src/metrics.
check_PROGRAMS += tests/unit/test-metrics
tests_unit_test_metrics_SOURCES = \
	tests/unit/metrics/main.c \
	tests/unit/metrics/suites.h \
	tests/unit/metrics/test_metrics.c \
	tests/unit/broker/support/api_helpers.c tests/unit/broker/support/world.c \
	tests/unit/metrics/test_rows.c \
	tests/unit/metrics/test_prometheus.c
tests_unit_test_metrics_LDADD = $(SERVER_LIBS) $(UNIT_LIBS)
