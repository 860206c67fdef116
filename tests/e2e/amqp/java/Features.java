// Tests drain, delays, body types, unsupported features and a failover with Qpid JMS. It authenticates over TLS and
// uses a "failover:" URL that lists all nodes.
import static java.lang.System.getenv;

import java.util.*;
import jakarta.jms.*;
import jakarta.jms.Queue;
import org.apache.qpid.jms.JmsConnectionFactory;

class Features {
    static final long WAIT_MS = 30_000;

    interface Trial {
        void run(JMSContext jms, Queue queue) throws Exception;
    }

    static ConnectionFactory factory(String options) {
        return new JmsConnectionFactory(getenv("KEY"), getenv("SECRET"), "failover:(" + getenv("URLS") + ")" + options);
    }

    static void trial(String name, String options, Trial trial) throws Exception {
        try (var jms = factory(options).createContext(JMSContext.CLIENT_ACKNOWLEDGE)) {
            trial.run(jms, jms.createQueue("queues/" + name));
        }
    }

    static void expect(Object wanted, Object got) {
        if (!Objects.deepEquals(wanted, got)) throw new AssertionError("wanted " + wanted + ", got " + got);
    }

    static void expectRefusal(String words, java.util.concurrent.Callable<?> call) {
        try {
            expect("a refusal", call.call());
        } catch (Exception e) {
            if (!e.toString().contains(words)) throw new AssertionError(e);
        }
    }

    static void drain(JMSContext jms, Queue queue) {
        var consumer = jms.createConsumer(queue);
        for (int i = 0; i < 20; i++) {
            expect(null, consumer.receiveNoWait());
            jms.createProducer().send(queue, "m" + i);
            expect("m" + i, consumer.receiveBodyNoWait(String.class));
        }
        expect(null, consumer.receive(10));
    }

    static void times(JMSContext jms, Queue queue) {
        jms.createProducer().setDeliveryDelay(3_600_000).send(queue, "later");
        try {
            jms.createProducer().setTimeToLive(600_000).setDeliveryDelay(3_600_000).send(queue, "expired");
            expect("rejected", "accepted");
        } catch (JMSRuntimeException e) {
            expect(true, e.getMessage().contains("time to live"));
        }
        jms.createProducer().setTimeToLive(100L * 86_400_000).setDeliveryDelay(300).send(queue, "soon");
        var consumer = jms.createConsumer(queue);
        expect("soon", consumer.receiveBody(String.class, WAIT_MS));
        expect(null, consumer.receiveNoWait());
    }

    static void bodies(JMSContext jms, Queue queue) throws JMSException {
        var bytes = new byte[900_000];
        new Random(1).nextBytes(bytes);
        Map<String, Object> map = Map.of("a", 1, "b", 2.5f, "c", 'c');
        jms.createProducer().send(queue, bytes).send(queue, map).send(queue, new UUID(1, 2));
        jms.createProducer().setPriority(9).setProperty("JMSXGroupID", "g").setProperty("n", (short) 7).send(queue, jms.createMessage());
        var consumer = jms.createConsumer(queue);
        var first = consumer.receive(WAIT_MS);
        expect(List.of(9, "g", (short) 7), List.of(first.getJMSPriority(), first.getObjectProperty("JMSXGroupID"), first.getObjectProperty("n")));
        for (var body : List.of(bytes, map, new UUID(1, 2))) expect(body, consumer.receiveBody(Object.class, WAIT_MS));
    }

    // Creates a new consumer for each message, as some programs do, more often than max-deliveries.
    static void oneByOne(JMSContext jms, Queue queue) {
        for (int i = 0; i < 8; i++) jms.createProducer().send(queue, "m" + i);
        for (int i = 0; i < 8; i++) {
            try (var consumer = jms.createConsumer(queue)) {
                expect("m" + i, consumer.receiveBody(String.class, WAIT_MS));
                jms.acknowledge();
            }
        }
    }

    static void refusals(JMSContext jms, Queue queue) throws JMSException {
        expectRefusal("selectors", () -> jms.createConsumer(queue, "a = 1"));
        expectRefusal("distribution-mode", () -> jms.createBrowser(queue).getEnumeration());
        try (var connection = factory("").createConnection()) {
            var session = connection.createSession(Session.SESSION_TRANSACTED);
            session.createProducer(queue).send(session.createMessage());
            expectRefusal("Transactions are not supported", () -> { session.commit(); return "a commit"; });
        }
        expectRefusal("InvalidDestination", () -> jms.createConsumer(jms.createQueue("exchanges/orders")));
        expectRefusal("max-message-bytes", () -> jms.createProducer().send(jms.createQueue("queues/long"), new byte[(16 << 20) + 1]));
        var stream = jms.createStreamMessage();
        stream.writeInt(1);
        expectRefusal("AmqpSequence", () -> jms.createProducer().send(jms.createQueue("queues/stream"), stream));
        drain(jms, queue);
    }

    // `jms` is connected to the leader, which is the first of URLS, and must reconnect to another node. The client of a
    // follower must stay connected.
    static void failover(JMSContext jms, Queue queue) throws Exception {
        try (var staying = new JmsConnectionFactory(getenv("KEY"), getenv("SECRET"), getenv("URL")).createContext(JMSContext.CLIENT_ACKNOWLEDGE)) {
            var other = staying.createQueue("queues/staying");
            var consumer = jms.createConsumer(queue);
            var stayer = staying.createConsumer(other);
            jms.createProducer().send(queue, "held").send(other, "kept");
            expect(false, consumer.receive(WAIT_MS).getJMSRedelivered());
            expect("kept", stayer.receiveBody(String.class, WAIT_MS));
            ProcessHandle.of(Long.parseLong(getenv("LEADER_PID"))).orElseThrow().destroyForcibly();
            var again = consumer.receive(WAIT_MS);
            expect(List.of("held", true), List.of(again.getBody(String.class), again.getJMSRedelivered()));
            jms.createProducer().send(queue, "after").send(other, "after");
            expect("after", consumer.receiveBody(String.class, WAIT_MS));
            expect("after", stayer.receiveBody(String.class, WAIT_MS));
        }
    }

    public static void main(String[] args) throws Exception {
        trial("drain", "", Features::drain);
        trial("pull", "?jms.prefetchPolicy.all=0", Features::drain);
        trial("presettled", "?jms.presettlePolicy.presettleConsumers=true", Features::drain);
        trial("times", "?jms.localMessageExpiry=false", Features::times);
        trial("bodies", "", Features::bodies);
        trial("one-by-one", "?jms.prefetchPolicy.all=0", Features::oneByOne);
        trial("refusals", "", Features::refusals);
        trial("failover", "", Features::failover);
    }
}
