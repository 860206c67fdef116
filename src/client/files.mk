# libholdfast, the C client library. Read holdfast.h first, then client.h and connection.h. connect.h and wsclient.h
# are the transport layer. holdfastctl links libclient.a, which also exposes that layer.
noinst_LIBRARIES += src/client/libclient.a
src_client_libclient_a_SOURCES = \
	src/client/batch.c src/client/batch.h \
	src/client/client.c src/client/client.h \
	src/client/connect.c src/client/connect.h \
	src/client/consumer.c src/client/consumer.h \
	src/client/control.c src/client/control.h \
	src/client/delivery.c src/client/delivery.h \
	src/client/dial.c src/client/dial.h \
	src/client/fields.c src/client/fields.h \
	src/client/unacked.c src/client/unacked.h \
	src/client/holdfast.c \
	src/client/jobs.c \
	src/client/connection.c src/client/connection.h \
	src/client/message.c src/client/message.h \
	src/client/handlers.c \
	src/client/handshake.c src/client/handshake.h \
	src/client/publisher.c src/client/publisher.h \
	src/client/tls.c src/client/tls.h \
	src/client/wsclient.c src/client/wsclient.h

# The installed library also contains the required parts of src/base. It is linked into one object in which only the
# holdfast_* symbols stay global, so internal names cannot collide with the application's names even in a static link.
noinst_LIBRARIES += src/client/libpic.a
src_client_libpic_a_SOURCES = $(src_client_libclient_a_SOURCES) src/client/memory.c \
	src/base/bytes.c src/base/json/json_number.c src/base/json/json_walk.c src/base/json/json_write.c \
	src/base/fingerprint.c src/base/now.c src/base/text/text.c src/base/container/tree.c src/base/uuid.c
src_client_libpic_a_CFLAGS = $(AM_CFLAGS) -fPIC -fno-lto -fno-semantic-interposition

src/client/libholdfast.o: src/client/libpic.a
	$(AM_V_GEN)$(CC) -r -nostdlib -o $@.all -Wl,--whole-archive src/client/libpic.a -Wl,--no-whole-archive && \
	    $(OBJCOPY) --wildcard --keep-global-symbol='holdfast_*' $@.all $@ && rm $@.all

include_HEADERS = src/client/holdfast.h
lib_LIBRARIES = src/client/libholdfast.a
src_client_libholdfast_a_SOURCES =
src_client_libholdfast_a_LIBADD = src/client/libholdfast.o

# A new field or function keeps this number: see "Extend the C library" in docs/CONTRIBUTING.md.
LIBHOLDFAST_SONAME = libholdfast.so.1
sharedexecdir = $(libdir)
sharedexec_DATA = src/client/$(LIBHOLDFAST_SONAME)
src/client/$(LIBHOLDFAST_SONAME): src/client/libholdfast.o Makefile
	$(AM_V_CCLD)$(CC) -shared -Wl,-soname,$(LIBHOLDFAST_SONAME) -Wl,-z,relro,-z,now,--build-id $(HF_SANITIZE) -pthread \
	    $(CFLAGS) $(LDFLAGS) -o $@ src/client/libholdfast.o $(OPENSSL_LIBS)

pkgconfigdir = $(libdir)/pkgconfig
pkgconfig_DATA = src/client/holdfast.pc
src/client/holdfast.pc: $(srcdir)/src/client/holdfast.pc.in Makefile
	$(AM_V_GEN)$(MKDIR_P) src/client && sed -e 's|@prefix[@]|$(prefix)|' -e 's|@libdir[@]|$(libdir)|' \
	    -e 's|@includedir[@]|$(includedir)|' -e 's|@version[@]|$(VERSION)|' $(srcdir)/src/client/holdfast.pc.in >$@

install-exec-hook:
	ln -sf $(LIBHOLDFAST_SONAME) "$(DESTDIR)$(libdir)/libholdfast.so"
uninstall-hook:
	rm -f "$(DESTDIR)$(libdir)/libholdfast.so"

# Installs the library without holdfastd and holdfastctl.
.PHONY: install-library
install-library: install-includeHEADERS install-libLIBRARIES install-pkgconfigDATA install-sharedexecDATA
	$(MAKE) $(AM_MAKEFLAGS) install-exec-hook
	$(MKDIR_P) "$(DESTDIR)$(mandir)/man3"
	$(INSTALL_DATA) $(srcdir)/man/libholdfast.3 "$(DESTDIR)$(mandir)/man3/"

CLEANFILES += $(sharedexec_DATA) $(pkgconfig_DATA)
