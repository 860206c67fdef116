package example;

import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.messaging.handler.annotation.SendTo;

/**
 * Uses Spring Boot's default JmsListener, which is transacted. The program sends its arguments as orders, and the
 * listener turns each order into an invoice. The listener always fails on the order "poison".
 */
@SpringBootApplication
public class Application {
    @Bean
    @ConfigurationProperties("holdfast")
    static JmsConnectionFactory connectionFactory() {
        return new JmsConnectionFactory();
    }

    @JmsListener(destination = "shop.orders")
    @SendTo("shop.invoices")
    String onOrder(String order) {
        return invoiceFor(order);
    }

    private static String invoiceFor(String order) {
        System.out.println("handling " + order);
        if (order.equals("poison")) throw new IllegalStateException("the handler has a bug");
        return "invoice for " + order;
    }

    public static void main(String[] orders) {
        JmsTemplate template = SpringApplication.run(Application.class).getBean(JmsTemplate.class);
        for (String order : orders) {
            template.convertAndSend("shop.orders", order);
        }
    }
}
