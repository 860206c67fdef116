package example;

import org.springframework.amqp.client.AmqpClient;
import org.springframework.amqp.client.annotation.AmqpListener;
import org.springframework.amqp.core.AmqpAcknowledgment;
import org.springframework.amqp.core.AmqpAcknowledgment.Status;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.amqp.autoconfigure.ConnectionOptionsCustomizer;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.messaging.handler.annotation.SendTo;

/**
 * Uses Spring Boot's AMQP 1.0 starter. The program sends its arguments as orders. One listener turns each order into an
 * invoice, and rejects the order "poison". A second listener, which has default settings, turns each invoice into a
 * receipt. The program prints the first receipt.
 */
@SpringBootApplication
public class Application {
    @Autowired
    AmqpClient client;

    @Bean
    static ConnectionOptionsCustomizer tls() {
        return options -> options.sslEnabled(true);
    }

    @AmqpListener(addresses = "shop.orders", autoAccept = "false")
    void onOrder(String order, AmqpAcknowledgment acknowledgment) {
        try {
            client.to("shop.invoices").body(invoiceFor(order)).send().join();
            acknowledgment.acknowledge(Status.ACCEPT);
        } catch (RuntimeException error) {
            acknowledgment.acknowledge(Status.REJECT);
        }
    }

    @AmqpListener(addresses = "shop.invoices")
    @SendTo("shop.receipts")
    String onInvoice(String invoice) {
        return "receipt for " + invoice;
    }

    private static String invoiceFor(String order) {
        if (order.equals("poison")) throw new IllegalStateException("the handler has a bug");
        return "invoice for " + order;
    }

    public static void main(String[] orders) {
        AmqpClient client = SpringApplication.run(Application.class).getBean(AmqpClient.class);
        for (String order : orders) client.to("shop.orders").body(order).send().join();
        System.out.println("received " + new String(client.from("shop.receipts").receive().join().getBody()));
    }
}
