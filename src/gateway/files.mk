# Request forwarding between a node's clients and the leader. The simulator compiles these files again.
noinst_LIBRARIES += src/gateway/libgateway.a
src_gateway_libgateway_a_SOURCES = \
	src/gateway/body_ref.c src/gateway/body_ref.h \
	src/gateway/channel.c src/gateway/channel.h \
	src/gateway/client.c \
	src/gateway/failover.c \
	src/gateway/frame.c src/gateway/frame.h \
	src/gateway/gateway.c src/gateway/gateway.h \
	src/gateway/internal.h \
	src/gateway/leader.c src/gateway/leader.h \
	src/gateway/leader_internal.h \
	src/gateway/retry_limit.c \
	src/gateway/undecodable.c
