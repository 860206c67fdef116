# The tracer that kills a program at its n-th system call, for the crashpoints drill.
check_PROGRAMS += tests/drills/crashpoint
tests_drills_crashpoint_SOURCES = tests/drills/lib/crashpoint.c

# The load generator for the replay drill.
check_PROGRAMS += tests/drills/topic-load
tests_drills_topic_load_SOURCES = tests/drills/lib/topic_load.c
tests_drills_topic_load_LDADD = $(CTL_LIBS)

# The "next release" for the upgrade drill. Every test build checks that its edits still apply, without compiling them.
.PHONY: next-release check-next-edits clean-next-release
next-release:
	$(srcdir)/tests/drills/lib/build-next tests/drills/next
test-programs: check-next-edits
check-next-edits:
	@$(srcdir)/tests/drills/lib/build-next --check tests/drills/next
clean-local: clean-next-release
clean-next-release:
	rm -rf tests/drills/next
