# The replicated log of one node, which performs no I/O.
noinst_LIBRARIES += raft/librlog.a
raft_librlog_a_SOURCES = \
	raft/bootstrap.h \
	raft/change.c raft/change.h \
	raft/entries.c raft/entries.h \
	raft/heap.c \
	raft/internal.h \
	raft/members.c raft/members.h \
	raft/rlog.c raft/rlog.h \
	raft/rlog_bootstrap.c \
	raft/rlog_detect.c \
	raft/rlog_disk.h \
	raft/rlog_disk_health.c \
	raft/rlog_elect.c \
	raft/rlog_receive.c \
	raft/rlog_recovery.c \
	raft/rlog_send.c \
	raft/rlog_snapshot.c \
	raft/rlog_snapshot_send.c \
	raft/rlog_step.c \
	raft/rlog_store.c \
	raft/rlog_submit.c \
	raft/wire.c raft/wire.h
