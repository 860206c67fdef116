# The unit tests of src/protocol.
check_PROGRAMS += tests/unit/test-protocol
tests_unit_test_protocol_SOURCES = \
	tests/unit/helpers.h \
	tests/unit/protocol/main.c \
	tests/unit/protocol/suites.h \
	tests/unit/protocol/test_output.c
tests_unit_test_protocol_LDADD = src/protocol/libprotocol.a $(RPC_LIBS) $(UNIT_LIBS)
