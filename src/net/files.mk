# Listeners and connections. List every .c and .h of this folder.
noinst_LIBRARIES += src/net/libnet.a
src_net_libnet_a_SOURCES = \
	src/net/admission.c src/net/admission.h \
	src/net/conn.c src/net/conn.h \
	src/net/conn_copy.c \
	src/net/conn_line.c \
	src/net/conn_read.c \
	src/net/conn_reserve.c \
	src/net/conn_sniff.c \
	src/net/conn_speak.c \
	src/net/conn_state.c \
	src/net/conn_steps.h \
	src/net/conn_stranger.c \
	src/net/conn_weight.c \
	src/net/conn_write.c \
	src/net/control.h \
	src/net/deliver.c src/net/deliver.h \
	src/net/directory.c src/net/directory.h \
	src/net/drain.c src/net/drain.h \
	src/net/listen.c src/net/listen.h \
	src/net/net.c src/net/net.h \
	src/net/ops.c src/net/ops.h \
	src/net/ops_hold.c src/net/ops_hold.h \
	src/net/route.c src/net/route.h \
	src/net/share.h \
	src/net/socket.c src/net/socket.h \
	src/net/thread.c src/net/thread.h \
	src/net/strangers.c src/net/strangers.h \
	src/net/timers.c src/net/timers.h \
	src/net/tls.c src/net/tls.h \
	src/net/worker.c src/net/worker.h
