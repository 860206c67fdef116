package example;

import org.apache.camel.Exchange;
import org.apache.camel.ExchangePattern;
import org.apache.camel.builder.RouteBuilder;
import org.apache.camel.main.Main;

/**
 * Runs a transacted route and a request-reply route with camel-amqp. The program sends its arguments as orders. The
 * transacted route fails on the order "poison" after it has sent the invoice, so that invoice must be rolled back.
 */
public class Application extends RouteBuilder {
    @Override
    public void configure() {
        from("amqp:queue:shop.orders?transacted=true")
            .to("amqp:queue:shop.invoices")
            .process(Application::ship);

        from("amqp:queue:shop.prices")
            .transform(simple("price of ${body}"));

        from("direct:quote")
            .to(ExchangePattern.InOut, "amqp:queue:shop.prices");

        from("direct:quote-with-shared-reply-queue")
            .to(ExchangePattern.InOut, "amqp:queue:shop.prices?replyTo=shop.replies");
    }

    private static void ship(Exchange exchange) {
        String order = exchange.getMessage().getBody(String.class);
        System.out.println("handling " + order);
        if (order.equals("poison")) throw new IllegalStateException("the handler has a bug");
    }

    public static void main(String[] orders) throws Exception {
        Main main = new Main();
        main.configure().addRoutesBuilder(new Application());
        main.setDefaultPropertyPlaceholderLocation("file:application.properties");
        main.start();
        var template = main.getCamelTemplate();
        for (String order : orders) template.sendBody("amqp:queue:shop.orders", order);
        for (String item : new String[] {"tea", "milk"}) {
            System.out.println("temporary queue: " + template.requestBody("direct:quote", item));
            System.out.println("shared queue: " + template.requestBody("direct:quote-with-shared-reply-queue", item));
        }
        Thread.currentThread().join();
    }
}
