# The transports through which holdfastctl connects to a node.
noinst_LIBRARIES += src/ctl/transport/libctl_transport.a
src_ctl_transport_libctl_transport_a_CFLAGS = $(AM_CFLAGS) $(CURL_CFLAGS)
src_ctl_transport_libctl_transport_a_SOURCES = \
	src/ctl/transport/access_key.c src/ctl/transport/access_key.h \
	src/ctl/transport/aws.c src/ctl/transport/aws.h \
	src/ctl/transport/aws_endpoint.c src/ctl/transport/aws_endpoint.h \
	src/ctl/transport/aws_xml.c src/ctl/transport/aws_xml.h \
	src/ctl/transport/context.c src/ctl/transport/context.h \
	src/ctl/transport/foreign_broker.c src/ctl/transport/foreign_broker.h \
	src/ctl/transport/endpoint.c src/ctl/transport/endpoint.h \
	src/ctl/transport/holdfastd.c src/ctl/transport/holdfastd.h \
	src/ctl/transport/https.c src/ctl/transport/https.h \
	src/ctl/transport/library.c src/ctl/transport/library.h \
	src/ctl/transport/listeners.c src/ctl/transport/listeners.h \
	src/ctl/transport/login.c src/ctl/transport/login.h \
	src/ctl/transport/login_file.c src/ctl/transport/login_file.h \
	src/ctl/transport/logins.c src/ctl/transport/logins.h \
	src/ctl/transport/outgoing.c src/ctl/transport/outgoing.h src/ctl/transport/outgoing_curl.h \
	src/ctl/transport/pages.c src/ctl/transport/pages.h \
	src/ctl/transport/socket.c src/ctl/transport/socket.h \
	src/ctl/transport/target.c src/ctl/transport/target.h
