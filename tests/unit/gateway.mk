# The unit tests of src/gateway and of the RPC message encoding.
check_PROGRAMS += tests/unit/test-gateway
tests_unit_test_gateway_SOURCES = \
	tests/unit/gateway/main.c \
	tests/unit/gateway/rig.c tests/unit/gateway/rig.h \
	tests/unit/gateway/suites.h \
	tests/unit/gateway/test_channel.c \
	tests/unit/gateway/test_encode_response.c \
	tests/unit/gateway/test_leader.c \
	tests/unit/gateway/test_failover.c \
	tests/unit/gateway/test_encode_request.c \
	tests/unit/gateway/test_undecodable.c \
	tests/unit/gateway/test_versions.c tests/unit/gateway/version_1.def \
	tests/unit/gateway/round_trip.h \
	tests/unit/replica/three.c tests/unit/replica/three.h \
	tests/unit/raft/memdisk.c tests/unit/raft/memdisk.h
tests_unit_test_gateway_LDADD = $(REPLICA_LIBS) $(UNIT_LIBS)
