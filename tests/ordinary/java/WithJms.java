import jakarta.jms.*;
import java.lang.IllegalStateException;
import java.lang.reflect.Proxy;
import java.net.URI;
import java.util.Arrays;
import org.apache.qpid.jms.*;

/** Qpid JMS with a failover URL and a message listener, whose return acknowledges the message. */
public class WithJms extends Program {
    /** Returns a listener that reports each failure which the library would repair in silence. */
    static JmsConnectionListener newListener() {
        Class<?>[] types = {JmsConnectionListener.class};
        return (JmsConnectionListener) Proxy.newProxyInstance(types[0].getClassLoader(), types, (self, method, args) ->
            switch (method.getName()) {
                case "hashCode" -> 0;
                case "equals" -> self == args[0];
                case "onConnectionEstablished", "onConnectionRestored", "onInboundMessage" -> null;
                default -> {
                    report("disconnected", method.getName() + Arrays.toString(args));
                    yield null;
                }
            });
    }

    static Connection connect() throws JMSException {
        URI url = URI.create(System.getenv("AMQP_URL"));
        String[] login = url.getUserInfo().split(":", 2);
        String options = PREFETCH == null ? "" : "?jms.prefetchPolicy.all=" + PREFETCH;
        String address = url.getScheme() + "://" + url.getHost() + ":" + url.getPort();
        var factory = new JmsConnectionFactory(login[0], login[1], "failover:(" + address + ")" + options);
        var connection = (JmsConnection) factory.createConnection();
        connection.setExceptionListener(error -> report("failed", error));
        connection.addConnectionListener(newListener());
        connection.start();
        return connection;
    }

    public static void main(String[] args) throws Exception {
        Connection connection = connect();
        Session session = connection.createSession();
        Queue queue = session.createQueue(QUEUE);
        if (args[0].equals("publish")) {
            MessageProducer producer = session.createProducer(queue);
            publish(body -> producer.send(session.createTextMessage(body)));
            return;
        }
        // JMS specifies that close() waits for a running listener.
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            try {
                connection.close();
            } catch (JMSException error) {
                report("failed", error);
            }
        }));
        session.createConsumer(queue).setMessageListener(message -> {
            try {
                runJob(message.getBody(String.class));
            } catch (JMSException | InterruptedException error) {
                throw new IllegalStateException(error);
            }
        });
        report("ready", "");
    }
}
