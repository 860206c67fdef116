import com.rabbitmq.client.ShutdownSignalException;
import java.net.URI;
import javax.net.ssl.SSLContext;
import org.springframework.amqp.core.AcknowledgeMode;
import org.springframework.amqp.core.Queue;
import org.springframework.amqp.rabbit.connection.*;
import org.springframework.amqp.rabbit.core.RabbitAdmin;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbit.listener.SimpleMessageListenerContainer;

/** Spring AMQP over AMQP 0-9-1, with the container behind RabbitListener and with RabbitTemplate. */
public class WithSpring extends Program {
    static CachingConnectionFactory connect() throws Exception {
        var url = URI.create(System.getenv("AMQP_URL"));
        var connections = new CachingConnectionFactory(url);
        if (url.getScheme().equals("amqps")) {
            connections.getRabbitConnectionFactory().useSslProtocol(SSLContext.getDefault());
            connections.getRabbitConnectionFactory().enableHostnameVerification();
        }
        connections.setPublisherConfirmType(CachingConnectionFactory.ConfirmType.SIMPLE);
        // The end of a connection also ends its channels, so this listener learns of both.
        connections.addChannelListener((channel, isTransactional) -> channel.addShutdownListener(WithSpring::onShutdown));
        new RabbitAdmin(connections).declareQueue(new Queue(QUEUE));
        return connections;
    }

    static void onShutdown(ShutdownSignalException signal) {
        if (!signal.isInitiatedByApplication()) {
            report("disconnected", signal + ", " + signal.getCause());
        }
    }

    static void work(CachingConnectionFactory connections) {
        var container = new SimpleMessageListenerContainer(connections);
        container.setQueueNames(QUEUE);
        if (PREFETCH != null) {
            container.setPrefetchCount(Integer.parseInt(PREFETCH));
        }
        if (System.getenv("NO_ACKS") != null) {
            container.setAcknowledgeMode(AcknowledgeMode.NONE);
        }
        container.setMessageListener(message -> {
            try {
                runJob(new String(message.getBody()));
            } catch (InterruptedException error) {
                throw new IllegalStateException(error);
            }
        });
        // An application context does this when the process gets SIGTERM.
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            container.stop();
            connections.destroy();
        }));
        container.start();
        report("ready", "");
    }

    public static void main(String[] args) throws Exception {
        if (args[0].equals("work")) {
            work(connect());
            return;
        }
        var template = new RabbitTemplate(connect());
        publish(body -> template.invoke(operations -> {
            operations.convertAndSend(QUEUE, body);
            operations.waitForConfirmsOrDie(60000);
            return null;
        }));
    }
}
