# The unit tests of src/archive.
KEEPERS = \
	tests/unit/archive/keepers.c tests/unit/archive/keepers.h \
	tests/unit/archive/memfiles.c tests/unit/archive/memfiles.h
check_PROGRAMS += tests/unit/test-archive
tests_unit_test_archive_SOURCES = \
	$(KEEPERS) \
	tests/unit/archive/main.c \
	tests/unit/archive/suites.h \
	tests/unit/archive/test_disk.c \
	tests/unit/archive/test_keeper.c
tests_unit_test_archive_LDADD = $(ARCHIVE_LIBS) $(UNIT_LIBS)
