// Sends invalid SQS and SMQ requests to the leader and to a follower. Each must get its protocol's error and change
// nothing. The drills test floods of connections and data.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster } from "../lib/harness.mjs";
import { HttpConnection, elements, httpRequest, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

const MESSAGES = "/queues/demo/messages";
const HOUR_MS = 3600000;
const XML = "<Message><MessageBody>bad</MessageBody></Message>";
const SEND = { QueueUrl: "demo", MessageBody: "bad" };

let cluster, key, reader, urls;
const foreign = {}; // Receipt handles of messages in the queue "other", by protocol.

const ask = (request, url = urls[0]) => HttpConnection.once(url, request, { ca: cluster.ca });
const many = (count, make) => Array.from({ length: count }, (_, i) => make(i.toString(36))).join("");
const edited = (request, from, to) => Buffer.from(request.toString().replace(from, to));
const sqs = (body, options, by = key) => sqsRequest(by, "SendMessage", body, options);
const smq = (body, options, by = key) => smqRequest(by, "POST", MESSAGES, body, options);
const queues = () =>
  cluster
    .ctl(1, "queue", "list")
    .queues.map(({ queue, messages, leased, settings }) => ({ queue, messages, leased, settings }));

before(
  async () => {
    cluster = await Cluster.up();
    const leader = await cluster.waitLeader();
    key = cluster.info.access_key;
    reader = cluster.ctl(leader, "key", "create", "reader", "--allow", "demo:inspect");
    urls = [cluster.info.nodes[leader - 1].sqs, cluster.info.nodes[leader % 3].sqs_tls];
    await ask(sqsRequest(key, "CreateQueue", { QueueName: "other", Attributes: { VisibilityTimeout: "3600" } }));
    for (const QueueUrl of ["other", "other", "demo"]) await ask(sqs({ QueueUrl, MessageBody: "good" }));
    foreign.sqs = JSON.parse(
      (await ask(sqsRequest(key, "ReceiveMessage", { QueueUrl: "other" }))).text,
    ).Messages[0].ReceiptHandle;
    [foreign.smq] = elements((await ask(smqRequest(key, "GET", "/queues/other/messages"))).text, "ReceiptHandle");
  },
  { timeout: 60000 },
);
after(() => cluster?.down());

/** Defines a test. rows() returns [description, request bytes, expected outcome] for each request. */
function refuses(name, rows) {
  test(name, async () => {
    const state = queues();
    const [got, wanted] = [[], []];
    for (const [what, request, expected] of rows()) {
      for (const url of urls) {
        got.push(`${what}: ${outcome(await ask(request, url))}`);
        wanted.push(`${what}: ${expected}`);
      }
    }
    assert.deepEqual(got, wanted);
    assert.deepEqual(queues(), state);
  });
}

/** Returns two rows that introduce the same fault into a valid SQS request and a valid SMQ request. */
const both = (what, options, ofSqs, ofSmq, by) => [
  [`SQS, ${what}`, sqs(SEND, options, by), ofSqs],
  [`SMQ, ${what}`, smq(XML, options, by), ofSmq],
];

refuses("wrong, old and missing signatures are refused", () => [
  ...both(
    "none",
    { headers: { authorization: undefined } },
    "403 MissingAuthenticationToken",
    "400 MissingAuthorizationHeader",
  ),
  ...both(
    "nonsense",
    { headers: { authorization: "Basic =,=/:" } },
    "400 IncompleteSignature",
    "400 InvalidAuthorizationHeader",
  ),
  ...both("old", { at: new Date(Date.now() - HOUR_MS) }, "403 RequestExpired", "408 TimeExpired"),
  ...both("early", { at: new Date(Date.now() + HOUR_MS) }, "403 RequestExpired", "408 TimeExpired"),
  ...both("wrong secret", {}, "403 SignatureDoesNotMatch", "403 SignatureDoesNotMatch", { ...key, secret: "guessed" }),
  ...both("empty secret", {}, "403 SignatureDoesNotMatch", "403 SignatureDoesNotMatch", { ...key, secret: "" }),
  ...both("unknown key", {}, "403 InvalidClientTokenId", "403 InvalidAccessKeyId", { ...key, id: "nobody" }),
  ["another body", edited(sqs(SEND), '"bad"', '"odd"'), "403 SignatureDoesNotMatch"],
  ["another action", edited(sqs(SEND), "SendMessage", "DeleteQueue"), "403 SignatureDoesNotMatch"],
  ["another queue", edited(smq(XML), "/demo/", "/other/"), "403 SignatureDoesNotMatch"],
]);

refuses("requests beyond a key's permissions are denied", () => [
  ...["SendMessage", "ReceiveMessage", "DeleteMessage", "PurgeQueue", "SetQueueAttributes", "DeleteQueue"].map(
    (action) => [action, sqsRequest(reader, action, SEND), "403 AccessDeniedException"],
  ),
  [
    "a detour in the URL",
    sqsRequest(reader, "GetQueueAttributes", { QueueUrl: "demo/../other" }),
    "403 AccessDeniedException",
  ],
  [
    "two URLs",
    sqsRequest(reader, "GetQueueAttributes", '{"QueueUrl":"demo","QueueUrl":"other"}'),
    "403 AccessDeniedException",
  ],
  ...[
    `POST ${MESSAGES}`,
    `GET ${MESSAGES}`,
    `GET ${MESSAGES}?peekonly=false`,
    "DELETE /queues/demo",
    "PUT /queues/demo?metaoverride=true",
    "GET /queues/%6fther",
  ].map((line) => [line, smqRequest(reader, ...line.split(" ")), "403 AccessDenied"]),
]);

refuses("malicious XML is rejected", () => [
  [
    "entities",
    smq(`<!DOCTYPE m [<!ENTITY a "aaaa"><!ENTITY b "&a;&a;&a;">]>${XML.replace("bad", "&b;")}`),
    "400 MalformedXML",
  ],
  [
    "a file",
    smq(`<!DOCTYPE m [<!ENTITY a SYSTEM "file:///etc/passwd">]>${XML.replace("bad", "&a;")}`),
    "400 MalformedXML",
  ],
  ["levels", smq(`<Message>${"<a>".repeat(10000)}${"</a>".repeat(10000)}</Message>`), "400 MalformedXML"],
  ["elements", smq(`<Message>${"<a/>".repeat(1000000)}</Message>`), "400 InvalidArgument"],
  ["attributes", smq(XML.replace(">", `${many(400000, (i) => ` a${i}=""`)}>`)), "400 MalformedXML"],
  ["UTF-16", smq(Buffer.from(`\ufeff${XML}`, "utf16le")), "400 MalformedXML"],
]);

refuses("malicious JSON and forms are rejected", () => {
  const withMember = (member) => `${JSON.stringify(SEND).slice(0, -1)},${member}}`;
  const form = (more) => sqsRequest(key, undefined, `Action=SendMessage&QueueUrl=demo&MessageBody=bad${more}`);
  return [
    ["levels", sqs(withMember(`"a":${"[".repeat(10000)}${"]".repeat(10000)}`)), "400 SerializationException"],
    [
      "a million attributes",
      sqs(withMember(`"MessageAttributes":{${'"a":{},'.repeat(1000000)}"_":{}}`)),
      "400 InvalidParameterValueException",
    ],
    [
      "a million entries",
      sqsRequest(key, "SendMessageBatch", withMember(`"Entries":[${"{},".repeat(1000000)}{}]`)),
      "400 TooManyEntriesInBatchRequest",
    ],
    [
      "a number without end",
      sqs(withMember(`"DelaySeconds":${"9".repeat(100000)}`)),
      "400 InvalidParameterValueException",
    ],
    ["half a character", sqs({ ...SEND, MessageBody: "\ud800" }), "400 InvalidMessageContents"],
    ["a million parameters", form("&a=".repeat(1000000)), "400 InvalidParameterValue"],
    ["no UTF-8", form("%ff"), "400 InvalidParameterValue"],
  ];
});

refuses("a request with an invalid or ambiguous length is rejected", () => [
  ...both(
    "longer than it says",
    { headers: { "content-length": 20 } },
    "403 SignatureDoesNotMatch",
    "400 MalformedXML",
  ),
  ...both(
    "a terabyte",
    { headers: { "content-length": 2 ** 40 } },
    "413 InvalidParameterValueException",
    "413 BadRequest",
  ),
  ...both(
    "no chunks",
    { headers: { "content-length": undefined, "transfer-encoding": "chunked" } },
    "400 InvalidParameterValueException",
    "400 BadRequest",
  ),
  // If the header cannot be parsed, the protocol is unknown, so the response has no error code.
  ...both("two lengths", { headers: { "Content-Length": 0 } }, "400", "400"),
  ...both("a length and chunks", { headers: { "transfer-encoding": "chunked" } }, "400", "400"),
  ...both("a negative length", { headers: { "content-length": -1 } }, "400", "400"),
  ...both("a long head", { headers: { filler: "x".repeat(9000) } }, "431", "431"),
  [
    "a good request inside of a bad one",
    httpRequest("POST", "/", { "content-length": 0, "transfer-encoding ": "chunked" }, sqs(SEND)),
    "400",
  ],
]);

refuses("a receipt handle is invalid in another queue", () => [
  [
    "SQS, delete",
    sqsRequest(key, "DeleteMessage", { QueueUrl: "demo", ReceiptHandle: foreign.sqs }),
    "400 ReceiptHandleIsInvalid",
  ],
  [
    "SQS, release",
    sqsRequest(key, "ChangeMessageVisibility", { QueueUrl: "demo", ReceiptHandle: foreign.sqs, VisibilityTimeout: 0 }),
    "400 ReceiptHandleIsInvalid",
  ],
  ["SMQ, delete", smqRequest(key, "DELETE", `${MESSAGES}?ReceiptHandle=${foreign.smq}`), "404 MessageNotExist"],
  [
    "SMQ, extend",
    smqRequest(key, "PUT", `${MESSAGES}?ReceiptHandle=${foreign.smq}&VisibilityTimeout=1`),
    "404 MessageNotExist",
  ],
]);
