import jakarta.jms.*;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Consumes from a queue, a topic and a temporary queue with Qpid JMS. The argument is a failover URL. Each consumer has
 * its own connection, so that the loss of one cannot make the others reconnect. The program prints the kind of consumer
 * and the body of each message.
 */
public class WithJms {
    static Connection connect(String url) throws JMSException {
        Connection connection = new JmsConnectionFactory(url).createConnection();
        connection.start();
        return connection;
    }

    static void listen(Session session, Destination source, String kind) throws JMSException {
        session.createConsumer(source).setMessageListener(message -> {
            try {
                System.out.println(kind + " " + message.getBody(String.class));
            } catch (JMSException error) {
                throw new RuntimeException(error);
            }
        });
    }

    public static void main(String[] args) throws Exception {
        Session durable = connect(args[0]).createSession();
        listen(durable, durable.createQueue("jms"), "durable");
        Session subscriber = connect(args[0]).createSession();
        listen(subscriber, subscriber.createTopic("news"), "subscriber");

        Connection connection = connect(args[0]);
        Session requests = connection.createSession();
        Queue replies = requests.createTemporaryQueue();
        listen(connection.createSession(), replies, "reply");
        MessageProducer producer = requests.createProducer(requests.createQueue("requests"));
        for (;; Thread.sleep(1000)) {
            Message request = requests.createTextMessage("");
            request.setJMSReplyTo(replies);
            producer.send(request);
        }
    }
}
