# The way to a queue: addresses, TLS, WebSocket. Knows no command and no option: to be a client library one day.
noinst_LIBRARIES += src/client/libclient.a
src_client_libclient_a_SOURCES = \
	src/client/connect.c src/client/connect.h \
	src/client/dial.c src/client/dial.h \
	src/client/opening.c src/client/opening.h \
	src/client/trust.c src/client/trust.h \
	src/client/wsclient.c src/client/wsclient.h
