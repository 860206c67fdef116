# Each decoder has a libFuzzer target tests/fuzz/fuzz-NAME and a corpus in tests/fuzz/corpus/NAME. The targets are
# built only with --enable-fuzz.
if ENABLE_FUZZ
include $(srcdir)/tests/fuzz/cluster.mk
include $(srcdir)/tests/fuzz/filter.mk
include $(srcdir)/tests/fuzz/protocol.mk
include $(srcdir)/tests/fuzz/http.mk
include $(srcdir)/tests/fuzz/queue.mk
include $(srcdir)/tests/fuzz/server.mk
endif
