# The fuzz targets of the WebSocket, SQS and AMQP protocols.
check_PROGRAMS += tests/fuzz/fuzz-handshake tests/fuzz/fuzz-frames tests/fuzz/fuzz-request \
	tests/fuzz/fuzz-inflate tests/fuzz/fuzz-websocket

tests_fuzz_fuzz_handshake_SOURCES = tests/fuzz/fuzz_handshake.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_handshake_LDADD = $(FUZZ_LIBS) $(WEBSOCKET_LIBS)
tests_fuzz_fuzz_handshake_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

tests_fuzz_fuzz_frames_SOURCES = tests/fuzz/fuzz_frames.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_frames_LDADD = $(FUZZ_LIBS) $(WEBSOCKET_LIBS)
tests_fuzz_fuzz_frames_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

tests_fuzz_fuzz_request_SOURCES = tests/fuzz/fuzz_request.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_request_LDADD = $(FUZZ_LIBS) $(WEBSOCKET_LIBS)
tests_fuzz_fuzz_request_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

tests_fuzz_fuzz_inflate_SOURCES = tests/fuzz/fuzz_inflate.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_inflate_LDADD = $(FUZZ_LIBS) $(WEBSOCKET_LIBS)
tests_fuzz_fuzz_inflate_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-batch
tests_fuzz_fuzz_batch_SOURCES = tests/fuzz/fuzz_batch.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_batch_LDADD = $(FUZZ_LIBS) $(WEBSOCKET_LIBS)
tests_fuzz_fuzz_batch_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-sns
tests_fuzz_fuzz_sns_SOURCES = tests/fuzz/fuzz_sns.c tests/fuzz/support/aws_signing.h tests/fuzz/fuzz.h
tests_fuzz_fuzz_sns_LDADD = $(FUZZ_LIBS) $(SNS_LIBS)
tests_fuzz_fuzz_sns_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
check_PROGRAMS += tests/fuzz/fuzz-sqs
tests_fuzz_fuzz_sqs_SOURCES = tests/fuzz/fuzz_sqs.c tests/fuzz/support/aws_signing.h tests/fuzz/fuzz.h tests/unit/protocol/sqs/core.c tests/unit/protocol/sqs/core.h
tests_fuzz_fuzz_sqs_LDADD = $(FUZZ_LIBS) src/broker/libbroker.a $(SQS_LIBS)
tests_fuzz_fuzz_sqs_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
tests_fuzz_fuzz_websocket_SOURCES = tests/fuzz/fuzz_websocket.c tests/fuzz/fuzz.h \
	tests/unit/protocol/sockets.c tests/unit/protocol/sockets.h
tests_fuzz_fuzz_websocket_LDADD = $(FUZZ_LIBS) $(WEBSOCKET_LIBS)
tests_fuzz_fuzz_websocket_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-methods
tests_fuzz_fuzz_methods_SOURCES = tests/fuzz/fuzz_methods.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_methods_LDADD = $(FUZZ_LIBS) $(AMQP091_LIBS)
tests_fuzz_fuzz_methods_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-description
tests_fuzz_fuzz_description_SOURCES = tests/fuzz/fuzz_description.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_description_LDADD = $(FUZZ_LIBS) $(AMQP_LIBS)
tests_fuzz_fuzz_description_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-amqp
tests_fuzz_fuzz_amqp_SOURCES = tests/fuzz/fuzz_amqp.c tests/fuzz/fuzz.h $(AMQP_RIG)
tests_fuzz_fuzz_amqp_LDADD = $(FUZZ_LIBS) src/broker/libbroker.a $(AMQP_LIBS)
tests_fuzz_fuzz_amqp_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-coordinator
tests_fuzz_fuzz_coordinator_SOURCES = tests/fuzz/fuzz_coordinator.c tests/fuzz/fuzz.h $(AMQP_RIG) \
	tests/unit/protocol/amqp/notation.c tests/unit/protocol/amqp/notation.h
tests_fuzz_fuzz_coordinator_LDADD = $(FUZZ_LIBS) src/broker/libbroker.a $(AMQP_LIBS)
tests_fuzz_fuzz_coordinator_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-client
tests_fuzz_fuzz_client_SOURCES = tests/fuzz/fuzz_client.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_client_LDADD = $(FUZZ_LIBS) src/client/libclient.a $(BASE_LIBS)
tests_fuzz_fuzz_client_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

# The fuzz targets of access rules, HTTP, SMQ and XML.
check_PROGRAMS += tests/fuzz/fuzz-access tests/fuzz/fuzz-exchange tests/fuzz/fuzz-smq tests/fuzz/fuzz-xml

tests_fuzz_fuzz_access_SOURCES = tests/fuzz/fuzz_access.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_access_LDADD = $(FUZZ_LIBS) $(RPC_LIBS)
tests_fuzz_fuzz_access_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

tests_fuzz_fuzz_exchange_SOURCES = tests/fuzz/fuzz_exchange.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_exchange_LDADD = $(FUZZ_LIBS) $(HTTP_LIBS)
tests_fuzz_fuzz_exchange_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

tests_fuzz_fuzz_smq_SOURCES = tests/fuzz/fuzz_smq.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_smq_LDADD = $(FUZZ_LIBS) $(SMQ_LIBS)
tests_fuzz_fuzz_smq_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

tests_fuzz_fuzz_xml_SOURCES = tests/fuzz/fuzz_xml.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_xml_LDADD = $(FUZZ_LIBS) $(HTTP_LIBS)
tests_fuzz_fuzz_xml_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-proxy
tests_fuzz_fuzz_proxy_SOURCES = tests/fuzz/fuzz_proxy.c tests/fuzz/fuzz.h
tests_fuzz_fuzz_proxy_LDADD = $(FUZZ_LIBS) $(HTTP_LIBS)
tests_fuzz_fuzz_proxy_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-channels
tests_fuzz_fuzz_channels_SOURCES = tests/fuzz/fuzz_channels.c tests/fuzz/fuzz.h $(AMQP091_RIG)
tests_fuzz_fuzz_channels_LDADD = $(FUZZ_LIBS) src/broker/libbroker.a $(AMQP091_LIBS)
tests_fuzz_fuzz_channels_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
