/* The workloads that a scenario can name. README.md lists their options. */
package com.rabbitmq.perf;

import com.rabbitmq.client.*;
import com.rabbitmq.perf.metrics.PerformanceMetrics;
import io.micrometer.core.instrument.composite.CompositeMeterRegistry;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Semaphore;

class Workloads {
    static final int PREFETCH = 200;

    static void run(String workload, Load load) throws Exception {
        switch (workload) {
            case "perftest" -> perftest(load);
            case "backlog" -> backlog(load);
            case "route" -> route(load);
            case "retry" -> retry(load);
            case "steps" -> steps(load);
            default -> throw new IllegalArgumentException("There is no workload '" + workload + "'.");
        }
    }

    /** Runs PerfTest's producers and consumers with the words as flags. The load replaces its timer and its counters. */
    static void perftest(Load load) throws Exception {
        int queues = load.number("queues", 1);
        for (int i = 0; i < queues; i++) load.queues.add(load.name + i);
        List<String> words = new ArrayList<>(load.words), urls = List.of(load.url);
        words.addAll(List.of("--exchange", load.name, "--queue-pattern", load.name + "%d"));
        words.addAll(List.of("--queue-pattern-from", "0", "--queue-pattern-to", "" + (queues - 1)));
        if (load.queueType.equals("quorum")) words.add("--quorum-queue");
        var flags = PerfTest.getOptions();
        var line = new CommandLineProxy(flags, PerfTest.getParser().parse(flags, words.toArray(String[]::new)), key -> null);
        var counter = new PerformanceMetrics() {
            public void published() { load.attempt(load::start); }
            public void received(long latency) { load.finished.incrementAndGet(); }
            public void nacked(int count) { Load.fail(new Exception("The broker has rejected a publish.")); }
            public void confirmed(int count, long[] latencies) {}
            public void returned() {}
            public void start() {}
            public void resetGlobals() {}
            public Duration interval() { return Duration.ofSeconds(1); }
        };
        var completion = new MulticastSet.CompletionHandler() {
            public void waitForCompletion() throws InterruptedException {
                load.measure();
                load.hasEnded = true;
            }
            public void countDown(String reason) {
                if (!load.hasEnded) Load.fail(new Exception(reason));
            }
        };
        var parameters = PerfTest.multicastParams(line, urls, new PerfTest.PerfTestOptions());
        try (var shutdown = new ShutdownService()) {
            var expected = new ExpectedMetrics(parameters, new CompositeMeterRegistry(), "", Map.of());
            new MulticastSet(counter, Load.factory(load.url), parameters, load.name, urls, completion, shutdown, expected,
                    InstanceSynchronization.NO_OP).run(false);
        }
    }

    /** Fills a queue, and then drains it. */
    static void backlog(Load load) throws Exception {
        int count = load.number("count", 0), priorities = load.number("priorities", 0);
        String product = load.admin.getConnection().getServerProperties().get("product").toString();
        // RabbitMQ's quorum queues always have two priorities, and reject the argument.
        boolean hasFixedLevels = load.queueType.equals("quorum") && product.equals("RabbitMQ");
        String queue = load.declare("", priorities > 0 && !hasFixedLevels ? Map.of("x-max-priority", priorities) : Map.of());
        Channel channel = load.consumerChannel(PREFETCH);
        Load.mark("begin");
        load.fill(queue, count);
        channel.basicConsume(queue, (tag, delivery) -> load.finish(channel, delivery), tag -> {});
        while (load.finished.get() < count) Thread.sleep(5);
        Load.mark("end " + load.finished);
    }

    /** Routes each message to one queue. The words are the formats of the binding keys and of the routing keys. */
    static void route(Load load) throws Exception {
        int bindings = load.number("bindings", 0);
        Semaphore window = new Semaphore(PREFETCH);
        Channel in = load.consumerChannel(PREFETCH), out = load.connect(load.url).createChannel();
        load.admin.exchangeDeclare(load.name, load.options.getOrDefault("exchange", "topic"), true);
        for (int i = 0; i < load.number("queues", 1); i++) {
            in.basicConsume(load.declare("-" + i, Map.of()), (tag, delivery) -> {
                load.finish(in, delivery);
                window.release();
            }, tag -> {});
        }
        load.bindAll(load.words.get(0));
        load.repeat(() -> {
            window.acquire();
            long key = load.started.get() * 7919 % bindings; // The prime scatters consecutive messages over the keys.
            out.basicPublish(load.name, load.words.get(1).formatted(key), load.properties, load.body);
        });
        load.measure();
    }

    /** Rejects each message twice. It returns through a second queue, in which it expires after 10 ms. */
    static void retry(Load load) throws Exception {
        String exchange = "x-dead-letter-exchange", key = "x-dead-letter-routing-key";
        load.declare("", Map.of(exchange, "", key, load.name + "-wait"));
        load.declare("-wait", Map.of(exchange, "", key, load.name, "x-message-ttl", 10));
        Semaphore window = new Semaphore(2000);
        Channel in = load.consumerChannel(PREFETCH), out = load.connect(load.url).createChannel();
        in.basicConsume(load.name, (tag, delivery) -> {
            if (deaths(delivery) == 2) {
                load.finish(in, delivery);
                window.release();
            } else {
                in.basicReject(delivery.getEnvelope().getDeliveryTag(), false);
            }
        }, tag -> {});
        load.repeat(() -> {
            window.acquire();
            out.basicPublish("", load.name, load.properties, load.body);
        });
        load.measure();
    }

    /** Returns how often a message has been dead-lettered from the queue that it left last. */
    static long deaths(Delivery delivery) {
        Map<String, Object> headers = delivery.getProperties().getHeaders();
        if (headers == null || !(headers.get("x-death") instanceof List<?> deaths)) return 0;
        return (Long) ((Map<?, ?>) deaths.get(0)).get("count");
    }

    /** Repeats the words as steps in several threads, which share one connection. */
    static void steps(Load load) throws Exception {
        int waiting = load.number("fill", 0);
        load.fill(load.declare("", Map.of()), waiting);
        if (waiting > 0) load.options.put("max", "" + waiting * 3 / 4); // The warm-up needs the rest.
        load.admin.exchangeDeclare(load.name, "topic", true);
        if (load.options.containsKey("bindings")) load.bindAll("user.%d");
        load.admin.queueBind(load.declare("-out", Map.of()), load.name, "out");
        if (load.words.contains("call")) {
            Channel server = load.consumerChannel(0);
            server.basicConsume(load.name, true, (tag, request) -> {
                server.basicPublish("", request.getProperties().getReplyTo(), null, load.body);
            }, tag -> {});
        }
        Connection shared = load.connect(load.url);
        for (int i = 0; i < load.number("threads", 1); i++) {
            Steps client = new Steps(load, shared);
            load.repeat(() -> {
                for (String step : load.words) client.perform(step);
                load.finished.incrementAndGet();
            });
        }
        load.measure();
    }
}
