# The admin port: the commands of the control socket over HTTPS, and the console's files.
noinst_LIBRARIES += src/admin/libadmin.a
src_admin_libadmin_a_SOURCES = \
	src/admin/desk.c src/admin/desk.h \
	src/admin/door.c src/admin/door.h \
	src/admin/embedded.h
nodist_src_admin_libadmin_a_SOURCES = src/admin/embedded.c

embedded_files = src/admin/openapi.json $(console_files)
EXTRA_DIST += src/admin/embed $(embedded_files)
CLEANFILES += src/admin/embedded.c

src/admin/embedded.c: src/admin/embed $(embedded_files) src/console/files.mk
	$(AM_V_GEN)$(MKDIR_P) src/admin && (cd $(srcdir) && src/admin/embed $(embedded_files)) >$@.new && mv $@.new $@
