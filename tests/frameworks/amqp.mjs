// The shared helpers of the Java AMQP frameworks. Their programs run with the access key, the trust store and the
// configuration from docs/guides/amqp.md, so the tests fail if the guide is wrong.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { Connection } from "../e2e/lib/amqp.mjs";
import { root, until } from "../e2e/lib/harness.mjs";
import { codeBlocks, Fixture } from "./support.mjs";

const GUIDE = "docs/guides/amqp.md";
const guide = readFileSync(`${root}/${GUIDE}`, "utf8");
const withoutIndentation = (text) => text.replace(/^ +/gm, "");

export class AmqpFixture extends Fixture {
  /** Creates the guide's access key and trust store, and sets the environment variables that the programs read. The
   * guide's host node1 is this.node, which is a follower. Call this method once, before the first program. */
  prepare() {
    const [, name, permissions] = /holdfastctl key create (\S+) --allow '(.*)'/.exec(guide);
    this.trustInJava();
    this.env.HOLDFAST_SECRET = this.ctl("key", "create", name, "--allow", permissions).secret;
    this.ctl("queue", "declare", "shop.orders", "max-deliveries=5"); // The default would take hours to reach.
    this.nodes = [this.node, ...this.cluster.info.nodes.filter((node) => node !== this.node)];
  }

  /** Writes application.properties from the guide's section with this title, with the addresses of the test cluster.
   * Also checks that the section's Java code is part of Application.java. */
  configure(title) {
    const address = (number) => new URL(this.nodes[number - 1].amqps);
    const properties = codeBlocks(GUIDE, title, "properties")
      .join("")
      .replace(/node(\d)\.example\.com:5671/g, (_, number) => address(number).host)
      .replace("node1.example.com", address(1).hostname)
      .replace(/=5671$/m, `=${address(1).port}`);
    writeFileSync(`${this.directory}/application.properties`, properties);
    const source = withoutIndentation(readFileSync(`${this.directory}/Application.java`, "utf8"));
    for (const code of codeBlocks(GUIDE, title, "java"))
      assert.ok(source.includes(withoutIndentation(code)), `Application.java lacks:\n${code}`);
  }

  /** Sends one durable text message for each body to the queue. */
  async send(queue, bodies) {
    const connection = await Connection.open(this.node.amqp);
    const sender = await connection.senderTo(queue);
    for (const body of bodies) await sender.send({ body, durable: true });
    await connection.close();
  }

  /** Removes all messages from the queue, and returns their bodies as sorted strings. */
  async takeAll(queue) {
    const connection = await Connection.open(this.node.amqp);
    const receiver = await connection.receiver(queue, { autoaccept: true });
    const bodies = [];
    for (let messages; (messages = await receiver.drain()).length > 0;)
      bodies.push(...messages.map(({ body }) => String(body.content ?? body)));
    await connection.close();
    return bodies.sort();
  }

  /** Waits until `holdfastctl queue show` reports these values for the queue. `messages` includes dead letters. */
  waitForQueue(name, expected, ms = 120000) {
    return until(
      () => {
        const queue = this.ctl("queue", "show", name);
        assert.deepEqual(
          Object.fromEntries(Object.keys(expected).map((field) => [field, queue[field]])),
          expected,
          name,
        );
        return true;
      },
      ms,
      250,
    );
  }
}
