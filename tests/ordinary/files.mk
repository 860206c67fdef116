# The worker and publisher with which `tests/run ordinary` tests the C library.
check_PROGRAMS += tests/ordinary/with-library
tests_ordinary_with_library_SOURCES = tests/ordinary/c/with_library.c
tests_ordinary_with_library_LDADD = src/client/libholdfast.a $(OPENSSL_LIBS)
