# The unit tests of src/backup.
check_PROGRAMS += tests/unit/test-backup
tests_unit_test_backup_SOURCES = \
	tests/unit/backup/main.c \
	tests/unit/backup/suites.h \
	tests/unit/backup/test_format.c
tests_unit_test_backup_LDADD = $(SERVER_LIBS) $(UNIT_LIBS)
