// The workload of livestats.test.mjs. The clients send random requests until they are stopped, and track their
// in-flight messages. Every choice is valid at any time, so a failure can be understood without a seed.
import assert from "node:assert/strict";
import { Client, sleep, until } from "./harness.mjs";

const chance = (share) => Math.random() < share;
const below = (count) => Math.floor(Math.random() * count);
const pick = (list) => list[below(list.length)];

export const LONG_DELAY = 3600;
const TRIES = 40;

/** Returns a message with a random durability. The body starts with that number, because deliveries do not include
 * it. */
function anyDurability(text) {
  const durability = below(3);
  return { body: `${durability}${text}`, durability };
}

/** A client that reconnects to another node after each failure, until it is stopped. */
class Actor {
  constructor(cluster, index) {
    Object.assign(this, { cluster, node: index % 3, isRunning: true, client: null });
    this.work = this.run();
    this.work.catch(() => {}); // stop() reports the error.
  }

  async run() {
    while (this.isRunning) {
      try {
        this.client ??= await this.connect();
        await this.act();
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error;
        await this.leave();
        this.node = (this.node + 1) % 3;
        await sleep(20);
      }
    }
    await this.comeBack();
  }

  async leave() {
    await this.client?.drop();
    this.client = null;
  }

  /** Connects if necessary, and retries while the cluster elects a leader. */
  comeBack() {
    return until(
      async () => {
        if (this.client?.closeCode !== undefined) this.client = null;
        this.client ??= await this.connect();
        return true;
      },
      60000,
      100,
    );
  }

  /** Stops the workload. The client stays connected. */
  stop() {
    this.isRunning = false;
    return this.work;
  }
}

export class Publisher extends Actor {
  connect() {
    return this.cluster.publisher({ node: this.node });
  }

  async act() {
    const count = 1 + below(20);
    if (chance(0.03)) {
      this.client.send(this.message());
      return this.leave();
    }
    await this.publish(count);
    return sleep(10);
  }

  async publish(count) {
    for (let i = 0; i < count; i++) this.client.send(this.message());
    for (let i = 0; i < count; i++) assert.equal((await this.client.reply()).status, "Success.");
  }

  message() {
    const fields = anyDurability("x".repeat(below(2000)));
    if (chance(0.3)) fields.delay = pick([1, LONG_DELAY]);
    if (chance(0.3)) fields.publisherkey = "key";
    return fields;
  }
}

export class Subscriber extends Actor {
  constructor(cluster, index, capacity) {
    super(cluster, index);
    Object.assign(this, { capacity, held: new Set() });
    this.forget();
  }

  forget() {
    Object.assign(this, { sessionid: "", mayBeGone: true, tries: 0, lastError: "no reply was lost" });
  }

  /** Logs in, and resumes the session with redelivery if there is one. A session that may no longer exist is abandoned
   * after TRIES attempts. */
  async connect() {
    this.held.clear();
    this.isLeaving = false;
    const client = await Client.open(this.cluster.info.nodes[this.node].url, this.cluster.ca);
    client.socket.on("message", () => this.trackFrame(client));
    const resume = this.sessionid ? { sessionid: this.sessionid, replay: true } : {};
    const lost = (error) => {
      // The session may have been resumed under a new id that was lost with the reply.
      this.mayBeGone = true;
      this.lastError = error.message;
      client.drop();
      throw error;
    };
    const reply = await client
      .ask(this.cluster.login("subscriber", { capacity: this.capacity, ...resume }))
      .catch(lost);
    if (reply.code === 109 && this.mayBeGone && ++this.tries > TRIES) this.forget();
    if (reply.status !== "Success.")
      throw new Error(
        `login: ${JSON.stringify(reply)}, try ${this.tries}, ${this.mayBeGone ? "may be gone" : "is there"}; ${this.lastError}`,
      );
    Object.assign(this, { sessionid: reply.sessionid, tries: 0 });
    return client;
  }

  /** Updates the in-flight set with the newest frame, and removes that frame unless it is a reply. */
  trackFrame(client) {
    const frame = client.frames.at(-1);
    if (frame.status !== undefined) {
      // The context of an ack is its message, which a frame in the same tick can deliver again.
      frame.wasHeld = frame.code !== 305 && this.held.delete(frame.context);
      return;
    }
    client.frames.pop();
    if (frame.deleted || frame.movedtodlq) {
      this.held.delete(frame.id);
    } else {
      // A durable delivery proves that the next leader knows the session, unless a logout is pending.
      if (!frame.body.startsWith("0") && !this.isLeaving) this.mayBeGone = false;
      this.held.add(frame.id);
    }
  }

  async act() {
    if (chance(0.01)) return this.leave();
    if (chance(0.005)) return this.logout();
    if (chance(0.02)) return this.change();
    const id = pick([...this.held]);
    if (id === undefined) return sleep(5);
    const reply = await this.client.ask({ id, ack: chance(0.9) ? 1 : 0, context: id });
    if (reply.code === 301) assert.ok(!reply.wasHeld, "301 for a message that it holds");
    else if (reply.code !== 305) assert.equal(reply.status, "Success.");
  }

  async logout() {
    this.mayBeGone = this.isLeaving = true; // The session's state is unknown if the reply is lost.
    await this.client.ask({ logout: true });
    this.client = null;
    this.forget();
  }

  async change() {
    this.capacity = 1 + below(30);
    assert.equal((await this.client.ask({ capacity: this.capacity })).status, "Success.");
  }
}

export class Administrator extends Actor {
  connect() {
    return this.cluster.admin({ node: this.node });
  }

  async act() {
    const isDead = chance(0.2);
    const cmd = isDead ? "getdlqmsgs" : "getmsgs";
    const { csv } = await this.client.ask({ cmd, count: 20, ...(chance(0.5) ? { after: "" } : { before: "" }) });
    const row = pick(csv.split("\n").slice(0, -1));
    if (row) {
      const reply = await this.client.ask({
        cmd: isDead ? "deldlqmsg" : pick(["delmsg", "movetodlq"]),
        id: row.split(",")[0],
      });
      assert.ok(reply.status === "Success." || [301, 413].includes(reply.code), JSON.stringify(reply));
    }
    if (chance(0.3)) await this.client.ask({ cmd: "addmsg", ...anyDurability("added") });
    await sleep(20);
  }
}
