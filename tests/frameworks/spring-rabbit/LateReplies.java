package example.replies;

import org.springframework.amqp.rabbit.connection.ConnectionFactory;
import org.springframework.amqp.rabbit.core.RabbitTemplate;
import org.springframework.amqp.rabbit.annotation.Queue;
import org.springframework.amqp.rabbit.annotation.RabbitListener;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

/** Makes calls whose replies come after the caller has given up, with a temporary queue and with direct replies. */
@SpringBootApplication
public class LateReplies {
    @RabbitListener(queuesToDeclare = @Queue("calls"))
    String onCall(String call) throws InterruptedException {
        if (call.equals("slow")) Thread.sleep(1500);
        return "reply";
    }

    public static void main(String[] args) {
        ConnectionFactory connections = SpringApplication.run(LateReplies.class).getBean(ConnectionFactory.class);
        for (boolean isTemporary : new boolean[] {true, false}) {
            RabbitTemplate template = new RabbitTemplate(connections);
            template.setUseTemporaryReplyQueues(isTemporary);
            template.setReplyTimeout(100);
            System.out.println("got " + template.convertSendAndReceive("calls", "slow"));
            template.stop();
        }
        RabbitTemplate patient = new RabbitTemplate(connections);
        patient.setReplyTimeout(60000);
        System.out.println("got " + patient.convertSendAndReceive("calls", "fast"));
    }
}
