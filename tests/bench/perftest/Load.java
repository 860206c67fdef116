/* Runs one workload for each line of the standard input, so that all brokers meet the same warm JVM.
 *
 * A line is LEADER-URL FOLLOWER-URL QUEUE-TYPE WORKLOAD [NAME=VALUE]... [WORD]... The program prints "@ begin" and
 * "@ end COUNT" around the measured part, and waits for an empty line after each. It then prints "@ done". After a
 * failure, it prints "@ error TEXT" and exits. */
package com.rabbitmq.perf; // PerfTest's option parser is visible only in its own package.

import com.rabbitmq.client.*;
import java.io.IOException;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;

/** Holds the options, connections and counters of one workload. */
public class Load {
    interface Action {
        void run() throws Exception;
    }

    static final Scanner INPUT = new Scanner(System.in);

    /** The name of the exchange, and the prefix of the queues. */
    final String name = "t" + Long.toString(System.nanoTime(), 36);
    final String queueType, url;
    final Map<String, String> options = new HashMap<>();
    final List<String> words = new ArrayList<>(), queues = new ArrayList<>();
    final Set<Connection> connections = ConcurrentHashMap.newKeySet();
    final ExecutorService threads = Executors.newCachedThreadPool();
    final AtomicLong started = new AtomicLong(), finished = new AtomicLong();
    final AMQP.BasicProperties properties;
    final Channel admin;
    final byte[] body;
    /** The threads wait when they have started this many operations. */
    volatile long limit;
    volatile boolean hasEnded;

    Load(String[] line) throws Exception {
        for (String word : Arrays.copyOfRange(line, 4, line.length)) {
            if (words.isEmpty() && word.matches("[a-z]+=.*")) options.put(word.split("=")[0], word.split("=")[1]);
            else words.add(word);
        }
        queueType = line[2];
        url = line[number("follower", 0)];
        body = new byte[number("size", 1024)];
        properties = new AMQP.BasicProperties.Builder().deliveryMode(number("mode", 2)).build();
        admin = connect(line[0]).createChannel();
    }

    public static void main(String[] unused) {
        try {
            while (INPUT.hasNextLine()) {
                String[] line = INPUT.nextLine().split(" +");
                Load load = new Load(line);
                Workloads.run(line[3], load);
                load.close();
                System.out.println("@ done");
            }
        } catch (Throwable error) {
            fail(error);
        }
        Runtime.getRuntime().halt(0);
    }

    static void fail(Throwable error) {
        while (error.getCause() != null) error = error.getCause();
        System.out.println("@ error " + error.toString().replaceAll(".*reply-text=|, class-id.*", ""));
        Runtime.getRuntime().halt(1);
    }

    /** Prints a line for the runner, and waits until it has sampled the brokers' CPU time. */
    static void mark(String text) {
        System.out.println("@ " + text);
        INPUT.nextLine();
    }

    int number(String option, int otherwise) {
        return options.containsKey(option) ? Integer.parseInt(options.get(option)) : otherwise;
    }

    /** Waits until a round is running, and counts an operation. */
    void start() throws InterruptedException {
        while (started.get() >= limit) Thread.sleep(5);
        started.incrementAndGet();
    }

    /** Starts operations until the time or the count is reached. Returns their number when all have finished. */
    long round(long ms, long count) throws InterruptedException {
        long before = finished.get(), end = System.nanoTime() + ms * 1000000;
        limit = started.get() + count;
        while (System.nanoTime() < end && started.get() < limit) Thread.sleep(5);
        limit = 0;
        while (finished.get() < started.get() * number("copies", 1)) Thread.sleep(1);
        return finished.get() - before;
    }

    /** Runs a short round as a warm-up, and then the measured one. */
    void measure() throws InterruptedException {
        int ms = number("ms", 0), count = number("max", Integer.MAX_VALUE);
        round(ms / 5, count / 5);
        mark("begin");
        mark("end " + round(ms, count));
    }

    /** Runs an action. Its failure ends the program, unless the workload is already closing its connections. */
    void attempt(Action action) {
        try {
            action.run();
        } catch (Exception error) {
            if (!hasEnded) fail(error);
        }
    }

    /** Starts a thread that repeats the operation during the rounds. */
    void repeat(Action operation) {
        threads.execute(() -> attempt(() -> {
            for (start(); !hasEnded; start()) operation.run();
        }));
    }

    /** Acknowledges a delivery, and counts its operation as finished. */
    void finish(Channel channel, Delivery delivery) throws IOException {
        channel.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
        finished.incrementAndGet();
    }

    static ConnectionFactory factory(String url) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(url);
        factory.setAutomaticRecoveryEnabled(false);
        factory.setRequestedHeartbeat(0);
        factory.setShutdownTimeout(0);
        return factory;
    }

    Connection connect(String url) throws Exception {
        Connection connection = factory(url).newConnection();
        connections.add(connection);
        return connection;
    }

    Channel consumerChannel(int prefetch) throws Exception {
        Channel channel = connect(url).createChannel();
        channel.basicQos(prefetch);
        return channel;
    }

    /** Declares a durable queue that close() deletes, and returns its name. */
    String declare(String suffix, Map<String, Object> more) throws Exception {
        Map<String, Object> arguments = new HashMap<>(more);
        arguments.put("x-queue-type", queueType);
        queues.add(name + suffix);
        return admin.queueDeclare(name + suffix, true, false, false, arguments).getQueue();
    }

    void fill(String queue, int count) throws Exception {
        int levels = number("priorities", 1);
        admin.confirmSelect();
        for (int i = 1; i <= count; i++) {
            admin.basicPublish("", queue, levels > 1 ? properties.builder().priority(i % levels).build() : properties, body);
            if (i % 1000 == 0 || i == count) admin.waitForConfirmsOrDie();
        }
    }

    /** Spreads `bindings` numbered keys over the queues. It uses many connections, because each bind waits for a commit. */
    void bindAll(String format) throws Exception {
        AtomicLong next = new AtomicLong();
        Callable<Void> bind = () -> {
            Channel channel = connect(url).createChannel();
            for (long i; (i = next.getAndIncrement()) < number("bindings", 0); )
                channel.queueBind(queues.get((int) i % queues.size()), name, format.formatted(i));
            return null;
        };
        for (Future<Void> result : threads.invokeAll(Collections.nCopies(32, bind))) result.get();
    }

    void close() throws Exception {
        hasEnded = true;
        threads.shutdownNow();
        for (Connection connection : connections) {
            if (connection != admin.getConnection()) connection.abort(2000);
        }
        for (String queue : queues) admin.queueDelete(queue);
        admin.exchangeDelete(name);
        admin.getConnection().close();
    }
}
