# What people are shown of a cluster: problems, rates, queues and messages. Begin with survey.h.
noinst_LIBRARIES += src/insight/libinsight.a
src_insight_libinsight_a_SOURCES = \
	src/insight/cache.c src/insight/cache.h \
	src/insight/facts.c src/insight/facts.h \
	src/insight/groups.c src/insight/groups.h \
	src/insight/messages.c src/insight/messages.h \
	src/insight/problems.c src/insight/problems.h \
	src/insight/ranking.c src/insight/ranking.h \
	src/insight/report.c src/insight/report.h \
	src/insight/sentences.c src/insight/sentences.h \
	src/insight/survey.c src/insight/survey.h \
	src/insight/trend.c src/insight/trend.h \
	src/insight/walk.c src/insight/walk.h
