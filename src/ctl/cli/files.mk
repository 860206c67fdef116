# Code shared by all holdfastctl commands: options, output, exit codes and terminal handling.
noinst_LIBRARIES += src/ctl/cli/libcli.a
src_ctl_cli_libcli_a_SOURCES = \
	src/ctl/cli/answer.c src/ctl/cli/answer.h \
	src/ctl/cli/exit.c src/ctl/cli/exit.h \
	src/ctl/cli/folded.c src/ctl/cli/folded.h \
	src/ctl/cli/handlers.h \
	src/ctl/cli/interrupt.c src/ctl/cli/interrupt.h \
	src/ctl/cli/options.c src/ctl/cli/options.h \
	src/ctl/cli/output.c src/ctl/cli/output.h \
	src/ctl/cli/progress.c src/ctl/cli/progress.h \
	src/ctl/cli/reader.c src/ctl/cli/reader.h \
	src/ctl/cli/terminal.c src/ctl/cli/terminal.h
