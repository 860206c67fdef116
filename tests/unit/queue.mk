# The unit tests of src/queue.
check_PROGRAMS += tests/unit/test-queue
tests_unit_test_queue_SOURCES = \
	tests/unit/queue/main.c tests/unit/queue/suites.h \
	tests/unit/queue/rig.c tests/unit/queue/rig.h \
	tests/unit/queue/rig_actions.c \
	tests/unit/queue/rig_backlog.c \
	tests/unit/queue/test_backlog.c \
	tests/unit/queue/test_access.c \
	tests/unit/queue/test_apply.c \
	tests/unit/queue/test_epoch.c \
	tests/unit/queue/test_stats_history.c \
	tests/unit/queue/test_snapshot.c \
	tests/unit/queue/test_snapshot_invalid.c \
	tests/unit/queue/test_undo.c \
	tests/unit/queue/test_format_version.c \
	tests/unit/queue/test_early_layout.c \
	tests/unit/queue/test_model.c \
	tests/unit/queue/test_record.c \
	tests/unit/queue/test_salvage.c \
	tests/unit/queue/test_settings.c \
	tests/unit/queue/test_bulk.c \
	tests/unit/queue/test_outcomes.c \
	tests/unit/queue/test_message_history.c
tests_unit_test_queue_LDADD = $(QUEUE_LIBS) $(UNIT_LIBS)
