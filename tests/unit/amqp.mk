# Unit tests of src/protocol/amqp, which run against a real broker, and of src/protocol/content.
AMQP_RIG = tests/unit/protocol/amqp/rig.c tests/unit/protocol/amqp/rig.h tests/unit/broker/support/world.c tests/unit/protocol/sockets.c
check_PROGRAMS += tests/unit/test-amqp091-codec
tests_unit_test_amqp091_codec_SOURCES = tests/unit/protocol/amqp091/test_codec.c
tests_unit_test_amqp091_codec_LDADD = $(AMQP091_LIBS) $(UNIT_LIBS)
check_PROGRAMS += tests/unit/test-amqp
tests_unit_test_amqp_SOURCES = $(AMQP_RIG) \
	tests/unit/protocol/amqp/main.c \
	tests/unit/protocol/amqp/notation.c tests/unit/protocol/amqp/notation.h \
	tests/unit/protocol/amqp/client.c tests/unit/protocol/amqp/client.h \
	tests/unit/protocol/amqp/test_connection.c \
	tests/unit/protocol/amqp/test_consumer.c \
	tests/unit/protocol/amqp/test_content.c \
	tests/unit/protocol/amqp/test_detach.c \
	tests/unit/protocol/amqp/test_producer.c \
	tests/unit/protocol/amqp/test_relay.c \
	tests/unit/protocol/amqp/test_transactions.c \
	tests/unit/protocol/amqp/test_standard.c \
	tests/unit/protocol/amqp/test_topics.c
tests_unit_test_amqp_LDADD = src/broker/libbroker.a $(AMQP_LIBS) $(UNIT_LIBS)

AMQP091_RIG = $(AMQP_RIG) tests/unit/protocol/amqp091/rig.c tests/unit/protocol/amqp091/rig.h
check_PROGRAMS += tests/unit/test-amqp091
tests_unit_test_amqp091_SOURCES = $(AMQP091_RIG) tests/unit/protocol/amqp091/test_connection.c \
	tests/unit/protocol/amqp091/test_consumers.c tests/unit/protocol/amqp091/test_order.c tests/unit/protocol/amqp091/suites.h
tests_unit_test_amqp091_LDADD = src/broker/libbroker.a $(AMQP091_LIBS) $(UNIT_LIBS)
