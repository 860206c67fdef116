# Unit tests of src/protocol/sqs, including requests recorded from real clients.
check_PROGRAMS += tests/unit/test-sqs
tests_unit_test_sqs_SOURCES = \
	tests/unit/protocol/sqs/core.c tests/unit/protocol/sqs/core.h \
	tests/unit/protocol/sqs/main.c \
	tests/unit/protocol/sqs/recorded.c \
	tests/unit/protocol/sqs/rig.c tests/unit/protocol/sqs/rig.h \
	tests/unit/protocol/sqs/test_messages.c \
	tests/unit/protocol/sqs/test_other_protocols.c \
	tests/unit/protocol/sqs/test_queues.c \
	tests/unit/protocol/sqs/test_requests.c \
	tests/unit/protocol/sqs/test_signature.c
tests_unit_test_sqs_LDADD = $(SQS_LIBS) $(UNIT_LIBS)
