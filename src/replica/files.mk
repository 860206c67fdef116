# Log, state and broker tied together. The simulator compiles all of it a second time.
noinst_LIBRARIES += src/replica/libreplica.a
src_replica_libreplica_a_SOURCES = \
	src/replica/agreement.c src/replica/agreement.h \
	src/replica/archiving.c src/replica/archiving.h \
	src/replica/disk.c \
	src/replica/handover.c src/replica/handover.h \
	src/replica/imaging.c src/replica/imaging.h \
	src/replica/inside.h \
	src/replica/peers.c \
	src/replica/replica.c src/replica/replica.h \
	src/replica/restore.c \
	src/replica/serving.c \
	src/replica/status.c \
	src/replica/timekeeper.c src/replica/timekeeper.h
