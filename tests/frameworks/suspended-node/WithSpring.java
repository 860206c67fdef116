import java.net.URI;
import org.springframework.amqp.AmqpException;
import org.springframework.amqp.rabbit.annotation.*;
import org.springframework.amqp.rabbit.config.SimpleRabbitListenerContainerFactory;
import org.springframework.amqp.rabbit.connection.CachingConnectionFactory;
import org.springframework.amqp.rabbit.connection.ConnectionFactory;
import org.springframework.amqp.rabbit.core.RabbitAdmin;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;

/**
 * Uses two listeners and direct reply-to with the default settings of Spring AMQP, which reconnects by itself. The
 * program prints the kind of consumer and the body of each message.
 */
@EnableRabbit
public class WithSpring {
    @Bean
    static CachingConnectionFactory connectionFactory() {
        return new CachingConnectionFactory(URI.create(System.getenv("AMQP_URL")));
    }

    @Bean
    static RabbitAdmin admin(ConnectionFactory connections) {
        return new RabbitAdmin(connections);
    }

    @Bean
    static SimpleRabbitListenerContainerFactory rabbitListenerContainerFactory(ConnectionFactory connections) {
        var factory = new SimpleRabbitListenerContainerFactory();
        factory.setConnectionFactory(connections);
        return factory;
    }

    @RabbitListener(queuesToDeclare = @Queue("spring"))
    void onMessage(String body) {
        System.out.println("durable " + body);
    }

    // A queue without a name is exclusive and auto-delete. It keeps its generated name when Spring reconnects.
    @RabbitListener(bindings = @QueueBinding(value = @Queue, exchange = @Exchange(name = "amq.fanout", declare = "false")))
    void onBroadcast(String body) {
        System.out.println("exclusive " + body);
    }

    public static void main(String[] args) throws InterruptedException {
        var context = new AnnotationConfigApplicationContext(WithSpring.class);
        var template = new RabbitTemplate(context.getBean(ConnectionFactory.class));
        for (;; Thread.sleep(1000)) {
            try {
                System.out.println("reply " + template.convertSendAndReceive("requests", ""));
            } catch (AmqpException error) {
                System.out.println("a request has failed: " + error);
            }
        }
    }
}
