# The fuzz targets of cluster/ and raft/.
check_PROGRAMS += tests/fuzz/fuzz-cluster tests/fuzz/fuzz-disk

tests_fuzz_fuzz_cluster_SOURCES = tests/fuzz/fuzz_cluster.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_cluster_LDADD = $(FUZZ_LIBS) $(CLUSTER_LIBS)
tests_fuzz_fuzz_cluster_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

tests_fuzz_fuzz_disk_SOURCES = tests/fuzz/fuzz_disk.c tests/fuzz/fuzz.h \
	tests/fuzz/support/logmaker.c tests/fuzz/support/logmaker.h
tests_fuzz_fuzz_disk_LDADD = $(FUZZ_LIBS) $(DISK_LIBS)
tests_fuzz_fuzz_disk_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
