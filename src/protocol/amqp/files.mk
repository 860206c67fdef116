# The AMQP 1.0 protocol. internal.h describes the files.
noinst_LIBRARIES += src/protocol/amqp/libamqp.a
src_protocol_amqp_libamqp_a_SOURCES = \
	src/protocol/amqp/address.c src/protocol/amqp/address.h \
	src/protocol/amqp/amqp.c src/protocol/amqp/amqp.h \
	src/protocol/amqp/attach.c \
	src/protocol/amqp/consumer.c \
	src/protocol/amqp/container.c \
	src/protocol/amqp/coordinator.c \
	src/protocol/amqp/delay.c src/protocol/amqp/delay.h \
	src/protocol/amqp/encode.c src/protocol/amqp/encode.h \
	src/protocol/amqp/error.c src/protocol/amqp/error.h \
	src/protocol/amqp/filters.c src/protocol/amqp/filters.h \
	src/protocol/amqp/frames.c src/protocol/amqp/frames.h \
	src/protocol/amqp/index.c src/protocol/amqp/index.h \
	src/protocol/amqp/internal.h \
	src/protocol/amqp/link.c src/protocol/amqp/link.h \
	src/protocol/amqp/login.c \
	src/protocol/amqp/message.c src/protocol/amqp/message.h \
	src/protocol/amqp/node.c \
	src/protocol/amqp/outcome.c \
	src/protocol/amqp/producer.c \
	src/protocol/amqp/relay.c \
	src/protocol/amqp/session.c \
	src/protocol/amqp/terminus.c src/protocol/amqp/terminus.h \
	src/protocol/amqp/transaction.c src/protocol/amqp/transaction.h \
	src/protocol/amqp/user.c src/protocol/amqp/user.h
