import jakarta.jms.*;
import java.net.URI;
import java.time.Instant;
import java.util.List;
import java.util.concurrent.Semaphore;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.JmsConnectionListener;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;

/**
 * Checks that the failover transport of Qpid JMS restores a connection with a client id, its topic subscribers and its
 * temporary queue on another node. The argument is the failover URL. The program uses all its consumers at the start
 * and after each of two reconnections, and prints its node's port and "round N passed" each time. It also logs each
 * step, so that the output of a failed test shows what the program was waiting for.
 */
public class Failover {
    static void log(String event) {
        System.out.println(Instant.now() + " " + event);
    }

    public static void main(String[] args) throws Exception {
        Semaphore restored = new Semaphore(0);
        var factory = new JmsConnectionFactory("shop", System.getenv("HOLDFAST_SECRET"), args[0]);
        try (JmsConnection connection = (JmsConnection) factory.createConnection()) {
            connection.addConnectionListener(new JmsConnectionListener() {
                public void onConnectionRestored(URI node) {
                    log("restored on " + node);
                    restored.release();
                }
                public void onConnectionEstablished(URI node) { log("connected to " + node); }
                public void onConnectionInterrupted(URI node) { log("disconnected from " + node); }
                public void onInboundMessage(JmsInboundMessageDispatch envelope) {}
                public void onConnectionFailure(Throwable error) { error.printStackTrace(); }
                public void onSessionClosed(Session session, Throwable error) { error.printStackTrace(); }
                public void onConsumerClosed(MessageConsumer consumer, Throwable error) { error.printStackTrace(); }
                public void onProducerClosed(MessageProducer producer, Throwable error) { error.printStackTrace(); }
            });
            connection.setClientID("till");
            connection.start();
            Session session = connection.createSession();
            Topic topic = session.createTopic("shop.news");
            Queue temporary = session.createTemporaryQueue();
            List<MessageConsumer> consumers = List.of(session.createDurableConsumer(topic, "durable"),
                session.createSharedDurableConsumer(topic, "shared"), session.createConsumer(topic), session.createConsumer(temporary));
            MessageProducer producer = session.createProducer(null);
            for (int round = 0; round < 3; round++) {
                if (round > 0) restored.acquire();
                String body = "round " + round;
                log("sending to the topic");
                producer.send(topic, session.createTextMessage(body));
                log("sending to " + temporary);
                producer.send(temporary, session.createTextMessage(body));
                // An acknowledgement can be lost with its node, so a message of an earlier round may arrive again.
                for (MessageConsumer consumer : consumers) {
                    log("waiting for consumer " + consumers.indexOf(consumer));
                    while (!consumer.receive().getBody(String.class).equals(body)) continue;
                }
                System.out.println(body + " used port " + connection.getConnectedURI().getPort());
                System.out.println(body + " passed");
            }
        }
    }
}
