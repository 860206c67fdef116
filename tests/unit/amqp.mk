# The unit tests of src/protocol/amqp, with a real broker behind it, and of src/protocol/content.
AMQP_RIG = tests/unit/amqp/rig.c tests/unit/amqp/rig.h tests/unit/broker/world.c tests/unit/wire/sockets.c
check_PROGRAMS += tests/unit/test-amqp
tests_unit_test_amqp_SOURCES = $(AMQP_RIG) \
	tests/unit/amqp/main.c \
	tests/unit/amqp/notation.c tests/unit/amqp/notation.h \
	tests/unit/amqp/talk.c tests/unit/amqp/talk.h \
	tests/unit/amqp/test_connection.c \
	tests/unit/amqp/test_consumer.c \
	tests/unit/amqp/test_content.c \
	tests/unit/amqp/test_producer.c \
	tests/unit/amqp/test_topics.c
tests_unit_test_amqp_LDADD = src/broker/libbroker.a $(AMQP_LIBS) $(UNIT_LIBS)
