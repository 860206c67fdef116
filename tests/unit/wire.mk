# The unit tests of src/wire, one file a module.
check_PROGRAMS += tests/unit/test-wire
tests_unit_test_wire_SOURCES = \
	tests/unit/wire/help.h \
	tests/unit/wire/main.c \
	tests/unit/wire/suites.h \
	tests/unit/wire/test_extensions.c \
	tests/unit/wire/test_http.c \
	tests/unit/wire/test_http_host.c \
	tests/unit/wire/test_output.c \
	tests/unit/wire/test_prometheus.c
tests_unit_test_wire_LDADD = src/wire/libwire.a $(PARCEL_LIBS) $(UNIT_LIBS)
