# The data directory of a running node.
noinst_LIBRARIES += raft/disk/libraft_disk.a
raft_disk_libraft_disk_a_SOURCES = \
	raft/disk/background.c \
	raft/disk/disk.c raft/disk/disk.h \
	raft/disk/file.c \
	raft/disk/format.c raft/disk/format.h \
	raft/disk/internal.h \
	raft/disk/losses.c \
	raft/disk/metadata.c \
	raft/disk/plan.c \
	raft/disk/prepare.c \
	raft/disk/quarantine.c \
	raft/disk/read.c \
	raft/disk/recovery.c \
	raft/disk/reserve.c \
	raft/disk/scan.c \
	raft/disk/snapshot_read.c raft/disk/snapshot_read.h \
	raft/disk/snapshot_write.c \
	raft/disk/split.c \
	raft/disk/sync.c \
	raft/disk/thread.c \
	raft/disk/writer.c
