# The data directory of a stopped node.
noinst_LIBRARIES += raft/offline/libraft_offline.a
raft_offline_libraft_offline_a_SOURCES = \
	raft/offline/check.c raft/offline/check.h \
	raft/offline/entries.c raft/offline/entries.h \
	raft/offline/init.c raft/offline/init.h \
	raft/offline/internal.h \
	raft/offline/repair.c \
	raft/offline/restore.c raft/offline/restore.h
