# Dispatch and authorization of admin commands, the control socket, and the HTTPS admin API with the console's files.
noinst_LIBRARIES += src/admin/libadmin.a
src_admin_libadmin_a_SOURCES = \
	src/admin/args.c src/admin/args.h \
	src/admin/authz.c src/admin/authz.h \
	src/admin/command.c src/admin/command.h \
	src/admin/dispatch.c src/admin/dispatch.h \
	src/admin/embedded.h \
	src/admin/http_api.c src/admin/http_api.h \
	src/admin/http_dispatch.c src/admin/http_dispatch.h \
	src/admin/json_request.c src/admin/json_request.h \
	src/admin/openapi.c src/admin/openapi.h \
	src/admin/page.c src/admin/page.h \
	src/admin/registry.c src/admin/registry.h \
	src/admin/sign_in.c src/admin/sign_in.h \
	src/admin/socket.c src/admin/socket.h \
	src/admin/stream.c src/admin/stream.h \
	src/admin/upload.c src/admin/upload.h
nodist_src_admin_libadmin_a_SOURCES = src/admin/embedded.c

embedded_files = src/admin/openapi_shared.json $(console_files)
CLEANFILES += src/admin/embedded.c src/admin/chart.min.js

# The copy has the name that the console imports. It depends on config.status, because configure can select an older file.
src/admin/chart.min.js: $(CHARTJS) config.status
	$(AM_V_GEN)$(MKDIR_P) src/admin && cat $(CHARTJS) >$@

src/admin/embedded.c: src/admin/embed $(embedded_files) src/admin/chart.min.js src/console/files.mk
	$(AM_V_GEN)(cd $(srcdir) && src/admin/embed $(embedded_files) '$(abs_builddir)/src/admin/chart.min.js') >$@.new && mv $@.new $@
