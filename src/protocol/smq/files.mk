# The Alibaba Cloud SMQ (MNS) API.
noinst_LIBRARIES += src/protocol/smq/libsmq.a
src_protocol_smq_libsmq_a_SOURCES = \
	src/protocol/smq/arguments.c \
	src/protocol/smq/fault.c src/protocol/smq/fault.h \
	src/protocol/smq/internal.h \
	src/protocol/smq/message.c \
	src/protocol/smq/properties.c \
	src/protocol/smq/queue.c \
	src/protocol/smq/reply.c \
	src/protocol/smq/signature.c src/protocol/smq/signature.h \
	src/protocol/smq/smq.c
