// Prints the milliseconds of one operation for common patterns of Spring JMS and Qpid JMS. `run` starts it.
import jakarta.jms.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

public class Jms {
  static final int ROUNDS = 11, THREADS = 16;
  static final JmsConnectionFactory factory = new JmsConnectionFactory(System.getenv("AMQP_URL"));
  static Connection shared;

  interface Operation {
    void run() throws Exception;
  }

  /** Prepares one thread's operation on a queue of its own. */
  interface Pattern {
    Operation prepare(jakarta.jms.Queue queue) throws Exception;
  }

  static void measure(String name, int threads, int backlog, Pattern pattern) throws Exception {
    var times = Collections.synchronizedList(new ArrayList<Long>());
    var start = new CyclicBarrier(threads);
    Callable<Void> task = () -> {
      Operation operation = pattern.prepare(filledQueue(backlog));
      start.await();
      for (int i = 0; i < ROUNDS; i++) {
        long began = System.nanoTime();
        operation.run();
        times.add(System.nanoTime() - began);
      }
      return null;
    };
    var pool = Executors.newFixedThreadPool(threads);
    for (var result : pool.invokeAll(Collections.nCopies(threads, task))) result.get();
    pool.shutdown();
    Collections.sort(times);
    System.out.println(name + "\t" + times.get(times.size() / 2) / 1e6);
  }

  static jakarta.jms.Queue filledQueue(int count) throws JMSException {
    try (Session session = shared.createSession(Session.SESSION_TRANSACTED)) {
      var queue = session.createQueue("q" + UUID.randomUUID());
      var producer = session.createProducer(queue);
      for (int i = 0; i < count; i++) producer.send(session.createTextMessage("x"));
      session.commit();
      return queue;
    }
  }

  static void templates(String name, ConnectionFactory connections, int threads) throws Exception {
    var template = new JmsTemplate(connections);
    template.setReceiveTimeout(10000);
    measure(name + ": send", threads, 0, queue -> () -> template.convertAndSend(queue, "x"));
    measure(name + ": receive", threads, ROUNDS, queue -> () -> Objects.requireNonNull(template.receive(queue)));
  }

  /** The operation is the wait for the listener's next message. */
  static void listener(String name, boolean isTransacted, MessageListener work) throws Exception {
    var container = new DefaultMessageListenerContainer();
    var handled = new Semaphore(0);
    measure(name, 1, ROUNDS, queue -> {
      container.setConnectionFactory(factory);
      container.setDestination(queue);
      container.setSessionTransacted(isTransacted);
      container.setMessageListener((MessageListener) message -> {
        work.onMessage(message);
        handled.release();
      });
      container.afterPropertiesSet();
      container.start();
      return handled::acquire;
    });
    container.shutdown();
  }

  static Operation sender(jakarta.jms.Queue queue, int mode) throws JMSException {
    Session session = shared.createSession(mode);
    var producer = session.createProducer(queue);
    return () -> {
      producer.send(session.createTextMessage("x"));
      if (session.getTransacted()) session.commit();
    };
  }

  static Operation receiver(jakarta.jms.Queue queue, int mode) throws JMSException {
    Session session = shared.createSession(mode);
    var consumer = session.createConsumer(queue);
    return () -> {
      consumer.receiveNoWait();
      if (session.getTransacted()) session.commit();
    };
  }

  static void sessions() throws Exception {
    measure("16 sessions: send", THREADS, 0, queue -> sender(queue, Session.AUTO_ACKNOWLEDGE));
    measure("16 sessions: send and commit", THREADS, 0, queue -> sender(queue, Session.SESSION_TRANSACTED));
    measure("16 sessions: receive", THREADS, ROUNDS, queue -> receiver(queue, Session.AUTO_ACKNOWLEDGE));
    measure("16 sessions: receive and commit", THREADS, ROUNDS, queue -> receiver(queue, Session.SESSION_TRANSACTED));
    measure("16 sessions: empty receive", THREADS, 0, queue -> receiver(queue, Session.AUTO_ACKNOWLEDGE));
    measure("16 sessions: open, send and close", THREADS, 0, queue -> () -> {
      try (Session session = shared.createSession()) {
        session.createProducer(queue).send(session.createTextMessage("x"));
      }
    });
    measure("16 sessions: open, send, commit and close", THREADS, 0, queue -> () -> {
      try (Session session = shared.createSession(Session.SESSION_TRANSACTED)) {
        session.createProducer(queue).send(session.createTextMessage("x"));
        session.commit();
      }
    });
    measure("16 sessions: open, receive and close", THREADS, ROUNDS, queue -> () -> {
      try (Session session = shared.createSession()) {
        Objects.requireNonNull(session.createConsumer(queue).receive(10000));
      }
    });
  }

  public static void main(String[] args) throws Exception {
    shared = factory.createConnection();
    shared.start();
    sessions();
    templates("JmsTemplate", factory, 1);
    templates("JmsTemplate, caching", new CachingConnectionFactory(factory), 1);
    templates("JmsTemplate, caching, 16 threads", new CachingConnectionFactory(factory), THREADS);
    var results = filledQueue(0);
    listener("Listener", false, message -> {});
    listener("Listener, transacted", true, message -> {});
    listener("Listener that sends with an uncached JmsTemplate", false,
        message -> new JmsTemplate(factory).convertAndSend(results, "x"));
    System.exit(0);
  }
}
