# The metrics snapshot, its output formats and the metrics listener.
noinst_LIBRARIES += src/metrics/libmetrics.a
src_metrics_libmetrics_a_SOURCES = \
	src/metrics/http.c src/metrics/http.h \
	src/metrics/json.c \
	src/metrics/metrics.c src/metrics/metrics.h \
	src/metrics/process.c src/metrics/process.h \
	src/metrics/prometheus.c src/metrics/prometheus.h \
	src/metrics/tenants.c \
	src/metrics/text.c
