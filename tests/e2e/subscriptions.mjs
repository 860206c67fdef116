// What the tests of topics' commands share: holdfastctl, and clients of any name.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { Client, Cluster, program, until } from "./lib.mjs";

/** A time before every message of a test. */
export const EARLY = new Date(Date.now() - 3600000).toISOString();

/** holdfastctl: its exit code and what it printed. */
export function holdfastctl(args, env = {}) {
  return new Promise((done) => execFile(program("ctl", "holdfastctl"), args, { env: { ...process.env, ...env } },
    (error, out, err) => done({ code: error?.code ?? 0, out, err })));
}

export class Topics {
  made = {}; // what create printed, by name
  node = 0; // the one that is asked

  static async up(nodes) {
    const t = new Topics();
    t.cluster = await Cluster.up({ nodes });
    await t.cluster.waitLeader();
    return t;
  }

  /** line: words with blanks between; more: words that may have blanks. */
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

  async refused(exit, words, line, ...more) {
    const r = await this.ctl(line, ...more);
    assert.match(r.err, words, line);
    assert.equal(r.code, exit, r.err);
  }

  /** A topic NAME-topic with the subscription NAME, which has these options. Gives the topic. */
  async pair(name, ...options) {
    await this.json(`topic create ${name}-topic`);
    await this.json(`subscription create ${name} --topic ${name}-topic`, ...options);
    return `${name}-topic`;
  }

  /** As a client, with the administrator's login of that name. */
  remote(name, line) {
    const { username, password } = this.made[name].logins.admin;
    return holdfastctl([...line.split(" "), "--url", this.url(name), "--ca", this.cluster.info.ca], { HOLDFAST_USERNAME: username, HOLDFAST_PASSWORD: password });
  }

  show(name) {
    return this.json(`queue show ${name}`);
  }

  url(name) {
    return new URL(name, this.cluster.info.nodes[this.node].url).href;
  }

  /** With the name's own login, unless more has another one. The reply is in loginReply. */
  async client(name, role, more = {}) {
    const c = await Client.open(this.url(name), this.cluster.ca);
    c.loginReply = await c.ask({ ...this.made[name]?.logins[role], role, queuetype: "distribute", ...more });
    return c;
  }

  /** Gives their ids. */
  async publish(topic, messages) {
    const c = await this.client(topic, "publisher");
    for (const m of messages) c.send({ durability: 1, ...m });
    const ids = [];
    while (ids.length < messages.length) ids.push((await c.reply()).id ?? assert.fail("a publish was refused"));
    await c.drop();
    return ids;
  }

  /** Takes so many messages, and answers each. */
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

  /** Kills the leader, and starts it again when the others have a new one. */
  async failOver() {
    const old = await this.cluster.waitLeader();
    await this.cluster.command("kill", String(old));
    this.node = (await this.cluster.waitLeader(old)) - 1;
    await this.cluster.command("start", String(old));
    await until(() => this.json("topic list"));
  }
}

/** Messages with the bodies "0", "1" and so on, of three keys in turn. */
export const numbered = (count, first = 0) => Array.from({ length: count }, (_, i) => ({ body: String(first + i), publisherkey: `k${(first + i) % 3}` }));
/** The bodies of each key, in their order. */
export const byKey = (messages) => messages.reduce((keys, m) => ({ ...keys, [m.publisherkey]: [...(keys[m.publisherkey] ?? []), m.body] }), {});
