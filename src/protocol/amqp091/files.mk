# The AMQP 0-9-1 protocol. internal.h describes the files.
noinst_LIBRARIES += src/protocol/amqp091/libamqp091.a
src_protocol_amqp091_libamqp091_a_SOURCES = \
	src/protocol/amqp091/amqp091.c src/protocol/amqp091/amqp091.h \
	src/protocol/amqp091/channel.c \
	src/protocol/amqp091/codec.c src/protocol/amqp091/codec.h \
	src/protocol/amqp091/connection.h \
	src/protocol/amqp091/consumer.c src/protocol/amqp091/consumer.h \
	src/protocol/amqp091/content.c \
	src/protocol/amqp091/delivery.c \
	src/protocol/amqp091/exchange.c src/protocol/amqp091/exchange.h \
	src/protocol/amqp091/handshake.c \
	src/protocol/amqp091/internal.h \
	src/protocol/amqp091/message.c src/protocol/amqp091/message.h \
	src/protocol/amqp091/methods.def \
	src/protocol/amqp091/publisher.c \
	src/protocol/amqp091/queue.c src/protocol/amqp091/queue.h \
	src/protocol/amqp091/request.c \
	src/protocol/amqp091/settlement.c \
	src/protocol/amqp091/waiting.c
