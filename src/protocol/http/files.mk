# The HTTP/1.1 server and XML support for the SQS, SMQ and admin APIs.
noinst_LIBRARIES += src/protocol/http/libhttp.a
src_protocol_http_libhttp_a_SOURCES = \
	src/protocol/http/chunks.c src/protocol/http/chunks.h \
	src/protocol/http/context.c src/protocol/http/context.h \
	src/protocol/http/date.c src/protocol/http/date.h \
	src/protocol/http/exchange.c src/protocol/http/exchange.h \
	src/protocol/http/filter.c src/protocol/http/filter.h \
	src/protocol/http/forwarded.c src/protocol/http/forwarded.h \
	src/protocol/http/hash.c src/protocol/http/hash.h \
	src/protocol/http/header.c src/protocol/http/header.h \
	src/protocol/http/http.c src/protocol/http/http.h \
	src/protocol/http/request.c src/protocol/http/request.h \
	src/protocol/http/response.c src/protocol/http/response.h \
	src/protocol/http/server.c src/protocol/http/server.h \
	src/protocol/http/xml.c src/protocol/http/xml.h \
	src/protocol/http/xml_read.c
