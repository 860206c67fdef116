# Microbenchmarks. They are check_PROGRAMS, so that they are built with the tests. `make bench` runs them.
check_PROGRAMS += tests/bench/bench-message
tests_bench_bench_message_SOURCES = tests/bench/message.c \
	tests/unit/broker/support/world.c tests/unit/broker/support/world.h
tests_bench_bench_message_LDADD = src/protocol/websocket/libwebsocket.a src/protocol/http/libhttp.a src/protocol/content/libcontent.a src/protocol/libprotocol.a \
	$(BROKER_LIBS) $(ZLIB_LIBS)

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

# The load generator for peers/run and peers/latency.
check_PROGRAMS += tests/bench/peers-load
tests_bench_peers_load_SOURCES = tests/bench/peers/generator.c tests/bench/peers/generator.h tests/bench/peers/holdfast.c \
	tests/bench/peers/amqp.c tests/bench/peers/nats.c tests/bench/load.c tests/bench/load.h
tests_bench_peers_load_LDADD = $(CTL_LIBS)

# Runs the benchmarks in full, or briefly with BENCH=--short. The machine should otherwise be idle.
.PHONY: bench
bench: all tests/bench/bench-message tests/bench/throughput-load tests/bench/bench-floor
	tests/bench/bench-message
	HOLDFAST_BIN=$(abs_builddir) $(srcdir)/tests/bench/instructions
	HOLDFAST_BIN=$(abs_builddir) node $(srcdir)/tests/bench/throughput.mjs $(if $(BENCH),--rounds 1 --seconds 2)
	HOLDFAST_BIN=$(abs_builddir) node $(srcdir)/tests/bench/gaps.mjs $(if $(BENCH),5,50)
	HOLDFAST_BIN=$(abs_builddir) node $(srcdir)/tests/bench/protocols.mjs $(BENCH)
	HOLDFAST_BIN=$(abs_builddir) node $(srcdir)/tests/bench/noisy_neighbor.mjs $(if $(BENCH),--rounds 1)
	HOLDFAST_BIN=$(abs_builddir) $(srcdir)/tests/bench/shapes/run $(if $(BENCH),bodies fanout)
