# The segment files on disk, and the thread that runs a segment store.
noinst_LIBRARIES += src/store/disk/libstore_disk.a
src_store_disk_libstore_disk_a_SOURCES = \
	src/store/disk/complete_dir.c src/store/disk/complete_dir.h \
	src/store/disk/dir.c src/store/disk/dir.h \
	src/store/disk/thread.c src/store/disk/thread.h
