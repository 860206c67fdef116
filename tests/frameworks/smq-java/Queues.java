// Checks the queue operations of Alibaba's Java SDK, and prints "passed" at the end. The argument is "default" or the
// name of a signature version.
import com.aliyun.mns.client.CloudQueue;
import com.aliyun.mns.client.MNSClient;
import com.aliyun.mns.client.MNSClientBuilder;
import com.aliyun.mns.common.BatchDeleteException;
import com.aliyun.mns.common.ServiceException;
import com.aliyun.mns.common.ServiceHandlingRequiredException;
import com.aliyun.mns.common.auth.SignVersion;
import com.aliyun.mns.common.http.ClientConfiguration;
import com.aliyun.mns.model.Message;
import com.aliyun.mns.model.MessagePropertyValue;
import com.aliyun.mns.model.MessageSystemPropertyName;
import com.aliyun.mns.model.MessageSystemPropertyValue;
import com.aliyun.mns.model.QueueMeta;
import com.aliyun.mns.model.SystemPropertyType;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;

public class Queues {
    private static final String ENDPOINT = System.getenv("SMQ_ENDPOINT");
    private static final Map<String, MessagePropertyValue> PROPERTIES = Map.of(
            "text", new MessagePropertyValue("<café & tea>"),
            "empty", new MessagePropertyValue(""),
            "long", new MessagePropertyValue(Long.MIN_VALUE),
            "double", new MessagePropertyValue(1.5e300),
            "nan", new MessagePropertyValue(Double.NaN),
            "flag", new MessagePropertyValue(true),
            "bytes", new MessagePropertyValue(new byte[] {0, 1, 127}));

    interface Action {
        void run() throws Exception;
    }

    public static void main(String[] args) {
        try {
            MNSClient client = client(args[0], System.getenv("ALIBABA_CLOUD_ACCESS_KEY_SECRET"));
            CloudQueue queue = checkQueues(client);
            checkOneMessage(queue);
            checkBatches(queue);
            checkErrors(client, queue);
            fails("SignatureDoesNotMatch", client(args[0], "wrong").getQueueRef("java-a")::getAttributes);
            queue.delete();
            client.getQueueRef("java-b").delete();
            equal(false, queue.isQueueExist());
            System.out.println("passed");
            System.exit(0);
        } catch (Throwable error) {
            // The SDK's threads would keep the process alive.
            error.printStackTrace();
            System.exit(1);
        }
    }

    static MNSClient client(String version, String secret) {
        MNSClientBuilder builder = MNSClientBuilder.create().accountEndpoint(ENDPOINT).region("any")
                .accessKeyId(System.getenv("ALIBABA_CLOUD_ACCESS_KEY_ID")).accessKeySecret(secret);
        if (!version.equals("default")) {
            ClientConfiguration configuration = new ClientConfiguration();
            configuration.setSignatureVersion(SignVersion.valueOf(version));
            builder.clientConfiguration(configuration);
        }
        return builder.build();
    }

    static CloudQueue checkQueues(MNSClient client) throws Exception {
        QueueMeta settings = new QueueMeta();
        settings.setQueueName("java-a");
        CloudQueue queue = client.createQueue(settings);
        equal(ENDPOINT + "/queues/java-b", client.getQueueRef("java-b").create());
        settings.setVisibilityTimeout(600L);
        fails("QueueAlreadyExist", () -> client.createQueue(settings));
        queue.setAttributes(settings);
        equal(600L, queue.getAttributes().getVisibilityTimeout());

        client.getQueueRef("java-b").putMessage(new Message("counted"));
        var page = client.listQueue("java-", null, 1);
        equal(600L, page.getResult().get(0).getVisibilityTimeout());
        page = client.listQueue("java-", page.getMarker(), 1);
        equal("java-b", page.getResult().get(0).getQueueName());
        equal(1L, page.getResult().get(0).getActiveMessages());
        equal(null, page.getMarker());
        equal(List.of(ENDPOINT + "/queues/java-a", ENDPOINT + "/queues/java-b"),
                client.listQueueURL("java-", null, 10).getResult());
        return queue;
    }

    static Message message(String body) {
        Message message = new Message(body);
        message.setUserProperties(PROPERTIES);
        message.putSystemProperty(MessageSystemPropertyName.TRACE_PARENT,
                new MessageSystemPropertyValue(SystemPropertyType.STRING, "trace of " + body));
        message.setMessageGroupId("group of " + body);
        return message;
    }

    static void checkMessage(String body, Message message) {
        equal(body, message.getMessageBody());
        equal(new TreeMap<>(PROPERTIES).toString(), new TreeMap<>(message.getUserProperties()).toString());
        equal("trace of " + body,
                message.getSystemProperty(MessageSystemPropertyName.TRACE_PARENT).getStringValueByType());
        equal("group of " + body, message.getMessageGroupId());
    }

    static void checkOneMessage(CloudQueue queue) throws Exception {
        equal(null, queue.popMessage());
        equal(null, queue.peekMessage());
        Message sent = queue.putMessage(message("one"));
        equal("group of one", sent.getMessageGroupId());
        checkMessage("one", queue.peekMessage());
        Message received = queue.asyncPopMessage(10, null).getResult();
        checkMessage("one", received);
        equal(sent.getMessageId(), received.getMessageId());
        String handle = queue.changeMessageVisibilityTimeout(received.getReceiptHandle(), 300);
        queue.deleteMessage(queue.changeMessageVisibility(handle, 300).getReceiptHandle());
        equal(0L, queue.getAttributes().getInactiveMessages());
    }

    static void checkBatches(CloudQueue queue) throws Exception {
        equal(null, queue.batchPopMessage(16));
        equal(2, queue.batchPutMessage(List.of(message("first"), message("second"))).size());
        List<Message> peeked = queue.batchPeekMessage(16);
        List<Message> received = queue.batchPopMessage(16, 10);
        for (List<Message> messages : List.of(peeked, received)) {
            equal(2, messages.size());
            checkMessage("first", messages.get(0));
            checkMessage("second", messages.get(1));
        }
        List<String> handles = received.stream().map(Message::getReceiptHandle).toList();
        queue.batchDeleteMessage(handles);
        try {
            queue.batchDeleteMessage(handles);
            throw new AssertionError("A used receipt handle was accepted.");
        } catch (ServiceHandlingRequiredException wrapper) {
            BatchDeleteException error = (BatchDeleteException) wrapper.getCause();
            equal("MessageNotExist", error.getErrorMessages().get(handles.get(1)).getErrorCode());
        }
    }

    static void checkErrors(MNSClient client, CloudQueue queue) throws Exception {
        CloudQueue missing = client.getQueueRef("missing");
        fails("QueueNotExist", () -> missing.putMessage(new Message("lost")));
        fails("QueueNotExist", () -> missing.batchPutMessage(List.of(new Message("lost"))));
        fails("QueueNotExist", () -> missing.batchDeleteMessage(List.of("handle")));
        fails("InvalidArgument", () -> queue.putMessage(new Message("x".repeat(70000))));
        fails("ReceiptHandleError", () -> queue.changeMessageVisibility("malformed", 1));
    }

    static void equal(Object expected, Object actual) {
        if (!Objects.equals(expected, actual)) {
            throw new AssertionError("Expected " + expected + ", but got " + actual);
        }
    }

    static void fails(String code, Action action) throws Exception {
        try {
            action.run();
            throw new AssertionError("Expected the error " + code);
        } catch (ServiceException error) {
            equal(code, error.getErrorCode());
        } catch (ServiceHandlingRequiredException error) {
            equal(code, error.getErrorCode());
        }
    }
}
