# Copies of the log and replica sources in which a mutant can be activated. A test program compiles these copies and
# links the remaining code from the libraries.
MUTANTS = \
	tests/mutants/raft/change.c \
	tests/mutants/raft/rlog_bootstrap.c \
	tests/mutants/raft/rlog_detect.c \
	tests/mutants/raft/rlog_elect.c \
	tests/mutants/raft/rlog_recovery.c \
	tests/mutants/raft/rlog_snapshot_send.c \
	tests/mutants/raft/rlog_receive.c \
	tests/mutants/raft/rlog_send.c \
	tests/mutants/raft/rlog_snapshot.c \
	tests/mutants/raft/rlog_step.c \
	tests/mutants/raft/rlog_store.c \
	tests/mutants/raft/rlog_disk_health.c \
	tests/mutants/raft/rlog_submit.c
REPLICA_MUTANTS = tests/mutants/src/replica/replica.c tests/mutants/src/replica/standby.c
HISTORY_MUTANTS = tests/mutants/src/replica/history.c
CLEANFILES += $(MUTANTS) $(REPLICA_MUTANTS) $(HISTORY_MUTANTS)

$(MUTANTS) $(REPLICA_MUTANTS) $(HISTORY_MUTANTS): tests/mutants/%.c: %.c tests/mutants/edits tests/mutants/edit
	@$(MKDIR_P) $(@D)
	$(AM_V_GEN)$(srcdir)/tests/mutants/edit $(srcdir)/tests/mutants/edits $< $*.c >$@.new && mv $@.new $@
