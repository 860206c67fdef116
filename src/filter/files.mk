# The filter languages, the predicate form to which they compile, and the matcher.
noinst_LIBRARIES += src/filter/libfilter.a
src_filter_libfilter_a_SOURCES = \
	src/filter/binding_index.c src/filter/binding_index.h \
	src/filter/binding_parts.h \
	src/filter/bindings.c src/filter/bindings.h \
	src/filter/expression.c src/filter/expression.h \
	src/filter/fields.c src/filter/fields.h \
	src/filter/form.c src/filter/form.h \
	src/filter/labels.c \
	src/filter/match.c \
	src/filter/predicate.c src/filter/predicate.h \
	src/filter/properties.c src/filter/properties.h \
	src/filter/scalar.c src/filter/scalar.h \
	src/filter/selector.c \
	src/filter/sns_policy.c \
	src/filter/view.c src/filter/view.h
