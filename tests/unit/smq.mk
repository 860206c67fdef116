# Unit tests of src/protocol/smq, with one file for each module.
check_PROGRAMS += tests/unit/test-smq
tests_unit_test_smq_SOURCES = \
	tests/unit/protocol/smq/main.c \
	tests/unit/protocol/smq/rig.c tests/unit/protocol/smq/rig.h \
	tests/unit/protocol/smq/suites.h \
	tests/unit/protocol/smq/test_clients.c \
	tests/unit/protocol/smq/test_message.c \
	tests/unit/protocol/smq/test_properties.c \
	tests/unit/protocol/smq/test_queue.c \
	tests/unit/protocol/smq/test_signature.c
tests_unit_test_smq_LDADD = $(SMQ_LIBS) $(UNIT_LIBS)
