// The fixture of the tests of `holdfastctl migrate` with SQS. One node stands for AWS, and another is the new cluster.
// holdfastctl reaches the first through a relay, which reports another account and can inject failures.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { environment, home, program } from "./ctl.mjs";
import { Cluster } from "./harness.mjs";
import { HttpConnection, elements, httpRequest, sqsRequest } from "./sqs_smq.mjs";

const ACCOUNT = "000000000000";
export const OLD_ACCOUNT = "123456789012";
export const arn = (service, name, account = ACCOUNT) => `arn:aws:${service}:local:${account}:${name}`;

/** Returns the parameters of SNS for a list of objects, such as Tags.member.1.Key. */
export const snsMap = (list, [key, value], map) =>
  Object.fromEntries(
    Object.entries(map).flatMap(([name, text], i) => [
      [`${list}.${i + 1}.${key}`, name],
      [`${list}.${i + 1}.${value}`, text],
    ]),
  );

/** An AWS client of one cluster. Each request must succeed. */
class Aws {
  constructor(cluster) {
    this.cluster = cluster;
    this.url = cluster.info.nodes[0].sqs;
    this.key = cluster.info.access_key;
  }

  async #ask(...request) {
    const { status, text } = await HttpConnection.once(this.url, sqsRequest(this.key, ...request));
    assert.equal(status, 200, text);
    return text;
  }

  async sqs(action, queue, more = {}) {
    return JSON.parse((await this.#ask(action, { QueueName: queue, QueueUrl: queue, ...more })) || "{}");
  }

  sns(Action, parameters) {
    return this.#ask(undefined, new URLSearchParams({ Action, ...parameters }).toString(), { service: "sns" });
  }

  async snsAttributes(...request) {
    const xml = await this.sns(...request);
    return Object.fromEntries(elements(xml, "key").map((key, i) => [key, elements(xml, "value")[i]]));
  }

  async send(queue, entries) {
    for (let i = 0; i < entries.length; i += 10) {
      const Entries = entries.slice(i, i + 10).map((entry, n) => ({ Id: `e${n}`, ...entry }));
      assert.equal((await this.sqs("SendMessageBatch", queue, { Entries })).Successful.length, Entries.length);
    }
  }

  /** Receives and deletes the messages that are ready, and returns them. */
  async drain(queue) {
    const all = [];
    for (;;) {
      const wanted = { MaxNumberOfMessages: 10, AttributeNames: ["All"], MessageAttributeNames: ["All"] };
      const { Messages = [] } = await this.sqs("ReceiveMessage", queue, wanted);
      if (Messages.length === 0) return all;
      all.push(...Messages);
      const Entries = Messages.map(({ ReceiptHandle }, n) => ({ Id: `e${n}`, ReceiptHandle }));
      await this.sqs("DeleteMessageBatch", queue, { Entries });
    }
  }

  /** Returns the numbers of ready, in-flight and delayed messages. */
  async counts(queue) {
    const AttributeNames = ["", "NotVisible", "Delayed"].map((end) => `ApproximateNumberOfMessages${end}`);
    const { Attributes } = await this.sqs("GetQueueAttributes", queue, { AttributeNames });
    return AttributeNames.map((name) => Number(Attributes[name]));
  }
}

export class OldSqs {
  /** Gets the action, the body and the headers of each request. It may return { status, text } to replace the response. */
  intercept = () => undefined;

  static async up() {
    const f = new OldSqs();
    f.old = new Aws(await Cluster.up({ nodes: 1 }));
    f.fresh = new Aws(await Cluster.up({ nodes: 1 }));
    await f.old.sqs("DeleteQueue", "demo");
    await f.fresh.sqs("DeleteQueue", "demo");
    f.relay = createServer((request, response) => f.#relay(request, response)).listen(0, "127.0.0.1");
    await once(f.relay, "listening");
    f.url = `http://127.0.0.1:${f.relay.address().port}`;
    const { info } = f.fresh.cluster;
    f.env = {
      HOLDFAST_URL: info.nodes[0].url,
      HOLDFAST_ADMIN_URL: info.nodes[0].admin,
      HOLDFAST_CA: info.ca,
      HOLDFAST_ACCESS_KEY: `${f.fresh.key.id}:${f.fresh.key.secret}`,
      AWS_ACCESS_KEY_ID: f.old.key.id,
      AWS_SECRET_ACCESS_KEY: f.old.key.secret,
      AWS_REGION: "local",
    };
    return f;
  }

  async #relay(request, response) {
    const { headers } = request;
    const body = await buffer(request);
    const action = headers["x-amz-target"]?.split(".")[1] ?? new URLSearchParams(`${body}`).get("Action");
    const { status, text } =
      (await this.intercept(action, `${body}`, headers)) ??
      (await HttpConnection.once(this.old.url, httpRequest("POST", "/", { ...headers, expect: undefined }, body)));
    if (status === 0) response.destroy();
    else response.writeHead(status).end(text.replaceAll(`:${ACCOUNT}:`, `:${OLD_ACCOUNT}:`));
  }

  down() {
    this.relay.close();
    this.old.cluster.down();
    this.fresh.cluster.down();
  }

  /** Runs holdfastctl for the new cluster. The promise has the process as `child`. No output may have a secret. */
  ctl(args, env = {}) {
    const { promise, resolve } = Promise.withResolvers();
    const child = execFile(program, args, { env: environment({ ...this.env, ...env }) }, (error, out, err) =>
      resolve({ code: error ? (error.code ?? error.signal) : 0, out, err }),
    );
    const checked = promise.then((result) => {
      for (const secret of [this.old.key.secret, "PRIVATE"]) assert.ok(!(result.out + result.err).includes(secret));
      return result;
    });
    return Object.assign(checked, { child });
  }

  /** Works like ctl(), and checks the exit status. */
  async exits(status, ...command) {
    const result = await this.ctl(...command);
    assert.equal(result.code, status, result.out + result.err);
    return result;
  }

  /** Runs `definitions VERB` with a file that has these contents. */
  definitions(status, verb, content) {
    const path = join(home, "definitions.json");
    writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content, null, 1));
    return this.exits(status, ["definitions", verb, path]);
  }
}
