# The WebSocket protocol: frames, and the JSON requests and replies that they carry.
noinst_LIBRARIES += src/protocol/websocket/libwebsocket.a
src_protocol_websocket_libwebsocket_a_SOURCES = \
	src/protocol/websocket/batch.h \
	src/protocol/websocket/batch_format.c src/protocol/websocket/batch_parse.c \
	src/protocol/websocket/control.c src/protocol/websocket/control.h \
	src/protocol/websocket/combine.c src/protocol/websocket/combine.h \
	src/protocol/websocket/deflate.c src/protocol/websocket/deflate.h \
	src/protocol/websocket/delivery.c \
	src/protocol/websocket/extensions.c src/protocol/websocket/extensions.h \
	src/protocol/websocket/fields.c src/protocol/websocket/fields.h \
	src/protocol/websocket/frame.c src/protocol/websocket/frame.h \
	src/protocol/websocket/frame_write.c \
	src/protocol/websocket/handshake.c src/protocol/websocket/handshake.h \
	src/protocol/websocket/host.c \
	src/protocol/websocket/internal.h \
	src/protocol/websocket/put.h \
	src/protocol/websocket/reason.c src/protocol/websocket/reason.h \
	src/protocol/websocket/reply.c src/protocol/websocket/reply.h \
	src/protocol/websocket/request.c src/protocol/websocket/request.h \
	src/protocol/websocket/request_admin.c \
	src/protocol/websocket/request_bulk.c \
	src/protocol/websocket/request_login.c \
	src/protocol/websocket/request_publish.c \
	src/protocol/websocket/request_subscriber.c \
	src/protocol/websocket/request_transaction.c \
	src/protocol/websocket/reserve.h \
	src/protocol/websocket/send.c \
	src/protocol/websocket/upgrade.c \
	src/protocol/websocket/websocket.c src/protocol/websocket/websocket.h
