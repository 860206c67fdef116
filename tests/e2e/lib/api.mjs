// A test client for the admin port. It validates every reply, and every successful request, against openapi.json.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import https from "node:https";
import Ajv from "ajv/dist/2020.js";
import { program, REPLY_MS, until } from "./harness.mjs";

export const description = JSON.parse(execFileSync(program("server", "holdfastd"), ["--openapi"]));

// The published schema allows additional fields. The tests use a strict copy, so that an undocumented field fails.
const closed = JSON.parse(JSON.stringify(description), (_, value) =>
  value?.properties ? { additionalProperties: false, ...value } : value,
);
const ajv = new Ajv({ strict: false }).addSchema(closed, "api");

function conforms(pointer, value) {
  if (!Api.validates) return;
  const validate = ajv.getSchema(`api${pointer}/content/application~1json/schema`);
  assert.ok(validate, `${pointer} is not described`);
  assert.ok(
    validate(value),
    `${pointer}: ${JSON.stringify(validate.errors)} in ${JSON.stringify(value).slice(0, 2000)}`,
  );
}

export class Api {
  /** The paths that have returned status 200. */
  static succeeded = new Set();
  /** Set this to false if a node may run another release, whose replies can have more fields. */
  static validates = true;

  constructor(cluster, nodeId, key = cluster.info.access_key) {
    Object.assign(this, { cluster, nodeId, key });
  }

  at(nodeId) {
    return new Api(this.cluster, nodeId, this.key);
  }

  /** Creates an access key and returns a client that uses it. */
  async withKey(name, allow) {
    return new Api(this.cluster, this.nodeId, await this.ok("key/create", { name, allow }));
  }

  /** Sends a request and returns the response when its headers arrive. Headers with the value undefined are omitted. */
  open(method, path, { headers, body } = {}) {
    const all = Object.entries({ authorization: `Bearer ${this.key.id}:${this.key.secret}`, ...headers }).filter(
      ([, value]) => value !== undefined,
    );
    // Debian 12's Node.js ignores the method and the path if the URL is passed as a separate argument.
    const { hostname, port } = new URL(this.cluster.info.nodes[this.nodeId - 1].admin);
    const options = {
      hostname,
      port,
      method,
      path,
      ca: this.cluster.ca,
      agent: false,
      timeout: 3 * REPLY_MS,
      headers: Object.fromEntries(all),
    };
    return new Promise((done, fail) => {
      const request = https.request(options, done);
      request
        .on("error", fail)
        .on("timeout", () => request.destroy(new Error(`${path} timed out`)))
        .end(body);
    });
  }

  async fetch(method, path, options) {
    const response = await this.open(method, path, options);
    return { status: response.statusCode, headers: response.headers, body: Buffer.concat(await response.toArray()) };
  }

  /** Sends a command such as "queue/list" and returns { status, json }. */
  async ask(name, fields = {}, headers = {}) {
    const { status, body } = await this.fetch("POST", `/v1/${name}`, { headers, body: JSON.stringify(fields) });
    const json = JSON.parse(body);
    const operation = `#/paths/~1v1~1${name.replace("/", "~1")}/post`;
    if (status === 200) {
      conforms(`${operation}/requestBody`, fields);
      conforms(`${operation}/responses/200`, json);
      Api.succeeded.add(`/v1/${name}`);
    } else {
      conforms("#/components/responses/Failure", json);
    }
    return { status, json };
  }

  async status(...args) {
    return (await this.ask(...args)).status;
  }

  async ok(name, fields) {
    const { status, json } = await this.ask(name, fields);
    assert.equal(status, 200, `${name}: ${JSON.stringify(json)}`);
    return json;
  }

  /** Sends a request of a queue's administrator and asserts that it succeeds. */
  administer(queue, request) {
    return this.ok("admin/request", { queue, request });
  }

  /** Adds a message, dead-letters it and returns its id. */
  async addDeadLetter(queue) {
    const { id } = await this.administer(queue, { cmd: "addmsg", body: "dead", durability: 1, publisherkey: "k" });
    await this.administer(queue, { cmd: "movetodlq", id });
    return id;
  }

  /** Opens an event stream. Its next(test) waits for the first matching event and discards the earlier events. */
  async watch(path = "", headers = {}) {
    const response = await this.open("GET", `/v1/watch${path}`, { headers });
    const events = [];
    let rest = "";
    response
      .setEncoding("utf8")
      .on("error", () => {})
      .on("data", (text) => {
        const blocks = (rest + text).split("\n\n");
        rest = blocks.pop();
        for (const block of blocks.filter((b) => b !== ":")) {
          const { id, event, data } = Object.fromEntries(
            block.split("\n").map((line) => /^(\w+): (.*)$/s.exec(line).slice(1)),
          );
          events.push({ id, event, data: JSON.parse(data) });
        }
      });
    if (response.statusCode === 200) Api.succeeded.add(`/v1/watch${path}`);
    return {
      response,
      next: (test = () => true) => until(() => events.splice(0, events.findIndex(test) + 1).pop()),
      close: () => response.destroy(),
    };
  }
}
