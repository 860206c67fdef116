import java.io.BufferedReader;
import java.io.InputStreamReader;

/** The parts that both Java programs share. ../README.md describes their arguments, input and output. */
class Program {
    static final String QUEUE = System.getenv("QUEUE");
    static final String PREFETCH = System.getenv("PREFETCH");

    interface Sender {
        void send(String body) throws Exception;
    }

    static void report(String event, Object detail) {
        System.out.println(event + " " + detail);
    }

    static void runJob(String body) throws InterruptedException {
        String[] words = body.split(" ", 3);
        report("started", words[0]);
        Thread.sleep((long) (1000 * Double.parseDouble(words[1])));
        report("finished", words[0]);
    }

    /** Sends each line of the input, and repeats a send that fails. */
    static void publish(Sender sender) throws Exception {
        report("ready", "");
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String body = input.readLine(); body != null;) {
            try {
                sender.send(body);
            } catch (Exception error) {
                report("disconnected", error);
                Thread.sleep(1000);
                continue;
            }
            report("sent", body.split(" ", 2)[0]);
            body = input.readLine();
        }
    }
}
