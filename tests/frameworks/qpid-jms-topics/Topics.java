// Checks temporary destinations, topic subscribers and client ids with Qpid JMS. The argument is the server's URL.
import jakarta.jms.*;
import java.util.ArrayList;
import java.util.List;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.JmsTopic;

public class Topics {
    static final Topic NEWS = new JmsTopic("news");
    static ConnectionFactory factory;

    interface Action {
        void run() throws JMSException;
    }

    static Connection connect(String clientId) throws JMSException {
        Connection connection = factory.createConnection();
        if (clientId != null) connection.setClientID(clientId);
        connection.start();
        return connection;
    }

    /** Sends each text as the body and as the property "text". */
    static void send(Session session, Destination destination, String... texts) throws JMSException {
        try (MessageProducer producer = session.createProducer(destination)) {
            for (String text : texts) {
                Message message = session.createTextMessage(text);
                message.setStringProperty("text", text);
                producer.send(message);
            }
        }
    }

    /** Checks that the consumer has exactly these messages. receiveNoWait() asks the server for all that are left. */
    static void expect(MessageConsumer consumer, String... texts) throws JMSException {
        List<String> received = new ArrayList<>();
        for (Message m; (m = consumer.receiveNoWait()) != null; ) received.add(m.getBody(String.class));
        if (!received.equals(List.of(texts))) throw new AssertionError(received + " instead of " + List.of(texts));
    }

    static void expectError(Class<? extends JMSException> type, Action action) {
        try {
            action.run();
        } catch (JMSException error) {
            if (type.isInstance(error)) return;
            throw new AssertionError(error);
        }
        throw new AssertionError("no " + type.getSimpleName());
    }

    static void temporaryDestinations(Session own, Session other) throws JMSException {
        TemporaryQueue queue = own.createTemporaryQueue();
        TemporaryTopic topic = own.createTemporaryTopic();
        for (Destination destination : List.of(queue, topic)) {
            try (MessageConsumer consumer = own.createConsumer(destination)) {
                send(other, destination, "reply");
                expect(consumer, "reply");
            }
        }
        queue.delete();
        topic.delete();
        expectError(InvalidDestinationException.class, () -> send(other, queue, "late"));
        expectError(InvalidDestinationException.class, () -> send(other, topic, "late"));
    }

    static void filters(Session own, Session other) throws JMSException {
        try (MessageConsumer foreign = own.createConsumer(NEWS, null, true);
                MessageConsumer selective = own.createConsumer(NEWS, "text LIKE 'a%'")) {
            send(own, NEWS, "a1", "b1");
            send(other, NEWS, "a2", "b2");
            expect(foreign, "a2", "b2");
            expect(selective, "a1", "a2");
        }
    }

    static void durableSubscribers(Session other) throws JMSException {
        try (Connection connection = connect("app")) {
            expectError(InvalidClientIDException.class, () -> connect("app"));
            connection.createSession().createDurableConsumer(NEWS, "d", null, true);
        }
        send(other, NEWS, "away");
        try (Connection connection = connect("app")) {
            Session session = connection.createSession();
            send(session, NEWS, "local");
            try (MessageConsumer consumer = session.createDurableConsumer(NEWS, "d", null, true)) {
                expect(consumer, "away");
            }
            send(other, NEWS, "a-discarded");
            try (MessageConsumer consumer = session.createDurableConsumer(NEWS, "d", "text LIKE 'a%'", false)) {
                send(other, NEWS, "a", "b");
                expect(consumer, "a");
            }
            session.unsubscribe("d");
            expectError(InvalidDestinationException.class, () -> session.unsubscribe("d"));

            session.createSharedDurableConsumer(NEWS, "s").close();
            send(other, NEWS, "shared");
            try (MessageConsumer first = session.createSharedDurableConsumer(NEWS, "s");
                    MessageConsumer second = session.createSharedDurableConsumer(NEWS, "s")) {
                expect(first, "shared");
                expect(second);
            }
            session.unsubscribe("s");
        }
    }

    static void globalSubscribers(Session own, Session other) throws JMSException {
        try (MessageConsumer consumer = own.createSharedDurableConsumer(NEWS, "g")) {
            expectError(JMSException.class, () -> other.unsubscribe("g"));
            expectError(JMSException.class, () -> other.createSharedDurableConsumer(NEWS, "g", "text = 'x'"));
        }
        other.unsubscribe("g");

        MessageConsumer leaving = own.createSharedConsumer(NEWS, "v");
        send(other, NEWS, "handed over");
        try (MessageConsumer staying = other.createSharedConsumer(NEWS, "v")) {
            leaving.close();
            if (staying.receive(60_000) == null) throw new AssertionError("the remaining consumer got no message");
            send(other, NEWS, "discarded");
        }
        try (MessageConsumer later = other.createSharedConsumer(NEWS, "v")) {
            expect(later);
        }
    }

    public static void main(String[] args) throws JMSException {
        factory = new JmsConnectionFactory(args[0]);
        try (Connection first = connect(null);
                Connection second = connect(null)) {
            Session own = first.createSession();
            Session other = second.createSession();
            temporaryDestinations(own, other);
            filters(own, other);
            durableSubscribers(other);
            globalSubscribers(own, other);
        }
        System.out.println("passed");
    }
}
