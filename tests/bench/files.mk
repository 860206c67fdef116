# Microbenchmarks. They are check_PROGRAMS, so that they are built with the tests. `make bench` runs them.
check_PROGRAMS += tests/bench/bench-message
tests_bench_bench_message_SOURCES = tests/bench/message.c \
	tests/unit/broker/support/world.c tests/unit/broker/support/world.h
tests_bench_bench_message_LDADD = src/protocol/websocket/libwebsocket.a src/protocol/http/libhttp.a src/protocol/content/libcontent.a src/protocol/libprotocol.a \
	$(BROKER_LIBS) $(ZLIB_LIBS)

check_PROGRAMS += tests/bench/bench-leases
tests_bench_bench_leases_SOURCES = tests/bench/leases.c \
	tests/unit/broker/support/world.c tests/unit/broker/support/world.h
tests_bench_bench_leases_LDADD = $(BROKER_LIBS)

check_PROGRAMS += tests/bench/bench-fanout
tests_bench_bench_fanout_SOURCES = tests/bench/fanout.c \
	tests/unit/broker/support/world.c tests/unit/broker/support/world.h
tests_bench_bench_fanout_LDADD = $(BROKER_LIBS)

check_PROGRAMS += tests/bench/bench-filters
tests_bench_bench_filters_SOURCES = tests/bench/filters.c \
	tests/unit/broker/support/world.c tests/unit/broker/support/world.h
tests_bench_bench_filters_LDADD = $(BROKER_LIBS)

# The load generator for backlog.mjs.
check_PROGRAMS += tests/bench/backlog-load
tests_bench_backlog_load_SOURCES = tests/bench/backlog_load.c tests/bench/load.c tests/bench/load.h
tests_bench_backlog_load_LDADD = $(CTL_LIBS)

# The load generator and the minimal cluster for throughput.mjs.
check_PROGRAMS += tests/bench/throughput-load tests/bench/bench-floor
tests_bench_throughput_load_SOURCES = tests/bench/throughput_load.c tests/bench/load.c tests/bench/load.h
tests_bench_throughput_load_LDADD = $(CTL_LIBS)
tests_bench_bench_floor_SOURCES = tests/bench/floor.c tests/bench/load.c tests/bench/load.h
tests_bench_bench_floor_LDADD = $(CTL_LIBS)

# The load generator for peers/run.
check_PROGRAMS += tests/bench/peers-load
tests_bench_peers_load_SOURCES = tests/bench/peers/generator.c tests/bench/peers/generator.h tests/bench/peers/holdfast.c \
	tests/bench/peers/nats.c tests/bench/load.c tests/bench/load.h
tests_bench_peers_load_LDADD = $(CTL_LIBS)

# Runs the benchmarks in about 20 minutes, or in three with BENCH=--short. The machine should otherwise be idle.
.PHONY: bench
bench: all tests/bench/bench-message tests/bench/bench-leases tests/bench/bench-fanout tests/bench/bench-filters tests/drills/topic-load \
		tests/bench/throughput-load tests/bench/bench-floor
	tests/bench/bench-message
	HOLDFAST_BIN=$(abs_builddir) $(srcdir)/tests/bench/instructions
	HOLDFAST_BIN=$(abs_builddir) node $(srcdir)/tests/bench/throughput.mjs $(if $(BENCH),--rounds 1 --seconds 2)
	HOLDFAST_BIN=$(abs_builddir) node $(srcdir)/tests/bench/gaps.mjs $(if $(BENCH),5,50)
	HOLDFAST_BIN=$(abs_builddir) node $(srcdir)/tests/bench/reconnect.mjs $(if $(BENCH),--rounds 1)
	HOLDFAST_BIN=$(abs_builddir) node $(srcdir)/tests/bench/protocols.mjs $(BENCH)
	HOLDFAST_BIN=$(abs_builddir) node $(srcdir)/tests/bench/noisy_neighbor.mjs $(if $(BENCH),--rounds 1)
	tests/bench/bench-leases $(if $(BENCH),100000)
	tests/bench/bench-fanout
	tests/bench/bench-filters
	HOLDFAST_BIN=$(abs_builddir) node $(srcdir)/tests/bench/archive.mjs $(BENCH)
	HOLDFAST_BIN=$(abs_builddir) $(srcdir)/tests/bench/shapes/run $(if $(BENCH),bodies fanout)
