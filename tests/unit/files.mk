# Each directory has one test program, tests/unit/test-DIRECTORY, which `tests/run unit` runs. UNIT_LIBS contains the
# shared helpers and must be last in the link line. marks.c is in a library so that only programs with assertions link
# its wrapper.
check_LIBRARIES += tests/unit/libunit.a
tests_unit_libunit_a_SOURCES = tests/unit/temp_dir.c tests/unit/temp_dir.h tests/unit/marks.c
UNIT_LIBS = tests/unit/libunit.a $(CHECK_LIBS)

# Optimizing the test cases takes longer than running them. The support code keeps the normal flags.
tests/unit/%.o: CFLAGS += $(if $(filter test_%,$(@F)),$(HF_TEST_CFLAGS))

# With sanitizers, the same is true of these directories, in which the tests spend little time.
if ENABLE_SANITIZERS
if !ENABLE_FUZZ
COLD_DIRS = admin backup client command config ctl diagnostics metrics node offline server
COLD_OBJECTS = $(foreach name,$(COLD_DIRS),src/$(name)/%.o)
$(COLD_OBJECTS): CFLAGS += $(HF_TEST_CFLAGS)
# CI compiles most test cases only here. They are not optimized, so gcc reports no false positives.
tests/unit/%.o: HF_TEST_CFLAGS += $(WERROR)
endif
endif

.PHONY: unit-programs other-test-programs
other-test-programs: $(filter-out tests/unit/%,$(check_PROGRAMS)) check-next-edits
unit-programs: $(filter tests/unit/% tests/trace/%,$(check_PROGRAMS))

include $(srcdir)/tests/unit/base.mk
include $(srcdir)/tests/unit/filter.mk
include $(srcdir)/tests/unit/queue.mk
include $(srcdir)/tests/unit/broker.mk
include $(srcdir)/tests/unit/protocol.mk
include $(srcdir)/tests/unit/amqp.mk
include $(srcdir)/tests/unit/http.mk
include $(srcdir)/tests/unit/smq.mk
include $(srcdir)/tests/unit/sqs.mk
include $(srcdir)/tests/unit/websocket.mk
include $(srcdir)/tests/unit/raft.mk
include $(srcdir)/tests/unit/cluster.mk
include $(srcdir)/tests/unit/store.mk
include $(srcdir)/tests/unit/replica.mk
include $(srcdir)/tests/unit/gateway.mk
include $(srcdir)/tests/unit/net.mk
include $(srcdir)/tests/unit/auth.mk
include $(srcdir)/tests/unit/diagnostics.mk
include $(srcdir)/tests/unit/node.mk
include $(srcdir)/tests/unit/backup.mk
include $(srcdir)/tests/unit/config.mk
include $(srcdir)/tests/unit/metrics.mk
include $(srcdir)/tests/unit/server.mk
include $(srcdir)/tests/unit/ctl.mk
include $(srcdir)/tests/unit/client.mk
