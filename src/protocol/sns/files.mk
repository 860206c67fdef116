# The Amazon SNS API, STS GetCallerIdentity, and the error for other AWS services.
noinst_LIBRARIES += src/protocol/sns/libsns.a
src_protocol_sns_libsns_a_SOURCES = \
	src/protocol/sns/conversion.h \
	src/protocol/sns/internal.h \
	src/protocol/sns/params.c src/protocol/sns/params.h \
	src/protocol/sns/permission.c \
	src/protocol/sns/publish.c \
	src/protocol/sns/request.c \
	src/protocol/sns/response.c \
	src/protocol/sns/sns.c \
	src/protocol/sns/subscription.c \
	src/protocol/sns/tags.c \
	src/protocol/sns/topic.c
