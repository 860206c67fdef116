check_PROGRAMS += tests/unit/test-ctl
tests_unit_test_ctl_SOURCES = \
	tests/unit/ctl/main.c \
	tests/unit/ctl/suites.h \
	tests/unit/ctl/test_aws.c \
	tests/unit/ctl/test_exit.c \
	tests/unit/ctl/test_login.c \
	tests/unit/ctl/test_notices.c \
	tests/unit/ctl/test_options.c \
	tests/unit/ctl/test_policies.c \
	tests/unit/ctl/test_users.c \
	tests/unit/ctl/test_progress.c \
	tests/unit/ctl/test_reply.c \
	tests/unit/ctl/test_table.c \
	tests/unit/ctl/test_tally.c \
	tests/unit/ctl/test_terminal.c
tests_unit_test_ctl_LDADD = $(CTL_LIBS) $(UNIT_LIBS)
