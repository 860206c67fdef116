# Unit tests of src/protocol/http, with one file for each module.
check_PROGRAMS += tests/unit/test-http
tests_unit_test_http_SOURCES = \
	tests/unit/protocol/http/main.c \
	tests/unit/protocol/http/rig.c tests/unit/protocol/http/rig.h \
	tests/unit/protocol/http/suites.h \
	tests/unit/protocol/http/test_admin.c \
	tests/unit/protocol/http/test_chunks.c \
	tests/unit/protocol/http/test_date.c \
	tests/unit/protocol/http/test_handler.c \
	tests/unit/protocol/http/test_exchange.c \
	tests/unit/protocol/http/test_refusals.c \
	tests/unit/protocol/http/test_server.c \
	tests/unit/protocol/http/test_xml.c
tests_unit_test_http_LDADD = src/admin/libadmin.a src/command/libcommand.a $(HTTP_LIBS) $(UNIT_LIBS)
