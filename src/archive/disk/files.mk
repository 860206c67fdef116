# The archives' real files, and the thread that their keeper runs on.
noinst_LIBRARIES += src/archive/disk/libdisk.a
src_archive_disk_libdisk_a_SOURCES = \
	src/archive/disk/folder.c src/archive/disk/folder.h \
	src/archive/disk/thread.c src/archive/disk/thread.h
