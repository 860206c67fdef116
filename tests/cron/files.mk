# Prints occurrences for tests/cron/compare.py.
check_PROGRAMS += tests/cron/occurrences
tests_cron_occurrences_SOURCES = tests/cron/occurrences.c
tests_cron_occurrences_LDADD = $(BASE_LIBS)
