# Builds holdfastctl. Everything except main.c is in libraries, so that tests can link it. This directory contains the
# code that uses the entire command table. The subdirectories contain the commands and their supporting code.
noinst_LIBRARIES += src/ctl/libctl.a
src_ctl_libctl_a_SOURCES = \
	src/ctl/completion.c \
	src/ctl/help.c \
	src/ctl/run.c src/ctl/run.h \
	src/ctl/table.c src/ctl/table.h

bin_PROGRAMS += src/ctl/holdfastctl
src_ctl_holdfastctl_SOURCES = src/ctl/main.c
src_ctl_holdfastctl_LDADD = $(CTL_LIBS)
