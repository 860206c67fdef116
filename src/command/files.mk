# The definitions of all admin commands, and the option parser. holdfastd and holdfastctl both link this library.
noinst_LIBRARIES += src/command/libcommand.a
src_command_libcommand_a_SOURCES = \
	src/command/attributes.c src/command/attributes.h \
	src/command/commands.def \
	src/command/environment.c src/command/environment.h \
	src/command/names.c src/command/names.h \
	src/command/options.c src/command/options.h \
	src/command/table.c src/command/table.h
