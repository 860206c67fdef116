# The Amazon SQS API: Signature Version 4, the JSON and query protocols, and the actions.
noinst_LIBRARIES += src/protocol/sqs/libsqs.a
src_protocol_sqs_libsqs_a_SOURCES = \
	src/protocol/sqs/attributes.c src/protocol/sqs/attributes.h \
	src/protocol/sqs/batch.c \
	src/protocol/sqs/canonical.c src/protocol/sqs/canonical.h \
	src/protocol/sqs/conversion.h \
	src/protocol/sqs/fault.c src/protocol/sqs/fault.h \
	src/protocol/sqs/form.c src/protocol/sqs/form.h \
	src/protocol/sqs/handle.c src/protocol/sqs/handle.h \
	src/protocol/sqs/input.c src/protocol/sqs/input.h \
	src/protocol/sqs/input_form.c \
	src/protocol/sqs/input_json.c \
	src/protocol/sqs/internal.h \
	src/protocol/sqs/members.h \
	src/protocol/sqs/move.c \
	src/protocol/sqs/outgoing.c src/protocol/sqs/outgoing.h \
	src/protocol/sqs/output.c src/protocol/sqs/output.h \
	src/protocol/sqs/policy.c src/protocol/sqs/policy.h \
	src/protocol/sqs/queue.c \
	src/protocol/sqs/queue_attributes.c src/protocol/sqs/queue_attributes.h \
	src/protocol/sqs/receive.c \
	src/protocol/sqs/send.c \
	src/protocol/sqs/signature.c src/protocol/sqs/signature.h \
	src/protocol/sqs/sqs.c \
	src/protocol/sqs/tags.c
