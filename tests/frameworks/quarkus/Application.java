package example;

import jakarta.enterprise.context.ApplicationScoped;
import org.eclipse.microprofile.reactive.messaging.Incoming;
import org.eclipse.microprofile.reactive.messaging.Outgoing;

/** Turns orders into invoices with Quarkus Messaging. The handler always fails on the order "poison". */
@ApplicationScoped
public class Application {
    @Incoming("orders")
    @Outgoing("invoices")
    String onOrder(String order) {
        return invoiceFor(order);
    }

    private static String invoiceFor(String order) {
        System.out.println("handling " + order);
        if (order.equals("poison")) throw new IllegalStateException("the handler has a bug");
        return "invoice for " + order;
    }
}
