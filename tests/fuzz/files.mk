# Each decoder has a libFuzzer target tests/fuzz/fuzz-NAME and a corpus in tests/fuzz/corpus/NAME. The targets are
# built only with sanitizers. Without --enable-fuzz, replay.c takes the place of libFuzzer.
if ENABLE_SANITIZERS
if ENABLE_FUZZ
FUZZ_LDFLAGS = -fsanitize=fuzzer
else
FUZZ_LIBS = tests/fuzz/libreplay.a
check_LIBRARIES += tests/fuzz/libreplay.a
tests_fuzz_libreplay_a_SOURCES = tests/fuzz/support/replay.c
tests/fuzz/%.o: CFLAGS += $(HF_TEST_CFLAGS)
endif
include $(srcdir)/tests/fuzz/cluster.mk
include $(srcdir)/tests/fuzz/protocol.mk
include $(srcdir)/tests/fuzz/queue.mk
include $(srcdir)/tests/fuzz/server.mk
endif
