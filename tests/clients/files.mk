# The C library's driver for scenarios.json. It links the library in its installed form, and src/base separately.
check_PROGRAMS += tests/clients/driver
tests_clients_driver_SOURCES = tests/clients/c/driver.c
tests_clients_driver_LDADD = src/client/libholdfast.a $(BASE_LIBS)

# Tests the features that only the C library has. tests/e2e/websocket/libholdfast.test.mjs runs it.
check_PROGRAMS += tests/clients/calls
tests_clients_calls_SOURCES = tests/clients/c/calls.c
tests_clients_calls_LDADD = src/client/libholdfast.a $(OPENSSL_LIBS)
