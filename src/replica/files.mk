# Connects the Raft log, the replicated state, the broker and the gateway. The simulator builds its own copy of these
# files.
noinst_LIBRARIES += src/replica/libreplica.a
src_replica_libreplica_a_SOURCES = \
	src/replica/archiving.c src/replica/archiving.h \
	src/replica/backlog_pins.c src/replica/backlog_pins.h \
	src/replica/catch_up.c src/replica/catch_up.h \
	src/replica/clock.c src/replica/clock.h \
	src/replica/consistency.c src/replica/consistency.h \
	src/replica/disk.c \
	src/replica/history.c \
	src/replica/internal.h \
	src/replica/key_use.c src/replica/key_use.h \
	src/replica/leader_change.c src/replica/leader_change.h \
	src/replica/paging.c src/replica/paging.h \
	src/replica/peers.c \
	src/replica/replica.c src/replica/replica.h \
	src/replica/restore.c \
	src/replica/serving.c \
	src/replica/snapshot.c src/replica/snapshot.h \
	src/replica/space.c \
	src/replica/standby.c src/replica/standby.h \
	src/replica/standby_lag.c src/replica/standby_lag.h \
	src/replica/status.c \
	src/replica/storage.c src/replica/storage.h
