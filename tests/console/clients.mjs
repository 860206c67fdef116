// Creates queues, publishers and consumers, so that the console has data to show.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { cpSync, existsSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Client, PROTON_PYTHON, PYTHON, root, until } from "../e2e/lib/harness.mjs";

/** A queue, topic or subscription. */
export class Queue {
  constructor(cluster, kind, name, ...options) {
    this.cluster = cluster;
    this.name = name;
    this.logins = cluster.ctl(1, kind, "create", name, ...options).logins;
  }

  async client(role, more, nodeIndex = 0) {
    const client = await Client.open(this.cluster.info.nodes[nodeIndex].url + this.name, this.cluster.ca);
    await askAll(client, [{ ...this.logins[role], role, queuetype: "distribute", ...more }]);
    return client;
  }

  consumer(capacity) {
    return this.client("subscriber", { capacity });
  }

  /** Publishes message(0) to message(count - 1), and returns their ids. */
  async publish(count, message = (n) => ({ body: `message ${n}` })) {
    this.publisher ??= await this.client("publisher");
    const replies = await askAll(
      this.publisher,
      Array.from({ length: count }, (_, n) => message(n)),
    );
    return replies.map((reply) => reply.id);
  }

  /** Dead-letters all waiting messages. `count` must be their number. */
  async reject(count, reason) {
    const consumer = await this.consumer(count);
    const nacks = [];
    while (nacks.length < count) nacks.push({ id: (await consumer.message()).id, ack: 0, reason });
    await askAll(consumer, nacks);
    await consumer.ask({ logout: true });
  }

  async addDeadLetters(count, reason, message) {
    const ids = await this.publish(count, message);
    await this.reject(count, reason);
    return ids;
  }

  /** Returns the result of `holdfastctl queue show`. */
  show() {
    return this.cluster.ctl(1, "queue", "show", this.name);
  }
}

async function askAll(client, requests) {
  for (const request of requests) client.send(request);
  const replies = [];
  while (replies.length < requests.length) {
    const reply = await client.reply();
    assert.equal(reply.status, "Success.", reply.reason);
    replies.push(reply);
  }
  return replies;
}

/**
 * Follows the console's connection instructions: creates the access key, sets the variables and runs the program.
 * Resolves when the program has printed the message that it published and isDone() returns true.
 */
export async function runSnippet(cluster, { setup, code, isPython }, isDone) {
  const [keyCommand, ...exports] = setup.split("\n");
  const key = cluster.ctl(1, ...keyCommand.replaceAll("'", "").split(" ").slice(1));
  const file = join(cluster.dir, isPython ? "snippet.py" : "snippet.mjs");
  writeFileSync(file, code);
  if (!isPython && !existsSync(join(cluster.dir, "node_modules"))) {
    cpSync(join(root, "src/client/js"), join(cluster.dir, "node_modules/holdfast-mq"), { recursive: true });
    for (const name of ["ws", "amqplib"])
      symlinkSync(join(root, "tests/e2e/node_modules", name), join(cluster.dir, "node_modules", name));
  }
  const variables = exports
    .join("\n")
    .replace("my-app:SECRET", `my-app:${key.secret}`)
    .replace("=SECRET", `=${key.secret}`)
    .replace("ca.pem", cluster.info.ca);
  const python = code.includes("from proton ") ? PROTON_PYTHON : PYTHON;
  const interpreter = isPython ? python : process.execPath;
  const child = spawn("sh", ["-c", `${variables}\nexec "$0" "$1"`, interpreter, file], {
    env: {
      ...process.env,
      PYTHONPATH: join(root, "src/client/python"),
      PYTHONUNBUFFERED: "1",
      PYTHONDONTWRITEBYTECODE: "1",
    },
  });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (output += data));
  try {
    await until(() => {
      assert.match(output, /^\{.*hello.*world.*\}$/m);
      return isDone();
    });
  } finally {
    child.kill("SIGKILL");
    cluster.ctl(1, "key", "delete", key.id, "--yes");
  }
}
