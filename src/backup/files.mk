# The backup file format, and the loading and verification of backups.
noinst_LIBRARIES += src/backup/libbackup.a
src_backup_libbackup_a_SOURCES = \
	src/backup/admin_key.c src/backup/admin_key.h \
	src/backup/data_files.c src/backup/data_files.h \
	src/backup/export.c src/backup/export.h \
	src/backup/format.c src/backup/format.h \
	src/backup/load.c src/backup/load.h \
	src/backup/recovery_plan.c src/backup/recovery_plan.h \
	src/backup/segment_format.c src/backup/segment_format.h \
	src/backup/segments.c \
	src/backup/verify.c src/backup/verify.h
