# The unit tests of src/store.
STORE_FIXTURE = \
	tests/unit/store/pages.c tests/unit/store/pages.h \
	tests/unit/store/stores.c tests/unit/store/stores.h \
	tests/unit/store/memfiles.c tests/unit/store/memfiles.h
check_PROGRAMS += tests/unit/test-store
tests_unit_test_store_SOURCES = \
	$(STORE_FIXTURE) \
	tests/unit/store/main.c \
	tests/unit/store/suites.h \
	tests/unit/store/test_backlog.c \
	tests/unit/store/test_complete_dir.c \
	tests/unit/store/test_disk.c \
	tests/unit/store/test_store.c
tests_unit_test_store_LDADD = $(STORE_LIBS) $(UNIT_LIBS)
