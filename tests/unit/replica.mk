# The unit tests of src/replica, which use in-memory disks.
check_PROGRAMS += tests/unit/test-replica
tests_unit_test_replica_SOURCES = \
	tests/unit/replica/main.c \
	tests/unit/replica/suites.h \
	tests/unit/replica/test_consistency.c \
	tests/unit/replica/test_archiving.c \
	tests/unit/replica/test_catch_up.c \
	tests/unit/replica/test_digest.c \
	tests/unit/replica/test_disk.c \
	tests/unit/replica/test_paging.c \
	tests/unit/replica/test_replica.c \
	tests/unit/replica/test_clock.c \
	tests/unit/replica/three.c tests/unit/replica/three.h \
	tests/unit/replica/workers.c tests/unit/replica/workers.h \
	tests/unit/store/pages.c tests/unit/store/pages.h \
	tests/unit/store/memfiles.c tests/unit/store/memfiles.h \
	tests/unit/raft/memdisk.c \
	tests/unit/raft/memdisk.h
tests_unit_test_replica_LDADD = $(REPLICA_LIBS) $(UNIT_LIBS)

# The simulation of two histories.
check_PROGRAMS += tests/unit/test-histories
tests_unit_test_histories_SOURCES = \
	tests/sim/histories.c \
	tests/unit/raft/memdisk.c tests/unit/raft/memdisk.h \
	tests/mutants/broken.c tests/mutants/broken.h
nodist_tests_unit_test_histories_SOURCES = $(HISTORY_MUTANTS)
tests_unit_test_histories_LDADD = $(REPLICA_LIBS) $(UNIT_LIBS)
