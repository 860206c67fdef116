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
