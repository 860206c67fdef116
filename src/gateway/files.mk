# Between a node's clients and whoever leads. The simulator compiles all of it a second time.
noinst_LIBRARIES += src/gateway/libgateway.a
src_gateway_libgateway_a_SOURCES = \
	src/gateway/channel.c src/gateway/channel.h \
	src/gateway/frame.c src/gateway/frame.h \
	src/gateway/gateway.c src/gateway/gateway.h \
	src/gateway/guest.c \
	src/gateway/hub.c src/gateway/hub.h \
	src/gateway/inside.h \
	src/gateway/loans.c src/gateway/loans.h \
	src/gateway/recover.c
