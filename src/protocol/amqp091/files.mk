# The AMQP 0-9-1 protocol.
noinst_LIBRARIES += src/protocol/amqp091/libamqp091.a
src_protocol_amqp091_libamqp091_a_SOURCES = \
	src/protocol/amqp091/codec.c src/protocol/amqp091/codec.h \
	src/protocol/amqp091/message.c src/protocol/amqp091/message.h \
	src/protocol/amqp091/methods.def
