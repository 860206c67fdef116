# The conversion of messages between protocols.
noinst_LIBRARIES += src/protocol/content/libcontent.a
src_protocol_content_libcontent_a_SOURCES = \
	src/protocol/content/content.c src/protocol/content/content.h \
	src/protocol/content/cost.c src/protocol/content/cost.h \
	src/protocol/content/description.c src/protocol/content/description.h \
	src/protocol/content/forwarding.c src/protocol/content/forwarding.h \
	src/protocol/content/notification.c src/protocol/content/notification.h \
	src/protocol/content/system_attributes.c src/protocol/content/system_attributes.h \
	src/protocol/content/to_amqp091.c src/protocol/content/to_amqp091.h
