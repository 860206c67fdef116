// The shared helpers of the topic tests: holdfastctl commands, and clients of any queue, topic or subscription.
import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { Api } from "./api.mjs";
import { Client, Cluster, printed, program, root, until } from "./harness.mjs";

/** A time that is earlier than every message of a test. */
export const EARLY = new Date(Date.now() - 3600000).toISOString();

/** Runs holdfastctl and returns its exit code and output. */
export function holdfastctl(args, env = {}) {
  return new Promise((done) =>
    execFile(program("ctl", "holdfastctl"), args, { env: { ...process.env, ...env } }, (error, out, err) =>
      done({ code: error?.code ?? 0, out, err }),
    ),
  );
}

export class Topics {
  made = {}; // The output of each create command, by name.
  node = 0; // The zero-based index of the node that receives the requests.

  static async up(nodes) {
    const t = new Topics();
    t.cluster = await Cluster.up({ nodes });
    await t.cluster.waitLeader();
    return t;
  }

  /** Stops the cluster, and replaces each node's token and data. `fill` creates the data directory. */
  #replace(token, fill) {
    this.cluster.run("down");
    for (const { id } of this.cluster.info.nodes) {
      const [config, log, data] = ["holdfast.conf", "log", "data"].map((name) =>
        join(this.cluster.dir, `node${id}`, name),
      );
      writeFileSync(config, readFileSync(config, "utf8").replace(/^cluster-token = .*/m, `cluster-token = ${token}`));
      writeFileSync(log, "");
      rmSync(data, { recursive: true });
      fill({ id, config, data });
    }
  }

  /** Stops the cluster, and replaces it with one that is restored from a backup. */
  restore(file) {
    this.#replace(`restored-${randomUUID()}`, ({ config, data }) => {
      printed("restore", file, "--config", config);
      assert.ok(JSON.parse(printed("--json", "data", "check", data)).ok);
    });
  }

  /** Replaces the cluster with a running one of format version 1. A restore would raise the version, so the first node
   * gets the data directory of a release, and the others join it. */
  async startInFirstVersion() {
    const fixture = (name) => join(root, "tests/fixtures/a4eb0e1b2", name);
    let members;
    this.#replace(JSON.parse(readFileSync(fixture("expected.json"), "utf8")).cluster_token, ({ id, config, data }) => {
      members = readFileSync(config, "utf8").match(/^initial-cluster = (.*)/m)[1];
      if (id > 1) printed("cluster", "join", "--config", config);
      else execFileSync("tar", ["-xzf", fixture("data.tar.gz"), "--no-same-owner", "--touch", "-C", dirname(data)]);
    });
    await this.cluster.command("start", "1");
    this.node = 0;
    for (const [id, address] of members.split(",").map((member) => member.split("="))) {
      const started = id === "1" ? null : this.cluster.command("start", id);
      await until(() => this.json(`cluster add ${id} ${address}`));
      await started;
      // The backup causes a snapshot. That of the fixture would tell the other nodes an old address of this one.
      if (id === "1") await this.json(`backup ${join(this.cluster.dir, `${randomUUID()}.backup`)}`);
    }
  }

  /** Starts all nodes, and makes the leader the current node. */
  async start() {
    await Promise.all(this.cluster.info.nodes.map(({ id }) => this.cluster.command("start", String(id))));
    this.node = (await this.cluster.waitLeader()) - 1;
    await until(() => this.json("queue list"));
  }

  /** Runs holdfastctl on the current node. `line` is split at spaces, and `more` is not. */
  ctl(line, ...more) {
    return holdfastctl([...line.split(" "), ...more, "--socket", this.cluster.info.nodes[this.node].socket]);
  }

  async json(line, ...more) {
    const r = await this.ctl(line, ...more, "--json");
    assert.equal(r.code, 0, `${line}: ${r.err}`);
    const document = JSON.parse(r.out);
    if (document.logins) this.made[document.queue] = document;
    return document;
  }

  /** Sends a command to the control socket and returns its JSON result. `line` is split at spaces, and `more` is not. */
  async ask(line, ...more) {
    const socket = connect(this.cluster.info.nodes[this.node].socket);
    socket.write(`${JSON.stringify({ argv: [...line.split(" "), ...more] })}\n`);
    let answer;
    for await (answer of createInterface({ input: socket })) if (!answer.startsWith('{"progress":')) break;
    socket.destroy();
    return JSON.parse(answer).json;
  }

  async refused(exit, pattern, line, ...more) {
    const r = await this.ctl(line, ...more);
    assert.match(r.err, pattern, line);
    assert.equal(r.code, exit, r.err);
  }

  /** Creates the topic NAME-topic and its subscription NAME with these options. Returns the topic's name. */
  async pair(name, ...options) {
    await this.json(`topic create ${name}-topic`);
    await this.json(`subscription create ${name} --topic ${name}-topic`, ...options);
    return `${name}-topic`;
  }

  /** Runs pub or sub over WebSocket with the password of a role of `name`. */
  remote(name, line, role) {
    const { username, password } = this.made[name].logins[role];
    return holdfastctl([...line.split(" "), "--url", this.url(name), "--ca", this.cluster.info.ca], {
      HOLDFAST_USERNAME: username,
      HOLDFAST_PASSWORD: password,
    });
  }

  /**
   * Creates an access key and returns a client of the admin port that uses it. Its ask({ cmd, ...fields }) returns
   * { result } or the error document, its ctl(line) runs holdfastctl, and `login` is its WebSocket login.
   */
  async withKey(id, rules) {
    const { secret } = await this.ask(`key create ${id} --allow`, rules);
    const ask = async ({ cmd, ...fields }) => {
      const api = new Api(this.cluster, this.node + 1, { id, secret });
      const { status, body } = await api.fetch("POST", `/v1/${cmd.replace(" ", "/")}`, {
        body: JSON.stringify(fields),
      });
      return status === 200 ? { result: JSON.parse(body) } : { code: `HTTP ${status}`, ...JSON.parse(body) };
    };
    const ctl = (line) => {
      const { nodes, ca } = this.cluster.info;
      const env = { HOLDFAST_ACCESS_KEY: `${id}:${secret}` };
      return holdfastctl([...line.split(" "), "--url", nodes[this.node].admin, "--ca", ca], env);
    };
    // A follower learns of the key later than the leader does.
    await until(async () => (await ask({ cmd: "key self" })).result);
    return { ask, ctl, login: { username: id, password: secret } };
  }

  show(name) {
    return this.json(`queue show ${name}`);
  }

  url(name) {
    return new URL(name, this.cluster.info.nodes[this.node].url).href;
  }

  /** Logs in with the credentials of `name`, unless `more` overrides them. The reply is stored in loginReply. */
  async client(name, role, more = {}) {
    const c = await Client.open(this.url(name), this.cluster.ca);
    c.loginReply = await c.ask({ ...this.made[name]?.logins[role], role, queuetype: "distribute", ...more });
    return c;
  }

  /** Publishes the messages and returns their ids. */
  async publish(topic, messages) {
    const c = await this.client(topic, "publisher");
    for (const m of messages) c.send({ durability: 1, ...m });
    const ids = [];
    while (ids.length < messages.length) ids.push((await c.reply()).id ?? assert.fail("a publish was refused"));
    await c.drop();
    return ids;
  }

  /** Receives `count` messages, settles each with `answer` and returns them. */
  async consume(name, count, answer = { ack: 1 }) {
    const c = await this.client(name, "subscriber", { capacity: 100 });
    const got = [];
    while (got.length < count) {
      got.push(await c.message());
      c.send({ id: got.at(-1).id, ...answer });
    }
    c.send({ logout: true });
    await c.closed;
    return got;
  }

  /** Kills the leader, and restarts it after the other nodes have elected a new one. */
  async failOver() {
    const old = await this.cluster.waitLeader();
    await this.cluster.command("kill", String(old));
    this.node = (await this.cluster.waitLeader(old)) - 1;
    await this.cluster.command("start", String(old));
    await until(() => this.json("topic list"));
  }
}

/** Returns messages with consecutive numbers as bodies, which rotate through three message keys. */
export const numbered = (count, first = 0) =>
  Array.from({ length: count }, (_, i) => ({ body: String(first + i), publisherkey: `k${(first + i) % 3}` }));
/** Groups the bodies by message key, in delivery order. */
export const byKey = (messages) =>
  messages.reduce((keys, m) => ({ ...keys, [m.publisherkey]: [...(keys[m.publisherkey] ?? []), m.body] }), {});
