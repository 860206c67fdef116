# The encodings in which messages are stored, and their decoders.
noinst_LIBRARIES += src/encoding/libencoding.a
src_encoding_libencoding_a_SOURCES = \
	src/encoding/amqp091_block.c src/encoding/amqp091_block.h \
	src/encoding/amqp091_death.c src/encoding/amqp091_death.h \
	src/encoding/amqp091_table.c src/encoding/amqp091_table.h \
	src/encoding/amqp_sections.c src/encoding/amqp_sections.h \
	src/encoding/amqp_value.c src/encoding/amqp_value.h \
	src/encoding/dead_origin.c src/encoding/dead_origin.h \
	src/encoding/json_attributes.c src/encoding/json_attributes.h \
	src/encoding/kinds.h src/encoding/label.h \
	src/encoding/moved_message.c src/encoding/moved_message.h \
	src/encoding/publisher_id.c src/encoding/publisher_id.h \
	src/encoding/smq_block.c src/encoding/smq_block.h \
	src/encoding/sqs_block.c src/encoding/sqs_block.h
