# The data directory of a node that is stopped.
noinst_LIBRARIES += raft/offline/liboffline.a
raft_offline_liboffline_a_SOURCES = \
	raft/offline/check.c raft/offline/check.h \
	raft/offline/entries.c raft/offline/entries.h \
	raft/offline/init.c raft/offline/init.h \
	raft/offline/inside.h \
	raft/offline/mend.c \
	raft/offline/seed.c raft/offline/seed.h
