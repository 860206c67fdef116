/* One thread of the workload `steps`. It consumes from the load's first queue, and publishes to the queue "-out". */
package com.rabbitmq.perf;

import com.rabbitmq.client.*;
import java.util.*;
import java.util.concurrent.*;

class Steps {
    final Load load;
    final BlockingQueue<Long> deliveryTags = new LinkedBlockingQueue<>();
    Connection connection;
    Channel channel;
    String queue, consumer;
    long tag;

    /** Opens a channel, and prepares it for the load's steps. */
    Steps(Load load, Connection shared) throws Exception {
        this.load = load;
        connection = shared;
        channel = shared.createChannel();
        queue = load.name;
        if (load.words.contains("confirm")) channel.confirmSelect();
        if (load.words.contains("commit")) channel.txSelect();
        if (load.words.contains("take")) {
            channel.basicQos(load.number("prefetch", 1));
            consume(false);
        }
        if (load.words.contains("call") && !load.words.contains("consume")) {
            queue = "amq.rabbitmq.reply-to";
            consume(true);
        }
    }

    void consume(boolean noAck) throws Exception {
        DeliverCallback onDelivery = (unused, delivery) -> deliveryTags.add(delivery.getEnvelope().getDeliveryTag());
        consumer = channel.basicConsume(queue, noAck, onDelivery, unused -> {});
    }

    String declare(String name) throws Exception {
        return channel.queueDeclare(name, true, false, false, Map.of("x-queue-type", load.queueType)).getQueue();
    }

    void perform(String step) throws Exception {
        switch (step) {
            case "connect" -> connection = load.connect(load.url);
            case "disconnect" -> {
                load.connections.remove(connection);
                connection.close();
            }
            case "open" -> channel = connection.createChannel();
            case "close" -> channel.close();
            case "redeclare" -> declare(load.name + "-out");
            case "create" -> queue = declare(load.name + UUID.randomUUID());
            case "temporary" -> queue = channel.queueDeclare().getQueue();
            case "bind" -> channel.queueBind(queue, load.name, "key." + UUID.randomUUID());
            case "delete" -> channel.queueDelete(queue);
            case "consume" -> consume(true);
            case "cancel" -> channel.basicCancel(consumer);
            case "publish" -> channel.basicPublish(load.name, "out", load.properties, load.body);
            case "confirm" -> channel.waitForConfirmsOrDie();
            case "commit" -> channel.txCommit();
            case "call" -> {
                channel.basicPublish("", load.name, load.properties.builder().replyTo(queue).build(), load.body);
                deliveryTags.take();
            }
            case "take" -> tag = deliveryTags.take();
            case "get" -> tag = channel.basicGet(load.name, false).getEnvelope().getDeliveryTag();
            case "poll" -> channel.basicGet(load.name, true);
            case "ack" -> channel.basicAck(tag, false);
            default -> throw new IllegalArgumentException("There is no step '" + step + "'.");
        }
    }
}
