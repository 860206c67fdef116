# The unit tests of src/protocol/http, one file a module.
check_PROGRAMS += tests/unit/test-http
tests_unit_test_http_SOURCES = \
	tests/unit/http/main.c \
	tests/unit/http/rig.c tests/unit/http/rig.h \
	tests/unit/http/suites.h \
	tests/unit/http/test_admin.c \
	tests/unit/http/test_chunks.c \
	tests/unit/http/test_date.c \
	tests/unit/http/test_door.c \
	tests/unit/http/test_exchange.c \
	tests/unit/http/test_refusals.c \
	tests/unit/http/test_server.c \
	tests/unit/http/test_xml.c
tests_unit_test_http_LDADD = src/admin/libadmin.a $(HTTP_LIBS) $(UNIT_LIBS)
