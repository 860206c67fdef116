// The SQS and SMQ requests of the stateful fuzzer. The two protocols share a listener.
import { HttpConnection, elements, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";
import { dedupId, messageKey, messageKind, subject } from "./pools.mjs";
import { toJson } from "./random.mjs";

const arn = (queue) => `arn:aws:sqs:local:000000000000:${queue}`;
const escapeXml = (text) => String(text).replaceAll("&", "&amp;").replaceAll("<", "&lt;");
const element = (name, content) => `<${name}>${content}</${name}>`;
const xml = (name, fields) =>
  element(
    name,
    Object.entries(fields)
      .map(([field, value]) => element(field, escapeXml(value)))
      .join(""),
  );
const escapeUrl = (text) => encodeURIComponent(Buffer.from(String(text)));
const query = (fields) =>
  Object.entries(fields)
    .map(([name, value]) => `${name}=${escapeUrl(value)}`)
    .join("&");

/** Sends the request on a new connection, and collects the ids and handles in the response. Returns true on success. */
async function send(fuzzer, random, protocol, queue, description, sign) {
  const { nodes, pools } = fuzzer;
  const [node, key] = [nodes.pick(random), fuzzer.accessKey(random)];
  fuzzer.log(`node ${node.id}, key ${key.id}: ${protocol} ${description}`);
  const { status, text } = await HttpConnection.once(node.sqs, sign(key)).catch(() => ({ status: 0, text: "" }));
  const values = (name) => [
    ...elements(text, name),
    ...[...text.matchAll(new RegExp(`"${name}":"([^"]*)"`, "g"))].map((match) => match[1]),
  ];
  for (const handle of values("ReceiptHandle")) pools.add(`${protocol} handle ${queue}`, handle);
  for (const handle of values("TaskHandle")) pools.add("task handle", handle);
  if (values("ReceiptHandle").length > 0) pools.add(`${protocol} received from`, queue);
  pools.collectIds(queue, values("MessageId").join(" "));
  return status >= 200 && status < 300;
}

/** Returns a queue name. For the kind "received", it is usually a queue for which there are receipt handles. */
function queueOf(random, pools, protocol, kind) {
  const name = pools.name(random, kind === "received" ? "source" : kind);
  return kind === "received" && random.chance(0.9) ? pools.recent(random, `${protocol} received from`, name) : name;
}

// --- SQS ---

function sqsMessage(random, queue) {
  const attribute = () =>
    random.pick([
      {
        DataType: random.text("String", "String.custom"),
        StringValue: random.chance(0.5) ? messageKind(random) : random.body(),
      },
      { DataType: "Number", StringValue: String(random.number(0, 100)) },
      { DataType: "Binary", BinaryValue: random.text("AAEC") },
    ]);
  return {
    MessageBody: random.body(),
    ...random.fields(
      { MessageGroupId: () => messageKey(random), MessageDeduplicationId: () => dedupId(random) },
      queue.endsWith(".fifo") ? 0.95 : 0.3,
    ),
    ...random.fields(
      {
        DelaySeconds: () => random.number(0, 900),
        MessageAttributes: () =>
          Object.fromEntries(
            random.list(0, random.isExtreme() ? 11 : 3, (i) => [random.text(`a${i}`, "kind", "topic"), attribute()]),
          ),
        MessageSystemAttributes: () => ({
          AWSTraceHeader: { DataType: "String", StringValue: random.text("Root=1-5759e988-bd862e3fe1be46a994272793") },
        }),
      },
      0.2,
    ),
  };
}

function sqsAttributes(random, pools) {
  const number = (min, max) => () => String(random.number(min, max));
  return random.fields(
    {
      VisibilityTimeout: number(0, 43200),
      DelaySeconds: number(0, 900),
      MessageRetentionPeriod: number(60, 1209600),
      ReceiveMessageWaitTimeSeconds: number(0, 20),
      MaximumMessageSize: number(1024, 1048576),
      ContentBasedDeduplication: () => random.text("true", "false"),
      Policy: () => random.text("", '{"Statement":{"Sid":"a"}}'),
      RedriveAllowPolicy: () => random.text("", '{"redrivePermission":"denyAll"}'),
      KmsMasterKeyId: () => random.text("", "alias/key"),
      RedrivePolicy: () =>
        random.chance(0.2)
          ? ""
          : toJson({ deadLetterTargetArn: arn(pools.name(random, "queue")), maxReceiveCount: random.number(1, 1000) }),
    },
    0.25,
  );
}

function sqsActions(fuzzer) {
  const { pools } = fuzzer;
  const action = (name, weight, kind, parameters = () => ({})) => ({
    name: `sqs ${name}`,
    weight,
    run: (random) => {
      const queue = queueOf(random, pools, "SQS", kind);
      const fields = random.mutate({
        QueueUrl: `http://localhost/000000000000/${queue}`,
        ...parameters(random, queue),
      });
      // Requests without nested fields are also sent in the older query protocol.
      const isForm = random.chance(0.3) && Object.values(fields).every((value) => typeof value !== "object");
      const body = isForm ? query({ Action: name, ...fields }) : toJson(fields);
      return send(fuzzer, random, "SQS", queue, `${name} ${body}`, (key) =>
        sqsRequest(key, isForm ? undefined : name, body),
      );
    },
  });
  const batch = (entry) => (random, queue) => ({
    Entries: random.list(random.isExtreme() ? 0 : 1, random.isExtreme() ? 11 : 10, (i) => ({
      Id: `e${i}`,
      ...entry(random, queue),
    })),
  });
  const handle = (random, queue) => ({ ReceiptHandle: pools.handle(random, `SQS handle ${queue}`) });
  const visibility = (random, queue) => ({ ...handle(random, queue), VisibilityTimeout: random.number(0, 43200) });
  const page = (random) =>
    random.fields({
      MaxResults: () => random.number(1, 1000),
      NextToken: () => random.text("q1"),
      QueueNamePrefix: () => random.text("q"),
    });
  return [
    action("SendMessage", 3, "destination", sqsMessage),
    action("SendMessageBatch", 3, "destination", batch(sqsMessage)),
    action("ReceiveMessage", 6, "source", (random) =>
      random.fields(
        {
          MaxNumberOfMessages: () => random.number(1, 10),
          VisibilityTimeout: () => random.number(0, 43200),
          WaitTimeSeconds: () => random.number(0, 20),
          AttributeNames: () => [random.text("All")],
          MessageAttributeNames: () => [random.text("All", ".*", "a.*", "kind")],
          ReceiveRequestAttemptId: () => dedupId(random),
        },
        0.5,
      ),
    ),
    action("DeleteMessage", 1, "received", handle),
    action("DeleteMessageBatch", 1, "received", batch(handle)),
    action("ChangeMessageVisibility", 1, "received", visibility),
    action("ChangeMessageVisibilityBatch", 1, "received", batch(visibility)),
    action("CreateQueue", 1.5, "queue", (random, queue) => ({
      QueueName: queue,
      Attributes: { ...sqsAttributes(random, pools), ...(queue.endsWith(".fifo") && { FifoQueue: "true" }) },
    })),
    action("SetQueueAttributes", 1.5, "source", (random) => ({ Attributes: sqsAttributes(random, pools) })),
    action("GetQueueAttributes", 0.5, "any", (random) => ({ AttributeNames: [random.text("All", "RedrivePolicy")] })),
    action("GetQueueUrl", 0.3, "any", (random, queue) => ({ QueueName: queue })),
    action("ListQueues", 0.3, "any", page),
    action("ListDeadLetterSourceQueues", 0.3, "source", page),
    action("TagQueue", 0.3, "any", (random) => ({ Tags: { [random.text("a", "b")]: random.text("value") } })),
    action("UntagQueue", 0.2, "any", (random) => ({ TagKeys: [random.text("a", "b")] })),
    action("ListQueueTags", 0.2, "any"),
    action("AddPermission", 0.3, "any", (random) => ({
      Label: random.text("a", "b"),
      AWSAccountIds: ["111111111111"],
      Actions: [random.text("*")],
    })),
    action("RemovePermission", 0.2, "any", (random) => ({ Label: random.text("a", "b") })),
    action("PurgeQueue", 0.3, "source"),
    action("DeleteQueue", 0.15, "any"),
    action("StartMessageMoveTask", 1.5, "source", (random, queue) => ({
      SourceArn: arn(queue),
      ...random.fields(
        {
          DestinationArn: () => arn(pools.name(random, "queue")),
          MaxNumberOfMessagesPerSecond: () => random.number(1, 500),
        },
        0.5,
      ),
    })),
    action("ListMessageMoveTasks", 0.5, "source", (random, queue) => ({
      SourceArn: arn(queue),
      MaxResults: random.number(1, 10),
    })),
    action("CancelMessageMoveTask", 0.5, "source", (random) => ({ TaskHandle: pools.handle(random, "task handle") })),
  ];
}

// --- SMQ ---

function smqMessage(random, body = random.body()) {
  return xml("Message", {
    MessageBody: body,
    ...random.fields(
      {
        DelaySeconds: () => random.number(0, 604800),
        Priority: () => random.number(1, 16),
        MessageGroupId: () => messageKey(random),
        Kind: () => messageKind(random),
        Topic: () => subject(random),
      },
      0.2,
    ),
  });
}

function smqBatch(random) {
  // Some batches repeat one body, so that their total size comes close to the limit of a request.
  const body = random.chance(0.3) ? random.body().slice(0, random.pick([65536, 450000])) : undefined;
  return element("Messages", random.list(1, random.isExtreme() ? 17 : 16, () => smqMessage(random, body)).join(""));
}

function smqAttributes(random) {
  return xml(
    "Queue",
    random.fields({
      DelaySeconds: () => random.number(0, 604800),
      MaximumMessageSize: () => random.number(1024, 65536),
      MessageRetentionPeriod: () => random.number(60, 604800),
      VisibilityTimeout: () => random.number(1, 43200),
      PollingWaitSeconds: () => random.number(0, 30),
    }),
  );
}

function smqActions(fuzzer) {
  const { pools } = fuzzer;
  // request() returns the part of the path that follows the queue's name, and the body.
  const action = (name, weight, kind, method, request) => ({
    name: `smq ${name}`,
    weight,
    run: (random) => {
      const queue = queueOf(random, pools, "SMQ", kind);
      const [rest, body = ""] = request(random, queue);
      const path = rest === undefined ? "/queues" : `/queues/${escapeUrl(queue)}${rest}`.replace(/\?$/, "");
      return send(fuzzer, random, "SMQ", queue, `${method} ${path} ${body}`, (key) =>
        smqRequest(key, method, path, body),
      );
    },
  });
  const handle = (random, queue) => pools.handle(random, `SMQ handle ${queue}`);
  const count = (random) => random.fields({ numOfMessages: () => random.number(1, 16) }, 0.6);
  return [
    action("SendMessage", 2, "destination", "POST", (random) => ["/messages", smqMessage(random)]),
    action("BatchSendMessage", 3, "destination", "POST", (random) => ["/messages", smqBatch(random)]),
    action("ReceiveMessage", 4, "source", "GET", (random) => [
      `/messages?${query({ ...count(random), ...random.fields({ waitseconds: () => random.number(0, 30) }) })}`,
    ]),
    action("PeekMessage", 1, "source", "GET", (random) => [`/messages?${query({ peekonly: true, ...count(random) })}`]),
    action("DeleteMessage", 1, "received", "DELETE", (random, queue) => [
      `/messages?${query({ ReceiptHandle: handle(random, queue) })}`,
    ]),
    action("BatchDeleteMessage", 1, "received", "DELETE", (random, queue) => [
      "/messages",
      element(
        "ReceiptHandles",
        random.list(1, random.pick([2, 17]), () => element("ReceiptHandle", escapeXml(handle(random, queue)))).join(""),
      ),
    ]),
    action("ChangeMessageVisibility", 1, "received", "PUT", (random, queue) => [
      `/messages?${query({ ReceiptHandle: handle(random, queue), VisibilityTimeout: random.number(1, 43200) })}`,
    ]),
    action("CreateQueue", 1, "queue", "PUT", (random) => ["", smqAttributes(random)]),
    action("SetQueueAttributes", 0.7, "source", "PUT", (random) => ["?metaoverride=true", smqAttributes(random)]),
    action("GetQueueAttributes", 0.3, "any", "GET", () => [""]),
    action("DeleteQueue", 0.15, "any", "DELETE", () => [""]),
    action("ListQueue", 0.3, "any", "GET", () => []),
  ];
}

export const sqsAndSmqActions = (fuzzer) => [...sqsActions(fuzzer), ...smqActions(fuzzer)];
