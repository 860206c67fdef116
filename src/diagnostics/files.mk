# Problem detection, rates and message browsing. Start with monitor.h.
noinst_LIBRARIES += src/diagnostics/libdiagnostics.a
src_diagnostics_libdiagnostics_a_SOURCES = \
	src/diagnostics/browse.c src/diagnostics/browse.h \
	src/diagnostics/cache.c src/diagnostics/cache.h \
	src/diagnostics/consumers.c src/diagnostics/consumers.h \
	src/diagnostics/dead_route.c src/diagnostics/dead_route.h \
	src/diagnostics/declared.c src/diagnostics/declared.h \
	src/diagnostics/depths.c src/diagnostics/depths.h \
	src/diagnostics/forecast.c src/diagnostics/forecast.h \
	src/diagnostics/groups.c src/diagnostics/groups.h \
	src/diagnostics/monitor.c src/diagnostics/monitor.h \
	src/diagnostics/phrase.c src/diagnostics/phrase.h \
	src/diagnostics/policies.c src/diagnostics/policies.h \
	src/diagnostics/problem_text.c src/diagnostics/problem_text.h \
	src/diagnostics/problem_text_queue.c src/diagnostics/problem_text_queue.h \
	src/diagnostics/problems.c src/diagnostics/problems.h \
	src/diagnostics/ranking.c src/diagnostics/ranking.h \
	src/diagnostics/rates.c src/diagnostics/rates.h \
	src/diagnostics/reasons.c src/diagnostics/reasons.h \
	src/diagnostics/report.c src/diagnostics/report.h \
	src/diagnostics/sample.c src/diagnostics/sample.h \
	src/diagnostics/subscriptions.c \
	src/diagnostics/subscriptions.h \
	src/diagnostics/waits.c src/diagnostics/waits.h \
	src/diagnostics/trash/alias.c \
	src/diagnostics/trash/unroutable.c src/diagnostics/unroutable.h \
	src/diagnostics/walk.c src/diagnostics/walk.h
