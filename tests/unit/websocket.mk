# Unit tests of src/protocol/websocket, with one file for each module.
check_PROGRAMS += tests/unit/test-websocket
tests_unit_test_websocket_SOURCES = \
	tests/unit/protocol/websocket/test_host.c \
	tests/unit/protocol/websocket/test_handshake.c \
	tests/unit/protocol/websocket/test_extended_mode.c \
	tests/unit/protocol/websocket/test_extensions.c \
	tests/unit/protocol/websocket/main.c \
	tests/unit/protocol/websocket/parse.c tests/unit/protocol/websocket/parse.h \
	tests/unit/protocol/websocket/suites.h \
	tests/unit/protocol/websocket/test_batch.c \
	tests/unit/protocol/websocket/test_deflate.c \
	tests/unit/protocol/websocket/test_delivery.c \
	tests/unit/protocol/websocket/test_websocket.c \
	tests/unit/protocol/websocket/test_frame_write.c \
	tests/unit/protocol/websocket/test_reason.c \
	tests/unit/protocol/websocket/test_reply.c \
	tests/unit/protocol/websocket/test_request_admin.c \
	tests/unit/protocol/websocket/test_request_login.c \
	tests/unit/protocol/websocket/test_request_memory.c \
	tests/unit/protocol/websocket/test_request_publish.c \
	tests/unit/protocol/websocket/test_request_subscriber.c \
	tests/unit/protocol/websocket/test_frame.c \
	tests/unit/protocol/websocket/test_frame_limits.c \
	tests/unit/protocol/websocket/transcript.c tests/unit/protocol/websocket/transcript.h \
	tests/unit/protocol/sockets.c tests/unit/protocol/sockets.h
tests_unit_test_websocket_LDADD = $(WEBSOCKET_LIBS) $(UNIT_LIBS)
