# The filter languages, the predicate form to which they compile, and the matcher.
noinst_LIBRARIES += src/filter/libfilter.a
src_filter_libfilter_a_SOURCES = \
	src/filter/predicate.c src/filter/predicate.h \
	src/filter/view.c src/filter/view.h
