# The unit tests of src/archive.
ARCHIVE_STORES = \
	tests/unit/archive/stores.c tests/unit/archive/stores.h \
	tests/unit/archive/memfiles.c tests/unit/archive/memfiles.h
check_PROGRAMS += tests/unit/test-archive
tests_unit_test_archive_SOURCES = \
	$(ARCHIVE_STORES) \
	tests/unit/archive/main.c \
	tests/unit/archive/suites.h \
	tests/unit/archive/test_disk.c \
	tests/unit/archive/test_store.c
tests_unit_test_archive_LDADD = $(ARCHIVE_LIBS) $(UNIT_LIBS)
