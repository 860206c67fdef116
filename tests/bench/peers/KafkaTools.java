/* Runs Kafka's command-line tools as threads of one JVM, so that the warm-up also applies to the clients.
 *
 * Each input line "CLASS ARGUMENT..." starts a tool. The line "@done" reports its end. A failure ends the JVM. */
import java.util.Arrays;
import java.util.Scanner;
import org.apache.kafka.common.utils.internals.Exit;

public class KafkaTools {
    public static void main(String[] unused) {
        Exit.setExitProcedure((status, message) -> {
            if (status != 0) Runtime.getRuntime().halt(status);
        });
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            new Thread(() -> run(words[0], Arrays.copyOfRange(words, 1, words.length))).start();
        }
        Runtime.getRuntime().halt(0);
    }

    static void run(String tool, String[] arguments) {
        try {
            Class.forName(tool).getMethod("main", String[].class).invoke(null, (Object) arguments);
            System.out.println("@done");
        } catch (ReflectiveOperationException | LinkageError error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }
}
