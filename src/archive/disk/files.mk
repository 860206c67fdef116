# The archive files on disk, and the thread that runs the archive store.
noinst_LIBRARIES += src/archive/disk/libarchive_disk.a
src_archive_disk_libarchive_disk_a_SOURCES = \
	src/archive/disk/dir.c src/archive/disk/dir.h \
	src/archive/disk/thread.c src/archive/disk/thread.h
