# What is on the wire, whatever the protocol.
noinst_LIBRARIES += src/wire/libwire.a
src_wire_libwire_a_SOURCES = \
	src/wire/extensions.c src/wire/extensions.h \
	src/wire/head.c src/wire/head.h \
	src/wire/http.c src/wire/http.h \
	src/wire/http_host.c \
	src/wire/output.c src/wire/output.h \
	src/wire/prometheus.c src/wire/prometheus.h \
	src/wire/protocol.h \
	src/wire/stream.h
