# The C library's player of scenarios.json. It links the library as it is installed, and src/base beside it.
check_PROGRAMS += tests/clients/driver
tests_clients_driver_SOURCES = tests/clients/c/driver.c
tests_clients_driver_LDADD = src/client/libholdfast.a $(BASE_LIBS)

# What only the C library has; tests/e2e/libholdfast.test.mjs runs it.
check_PROGRAMS += tests/clients/calls
tests_clients_calls_SOURCES = tests/clients/c/calls.c
tests_clients_calls_LDADD = src/client/libholdfast.a $(OPENSSL_LIBS)
