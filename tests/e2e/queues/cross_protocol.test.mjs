// Sends messages with each protocol and receives them with every protocol. The table of cases follows OTHER PROTOCOLS
// in holdfast-amqp(7).
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import rhea from "rhea";
import * as amqp091 from "../amqp091/support.mjs";
import { Connection } from "../lib/amqp.mjs";
import * as batch from "../lib/batch.mjs";
import { Cluster } from "../lib/harness.mjs";
import { HttpConnection, elements, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

const {
  types,
  message: { data_section: data, data_sections: severalData, encode },
} = rhea;
const base64 = (bytes, encoding) => Buffer.from(bytes, encoding).toString("base64");

const TEXT = "<a href=\"x\">'grüße' & \\ ]]> 🐋</a>\t\r\n";
const CONTROLS = "nul \0, escape \x1b";
const MANY_CONTROLS = "\x01".repeat(1048000);
const LARGE = 'ä"<0123456789'.repeat(14000);
const BYTES = Buffer.from(Array.from({ length: 256 }, (_, i) => i));
const MANY_BYTES = Buffer.alloc(150001, BYTES);
const KEY = 'a"b\\<c';
const WIDE_KEY = '"Müller, Jo" <jo@example.org> & \\ 🐋';
const UUID = "01234567-89ab-cdef-0123-456789abcdef";

const text = (body) => ({
  websocket: { type: 1, body },
  sqs: { Body: body, BodyEncoding: undefined },
  smq: { MessageBody: body, MessageBodyEncoding: undefined },
  amqp: { body },
  amqp091: { body: Buffer.from(body) },
});
const binary = (bytes) => ({
  websocket: { type: 2, body: base64(bytes) },
  sqs: { Body: base64(bytes), BodyEncoding: "base64" },
  smq: { MessageBody: base64(bytes), MessageBodyEncoding: "base64" },
  amqp: { body: data(bytes) },
  amqp091: { body: bytes },
});
const controls = (body) => ({ ...text(body), smq: binary(Buffer.from(body)).smq });
const sentText = (body) => ({
  websocket: { body },
  sqs: { MessageBody: body },
  smq: { MessageBody: body },
  amqp: { body },
  amqp091: { body },
});
const sentBinary = (bytes) => ({
  websocket: { type: 2, body: base64(bytes) },
  amqp: { body: data(bytes) },
  amqp091: { body: bytes },
});
const key = (id) => ({ websocket: { publisherkey: id }, sqs: { MessageGroupId: id }, amqp: { group_id: id } });
const string = (StringValue) => ({ DataType: "String", StringValue });
const number = (StringValue) => ({ DataType: "Number", StringValue });
const blob = (hex) => ({ DataType: "Binary", BinaryValue: base64(hex, "hex") });
const mapValues = (object, fn) => Object.fromEntries(Object.entries(object).map(([name, value]) => [name, fn(value)]));
const attributes = (MessageAttributes, application_properties) => ({
  websocket: { attributes: mapValues(MessageAttributes, (a) => a.StringValue ?? a.BinaryValue) },
  sqs: { MessageAttributes },
  amqp: { application_properties },
  ...(application_properties && { amqp091: { headers: application_properties } }),
});

const typed = (content_type, bytes) => ({
  amqp: { content_type, body: data(Buffer.from(bytes)) },
  amqp091: { contentType: content_type, body: bytes },
});
const CORRELATED = {
  ...attributes({ "content-type": string("text/csv"), "correlation-id": string("c1") }),
  amqp: { content_type: "text/csv", correlation_id: "c1" },
  amqp091: { contentType: "text/csv", correlationId: "c1" },
};
const REQUEST = {
  amqp: { message_id: "m", reply_to: "r", subject: "t", content_encoding: "utf-8", creation_time: new Date(7000) },
  amqp091: { messageId: "m", replyTo: "r", type: "t", contentEncoding: "utf-8", timestamp: 7 },
};
const TEMPORARY = { amqp: { reply_to: "_amqp.temp.0a" }, amqp091: { replyTo: "amq.rabbitmq.reply-to.0a" } };
const TRACE = "\tat Shop.pay(Shop.java:1)\n".repeat(2000);
const TRACED = attributes({ trace: string(TRACE) }, { trace: TRACE });
const NUMBERS = attributes({ a: number("-7"), b: number("2.5"), c: string("true") }, { a: -7, b: 2.5, c: true });
const NESTED = { headers: { a: [{ b: 1 }, "c"], none: null } };
const TEXTS = attributes({ a: string(TEXT), b: string("7") }, { a: TEXT, b: "7" });
const OF_SQS = attributes(
  { whole: number("-12"), part: number("0.1"), bytes: blob("00ff"), own: { ...string("x"), DataType: "String.own" } },
  { whole: -12, part: "0.1", bytes: Buffer.from([0, 255]), own: "x" },
);
const OF_AMQP = {
  // Each entry has the AMQP value and its SQS representation.
  symbol: [types.wrap_symbol("s"), string("s")],
  boolean: [true, string("true")],
  uuid: [types.wrap_uuid(rhea.string_to_uuid(UUID)), string(UUID)],
  byte: [types.wrap_byte(-1), number("-1")],
  short: [types.wrap_short(-300), number("-300")],
  int: [types.wrap_int(-70000), number("-70000")],
  long: [types.wrap_long(-(2 ** 40)), number("-1099511627776")],
  ubyte: [types.wrap_ubyte(255), number("255")],
  uint: [types.wrap_uint(0), number("0")],
  ushort: [types.wrap_ushort(65535), number("65535")],
  ulong: [types.wrap_ulong(Buffer.alloc(8, 255)), number("18446744073709551615")],
  float: [types.wrap_float(0.1), number("0.1")],
  double: [-2.5, number("-2.5")],
  timestamp: [new Date(1e12), number("1000000000000")],
  binary: [Buffer.from([0, 255]), blob("00ff")],
  char: [types.wrap_char(65), blob("7300000041")],
  list: [[], blob("45")],
};
const EVERY_SECTION = {
  delivery_annotations: { "x-opt-hop": 1 },
  message_annotations: { "x-opt-own": [1, { a: null }] },
  message_id: 7,
  user_id: Buffer.from("u"),
  to: "t",
  subject: "s",
  reply_to: "r",
  correlation_id: "c",
  content_type: "text/plain",
  creation_time: new Date(1),
  group_sequence: 3,
  footer: { "x-opt-sum": "f" },
  body: "b",
};

// Each row has a name, the fields to send with each protocol that supports the case, and the fields that each protocol
// must deliver. From AMQP to AMQP, the encoded bytes are compared. WebSocket batches use the fields of the WebSocket
// protocol, unless the row has fields for them.
const TABLE = [
  ["text", sentText(TEXT), text(TEXT)],
  ["large text", sentText(LARGE), text(LARGE)],
  ["a job id", { websocket: { body: CONTROLS, jobid: "j" } }, controls(CONTROLS)],
  ["control characters", { websocket: { body: CONTROLS }, amqp: { body: CONTROLS } }, controls(CONTROLS)],
  ["1 MiB of control characters, which is 6 MiB in JSON", { amqp: { body: MANY_CONTROLS } }, controls(MANY_CONTROLS)],
  ["1 MiB of control characters in a batch", { batch: { body: MANY_CONTROLS } }, controls(MANY_CONTROLS)],
  [
    "text that is not UTF-8",
    { batch: { body: BYTES } },
    { ...binary(BYTES), batch: { type: 1, body: BYTES.toString() } },
  ],
  ["binary", sentBinary(BYTES), binary(BYTES)],
  ["large binary", sentBinary(MANY_BYTES), binary(MANY_BYTES)],
  ["several Data sections", { amqp: { body: severalData([BYTES.subarray(0, 7), BYTES.subarray(7)]) } }, binary(BYTES)],
  ["Data with a textual content type", typed('Text/Plain; charset="UTF-8"', TEXT), text(TEXT)],
  ["Data with a JSON content type", typed("application/cloudevents+json", "{}"), text("{}")],
  ["Data with a wrong textual content type", typed("text/plain", BYTES), binary(BYTES)],
  ["Data in another character set", typed("text/plain;charset=utf-16le", "a\0"), binary(Buffer.from("a\0"))],
  ["Data with a binary content type", typed("application/octet-stream", "a"), binary(Buffer.from("a"))],
  ["a content type and a correlation id", CORRELATED, CORRELATED],
  ["a numeric correlation id", { amqp: { correlation_id: 0 } }, attributes({ "correlation-id": number("0") })],
  [
    "a property that hides the content type",
    { amqp: { content_type: "a/b", application_properties: { "content-type": "c/d" } } },
    attributes({ "content-type": string("c/d") }),
  ],
  ["a binary value", { amqp: { body: BYTES } }, binary(BYTES)],
  ["a symbol", { amqp: { body: types.wrap_symbol("s") } }, text("s")],
  ["a null", { amqp: { body: null } }, text("")],
  ["a typed value", { amqp: { body: types.wrap_short(258) } }, binary(Buffer.from("005377610102", "hex"))],
  ["the mark of a typed value", { amqp: { body: { a: [1, 2] } } }, attributes({ "x-body-encoding": string("amqp") })],
  ["every section", { amqp: EVERY_SECTION }, text("b")],
  ["attributes of text", TEXTS, TEXTS],
  ["attributes of SQS's types", { sqs: OF_SQS.sqs }, OF_SQS],
  [
    "attributes of AMQP's types",
    { amqp: { application_properties: { nothing: null, ...mapValues(OF_AMQP, (a) => a[0]) } } },
    attributes(mapValues(OF_AMQP, (a) => a[1])),
  ],
  ["an empty body", { amqp091: { body: "" } }, text("")],
  ["the properties of a request", REQUEST, REQUEST],
  ["a temporary reply address", TEMPORARY, TEMPORARY],
  [
    "the route and properties of 0-9-1",
    { amqp091: REQUEST.amqp091 },
    {
      ...attributes({ "content-encoding": string("utf-8"), "message-id": string("m"), "reply-to": string("r") }),
      amqp: { message_annotations: { "x-exchange": "", "x-routing-key": "demo" } },
    },
  ],
  ["a stack trace in a header", { amqp091: TRACED.amqp091, sqs: TRACED.sqs }, TRACED],
  [
    "an attribute that fits in no frame",
    { sqs: { MessageAttributes: { a: string(LARGE), b: string("b") } } },
    { amqp091: { headers: { b: "b" } } },
  ],
  ["typed headers", { amqp: NUMBERS.amqp, amqp091: NUMBERS.amqp091 }, NUMBERS],
  [
    "nested headers",
    { amqp091: NESTED },
    { ...attributes({ a: string('[{"b":1},"c"]') }, { a: '[{"b":1},"c"]' }), amqp091: NESTED },
  ],
  ["a key", key("k1"), key("k1")],
  ["a key that needs escaping", { sqs: key(KEY).sqs, amqp: key(KEY).amqp }, key(KEY)],
  ["a key of the extended mode", { websocket: key(WIDE_KEY).websocket }, key(WIDE_KEY)],
  ["no priority", sentText("x"), { smq: { Priority: "8" }, amqp: { priority: 4 } }],
  [
    "a priority",
    { websocket: { priority: 3 }, smq: { Priority: 3 }, amqp: { priority: 9 }, amqp091: { priority: 9 } },
    { smq: { Priority: "3" }, amqp: { priority: 9 }, amqp091: { priority: 9 } },
  ],
  [
    "the last priority",
    { websocket: { priority: 16 }, smq: { Priority: 16 } },
    { smq: { Priority: "16" }, amqp: { priority: 0 } },
  ],
  ["the first priority", { amqp: { priority: 255 } }, { smq: { Priority: "1" }, amqp: { priority: 255 } }],
  [
    "durability 1",
    { websocket: { durability: 1 }, amqp: {}, amqp091: {} },
    { websocket: { durability: 1 }, amqp: { durable: false } },
  ],
  [
    "durability 2",
    { websocket: { durability: 2 }, sqs: {}, smq: {}, amqp: { durable: true }, amqp091: { deliveryMode: 2 } },
    { websocket: { durability: 2 }, amqp: { durable: true }, amqp091: { deliveryMode: 2 } },
  ],
  [
    "a time to live",
    { websocket: { ttl: 600 }, amqp: { ttl: 600000 }, amqp091: { expiration: "600000" } },
    { amqp: { ttl: 600000 }, amqp091: { expiration: "600000" } },
  ],
];

let cluster,
  batchPublisher,
  batchSubscriber,
  extended,
  publisher,
  subscriber,
  admin,
  http,
  connection,
  channel,
  sender,
  receiver;
before(async () => {
  cluster = await Cluster.up({ set: { "max-ws-msg-len": 262144 } });
  [publisher, subscriber, admin] = [await cluster.publisher(), await cluster.subscriber(1), await cluster.admin()];
  extended = await cluster.publisher({ extended: true });
  batchPublisher = await cluster.publisher({ extended: true, batch: true });
  batchSubscriber = await cluster.subscriber(0, { extended: true, batch: true });
  await publisher.ask({ body: "held for ever: the subscriber gets another only while its capacity is 2" });
  await subscriber.message();
  http = await HttpConnection.open(cluster.info.nodes[1].sqs);
  connection = await Connection.open(cluster.info.nodes[2].amqp);
  [sender, receiver] = [await connection.sender("demo"), await connection.receiver("demo")];
  channel = await amqp091.openChannel(await amqp091.connect(cluster.info.nodes[1].amqp));
});
after(() => cluster?.down());

async function ask(request) {
  const response = await http.ask(request);
  assert.ok(response.status >= 200 && response.status < 300, response.text);
  return response.text;
}
const sqs = async (action, more) =>
  JSON.parse(
    (await ask(sqsRequest(cluster.info.access_key, action, { QueueUrl: "http://localhost/0/demo", ...more }))) || "{}",
  );
const smq = (method, query, body) =>
  ask(smqRequest(cluster.info.access_key, method, `/queues/demo/messages${query}`, body));
const succeed = async (client, request) => assert.equal((await client.ask(request)).status, "Success.");
const toXml = (fields) =>
  Object.entries(fields)
    .map(([name, value]) => `<${name}>${String(value).replace(/[<>&\r]/g, (c) => `&#${c.charCodeAt(0)};`)}</${name}>`)
    .join("");
const fromXml = (xml) =>
  xml?.replace(
    /&#?(\w+);/g,
    (_, name) =>
      ({ lt: "<", gt: ">", amp: "&", quot: '"', apos: "'" })[name] ?? String.fromCodePoint(Number(`0${name}`)),
  );

// receive(requeues) returns the next message, and then deletes or requeues it.
const PROTOCOLS = {
  websocket: {
    send: (fields) => succeed(fields.publisherkey === WIDE_KEY ? extended : publisher, { body: "x", ...fields }),
    async receive(requeues) {
      await succeed(subscriber, { capacity: 2 });
      const message = await subscriber.message();
      const { durability } = await admin.ask({ cmd: "getmsg", id: message.id });
      await succeed(subscriber, { capacity: 1 });
      await succeed(subscriber, { id: message.id, ...(requeues ? { ack: 0, retry: 0 } : { ack: 1 }) });
      return { deliveries: 1, durability, ...message };
    },
  },
  batch: {
    async send({ body = "x", ...fields }) {
      const [result] = await batch.publish(batchPublisher, [
        { ...fields, body: fields.type === 2 ? Buffer.from(body, "base64") : body },
      ]);
      assert.ok(result.id, result.reason);
    },
    async receive() {
      await succeed(batchSubscriber, { capacity: 1 });
      const [message] = await batch.deliveries(batchSubscriber);
      const { durability } = await admin.ask({ cmd: "getmsg", id: message.id });
      await succeed(batchSubscriber, { capacity: 0 });
      assert.deepEqual(await batch.ack(batchSubscriber, [message.id]), [0]);
      return { ...message, durability, body: message.body.toString(message.type === 2 ? "base64" : "utf8") };
    },
  },
  sqs: {
    send: (fields) => sqs("SendMessage", { MessageBody: "x", ...fields }),
    async receive(requeues) {
      const [{ ReceiptHandle, Attributes, ...message }] = (
        await sqs("ReceiveMessage", { WaitTimeSeconds: 20, AttributeNames: ["All"], MessageAttributeNames: ["All"] })
      ).Messages;
      await (requeues
        ? sqs("ChangeMessageVisibility", { ReceiptHandle, VisibilityTimeout: 0 })
        : sqs("DeleteMessage", { ReceiptHandle }));
      return {
        ...message,
        ...Attributes,
        id: message.MessageId,
        deliveries: Number(Attributes.ApproximateReceiveCount),
      };
    },
  },
  smq: {
    send: (fields) => smq("POST", "", `<Message>${toXml({ MessageBody: "x", ...fields })}</Message>`),
    async receive(requeues) {
      const xml = await smq("GET", "?waitseconds=20");
      const field = (name) => fromXml(elements(xml, name)[0]);
      await smq(
        requeues ? "PUT" : "DELETE",
        `?ReceiptHandle=${field("ReceiptHandle")}${requeues ? "&VisibilityTimeout=1" : ""}`,
      );
      const message = Object.fromEntries(
        ["MessageBody", "MessageBodyEncoding", "Priority"].map((name) => [name, field(name)]),
      );
      return { ...message, id: field("MessageId"), deliveries: Number(field("DequeueCount")) };
    },
  },
  amqp: {
    send: (fields) => sender.send({ body: "x", ...fields }),
    async receive(requeues) {
      const message = await receiver.receive();
      await receiver.settle(message, requeues ? "released" : "accepted");
      return { ...message, id: rhea.uuid_to_string(message.delivery.tag), deliveries: message.delivery_count + 1 };
    },
  },
  amqp091: {
    send: ({ body = "x", ...properties }) => amqp091.publish(channel, "", "demo", body, properties),
    async receive() {
      const { fields, properties, content } = await amqp091.get(channel, "demo");
      assert.deepEqual([fields.exchange, fields.routingKey], ["", "demo"]);
      return { ...properties, body: content };
    },
  },
};

function afterHeader(bytes) {
  const reader = new types.Reader(bytes);
  assert.equal(reader.read().descriptor.value, 0x70);
  return bytes.subarray(reader.position);
}

const withBatch = (row) => ({ ...(row.websocket && { batch: row.websocket }), ...row });

for (const [name, sent, shown] of TABLE) {
  for (const [from, fields] of Object.entries(withBatch(sent))) {
    test(`${name}, from ${from} to each protocol`, async () => {
      for (const to of Object.keys(PROTOCOLS)) {
        await PROTOCOLS[from].send(fields);
        const message = await PROTOCOLS[to].receive();
        const wanted = { ...withBatch(shown)[to] };
        if (from === "amqp" && to === "amqp") {
          assert.ok(
            afterHeader(message.bytes).equals(afterHeader(encode({ body: "x", ...fields }))),
            "the bytes have changed",
          );
          delete wanted.body;
          delete wanted.application_properties;
        }
        assert.deepEqual(
          { to, ...Object.fromEntries(Object.keys(wanted).map((field) => [field, message[field]])) },
          { to, ...wanted },
        );
      }
    });
  }
}

for (const from of ["websocket", "amqp"]) {
  test(`a message from ${from} has the same id and delivery count in all protocols`, async () => {
    await PROTOCOLS[from].send({});
    const seen = [];
    for (const to of ["amqp", "websocket", "sqs", "smq", "amqp"])
      seen.push(await PROTOCOLS[to].receive(seen.length < 4));
    assert.deepEqual(
      seen.map((m) => m.deliveries),
      [1, 2, 3, 4, 5],
    );
    assert.equal(new Set(seen.map((m) => m.id.replaceAll("-", "").toLowerCase())).size, 1);
    assert.equal(seen[0].message_id, from === "amqp" ? undefined : seen[0].id);
  });
}

test("a listing does not call the body of an AMQP 0-9-1 message text", async () => {
  await PROTOCOLS.amqp091.send({ body: BYTES });
  const { csv } = await admin.ask({ cmd: "getmsgs", after: "", count: 10 });
  await PROTOCOLS.amqp091.receive();
  assert.match(csv, /,3,\d+$/m);
});

test("dedup ids are shared between protocols", async () => {
  await PROTOCOLS.websocket.send({ body: "first", dedupid: KEY });
  await PROTOCOLS.amqp.send({ body: "second", message_annotations: { "x-opt-dedup-id": KEY } });
  assert.deepEqual(
    (await receiver.drain()).map((m) => m.body),
    ["first"],
  );
});
