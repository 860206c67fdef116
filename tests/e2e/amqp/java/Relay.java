// The relay of ../README.md, with Qpid JMS.
import jakarta.jms.*;
import org.apache.qpid.jms.JmsConnectionFactory;

class Relay {
  static Message transform(Session session, Message job) throws JMSException {
    if (job instanceof TextMessage)
      return session.createTextMessage(job.getBody(String.class).toUpperCase(java.util.Locale.ROOT));
    byte[] data = job.getBody(byte[].class);
    BytesMessage reversed = session.createBytesMessage();
    for (int i = data.length - 1; i >= 0; i--) reversed.writeByte(data[i]);
    return reversed;
  }

  static boolean isStop(Message job) throws JMSException {
    return job instanceof TextMessage && job.getBody(String.class).equals("stop");
  }

  public static void main(String[] arguments) throws JMSException {
    var factory = new JmsConnectionFactory(arguments[0] + "?jms.prefetchPolicy.all=4");
    try (var client = factory.createConnection()) {
      var session = client.createSession(Session.CLIENT_ACKNOWLEDGE);
      var inbox = session.createConsumer(session.createQueue(arguments[1]));
      var outbox = session.createProducer(session.createQueue(arguments[2]));
      client.start();
      Message job;
      do {
        job = inbox.receive();
        if (!isStop(job)) outbox.send(transform(session, job));
        job.acknowledge();
      } while (!isStop(job));
      if (inbox.receive(200) != null) throw new AssertionError("A message arrived after stop.");
    }
  }
}
