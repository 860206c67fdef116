# The tracer that kills a program at its n-th system call, for the crashpoints drill.
check_PROGRAMS += tests/drills/crashpoint
tests_drills_crashpoint_SOURCES = tests/drills/lib/crashpoint.c

# The load generator for the replay drill.
check_PROGRAMS += tests/drills/topic-load
tests_drills_topic_load_SOURCES = tests/drills/lib/topic_load.c
tests_drills_topic_load_LDADD = $(CTL_LIBS)

# The "next release" for the upgrade drill: both programs with a higher version number and a higher format version.
# Only the copies that are listed here are compiled, and the remaining code comes from the libraries. In every copy,
# FORMAT_VERSION_CURRENT is one higher. The copies in NEXT_EDITED also have the changes in lib/next.edits.
NEXT_EDITED = \
	tests/drills/next/base/version.c \
	tests/drills/next/broker/batch.c \
	tests/drills/next/queue/record/format_version.c \
	tests/drills/next/queue/record/record.c \
	tests/drills/next/queue/snapshot/snapshot_read.c \
	tests/drills/next/queue/snapshot/snapshot_write.c
NEXT_RAISED = \
	tests/drills/next/broker/admin/operate.c \
	tests/drills/next/node/members.c \
	tests/drills/next/queue/record/apply.c \
	tests/drills/next/queue/import.c
NEXT_RAISE = sed 's/FORMAT_VERSION_CURRENT/(& + 1)/g'

EXTRA_PROGRAMS = tests/drills/next/holdfastd tests/drills/next/holdfastctl
nodist_tests_drills_next_holdfastd_SOURCES = $(src_server_holdfastd_SOURCES) $(NEXT_EDITED) $(NEXT_RAISED)
tests_drills_next_holdfastd_LDADD = $(SERVER_LIBS)
nodist_tests_drills_next_holdfastctl_SOURCES = $(src_ctl_holdfastctl_SOURCES) tests/drills/next/base/version.c
tests_drills_next_holdfastctl_LDADD = $(CTL_LIBS)
tests/drills/next/base/version.$(OBJEXT): src/base/built.h
CLEANFILES += $(NEXT_EDITED) $(NEXT_RAISED) $(EXTRA_PROGRAMS)

$(NEXT_EDITED): tests/drills/next/%.c: src/%.c tests/drills/lib/next.edits tests/mutants/edit
	@$(MKDIR_P) $(@D)
	$(AM_V_GEN)$(srcdir)/tests/mutants/edit $(srcdir)/tests/drills/lib/next.edits $< src/$*.c >$@.new && \
	    $(NEXT_RAISE) -i $@.new && mv $@.new $@
$(NEXT_RAISED): tests/drills/next/%.c: src/%.c
	@$(MKDIR_P) $(@D)
	$(AM_V_GEN)$(NEXT_RAISE) $< >$@.new && mv $@.new $@

# Every test build checks that the edits still apply and that the lists are complete, without compiling the copies.
.PHONY: check-next-sources
test-programs: check-next-sources
check-next-sources: $(NEXT_EDITED)
	@for file in $$(cd $(srcdir)/src && grep -rl --include='*.c' FORMAT_VERSION_CURRENT *); do \
	    case " $(NEXT_EDITED) $(NEXT_RAISED) " in *" tests/drills/next/$$file "*) continue ;; esac; \
	    echo "src/$$file uses FORMAT_VERSION_CURRENT: add it to NEXT_RAISED in tests/drills/files.mk" >&2; exit 1; \
	done
