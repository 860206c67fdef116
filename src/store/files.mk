# The segment store for topic archives and queue backlogs. The simulator compiles these files again.
noinst_LIBRARIES += src/store/libstore.a
src_store_libstore_a_SOURCES = \
	src/store/archive.c \
	src/store/backlog.c \
	src/store/check.c \
	src/store/fetch.c \
	src/store/files.c src/store/files.h \
	src/store/frame.c src/store/frame.h \
	src/store/internal.h \
	src/store/job.c src/store/job.h \
	src/store/copy_worker.h \
	src/store/listing.c src/store/listing.h \
	src/store/merge.c \
	src/store/prefetch.c \
	src/store/reclaim.c \
	src/store/segments.c \
	src/store/space.c \
	src/store/store.c src/store/store.h \
	src/store/write.c
