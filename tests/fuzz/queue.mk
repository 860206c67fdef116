# The fuzz targets of src/queue.
check_PROGRAMS += tests/fuzz/fuzz-records tests/fuzz/fuzz-snapshot tests/fuzz/fuzz-backlog

tests_fuzz_fuzz_records_SOURCES = tests/fuzz/fuzz_records.c tests/fuzz/fuzz.h \
	tests/fuzz/support/records_fit.c tests/fuzz/support/records_fit.h tests/fuzz/support/valid_state.h
tests_fuzz_fuzz_records_LDADD = $(FUZZ_LIBS) $(QUEUE_LIBS)
tests_fuzz_fuzz_records_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

# The wrapper can bypass the loader's digest check, so that the fuzzer reaches the code after it.
tests_fuzz_fuzz_snapshot_SOURCES = tests/fuzz/fuzz_snapshot.c tests/fuzz/fuzz.h tests/fuzz/support/valid_state.h
tests_fuzz_fuzz_snapshot_LDADD = $(FUZZ_LIBS) $(QUEUE_LIBS)
tests_fuzz_fuzz_snapshot_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS) -Wl,--wrap=digest_join

# The wrapper disables all checksums, so that the fuzzer reaches the code after them.
tests_fuzz_fuzz_backlog_SOURCES = tests/fuzz/fuzz_backlog.c tests/fuzz/fuzz.h tests/fuzz/support/valid_state.h
tests_fuzz_fuzz_backlog_LDADD = $(FUZZ_LIBS) $(QUEUE_LIBS)
tests_fuzz_fuzz_backlog_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS) -Wl,--wrap=crc32c

# The import target also needs a broker. Its wrapper disables all checksums too.
check_PROGRAMS += tests/fuzz/fuzz-import
tests_fuzz_fuzz_import_SOURCES = tests/fuzz/fuzz_import.c tests/fuzz/fuzz.h tests/fuzz/support/valid_state.h \
	tests/unit/broker/support/world.c tests/unit/broker/support/world.h
tests_fuzz_fuzz_import_LDADD = $(FUZZ_LIBS) $(BROKER_LIBS)
tests_fuzz_fuzz_import_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS) -Wl,--wrap=crc32c

# The fuzz target of src/filter.
check_PROGRAMS += tests/fuzz/fuzz-filter
tests_fuzz_fuzz_filter_SOURCES = tests/fuzz/fuzz_filter.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_filter_LDADD = $(FUZZ_LIBS) $(FILTER_LIBS)
tests_fuzz_fuzz_filter_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

# The fuzz target of the index of bindings.
check_PROGRAMS += tests/fuzz/fuzz-bindings
tests_fuzz_fuzz_bindings_SOURCES = tests/fuzz/fuzz_bindings.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_bindings_LDADD = $(FUZZ_LIBS) $(FILTER_LIBS)
tests_fuzz_fuzz_bindings_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

# The fuzz target of definitions files.
check_PROGRAMS += tests/fuzz/fuzz-definitions
tests_fuzz_fuzz_definitions_SOURCES = tests/fuzz/fuzz_definitions.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_definitions_LDADD = $(FUZZ_LIBS) $(CTL_LIBS)
tests_fuzz_fuzz_definitions_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

# The fuzz target of cron expressions and time zones.
check_PROGRAMS += tests/fuzz/fuzz-cron
tests_fuzz_fuzz_cron_SOURCES = tests/fuzz/fuzz_cron.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_cron_LDADD = $(FUZZ_LIBS) $(BASE_LIBS)
tests_fuzz_fuzz_cron_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
