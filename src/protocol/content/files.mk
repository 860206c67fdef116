# The stored encodings of messages, and their conversion between protocols.
noinst_LIBRARIES += src/protocol/content/libcontent.a
src_protocol_content_libcontent_a_SOURCES = \
	src/protocol/content/amqp_sections.c src/protocol/content/amqp_sections.h \
	src/protocol/content/amqp_value.c src/protocol/content/amqp_value.h \
	src/protocol/content/content.c src/protocol/content/content.h \
	src/protocol/content/sqs_block.c src/protocol/content/sqs_block.h \
	src/protocol/content/system_attributes.c src/protocol/content/system_attributes.h
