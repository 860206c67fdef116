# The archive store for topics. The simulator compiles these files again.
noinst_LIBRARIES += src/archive/libarchive.a
src_archive_libarchive_a_SOURCES = \
	src/archive/check.c \
	src/archive/fetch.c \
	src/archive/files.c src/archive/files.h \
	src/archive/frame.c src/archive/frame.h \
	src/archive/internal.h \
	src/archive/job.c src/archive/job.h \
	src/archive/listing.c src/archive/listing.h \
	src/archive/merge.c \
	src/archive/segments.c \
	src/archive/space.c \
	src/archive/store.c src/archive/store.h \
	src/archive/write.c
