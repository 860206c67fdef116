// The helpers of the tests that run the configurations in docs/guides/frameworks.md. The tests take the access key and
// the code from that page, and replace only its addresses, so they fail if the page is wrong.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { promisify } from "node:util";
import { printed, root, until } from "../e2e/lib/harness.mjs";
import { codeBlocks, Fixture } from "./support.mjs";

const PAGE = "docs/guides/frameworks.md";
const [KEY_COMMAND, AWS_ENVIRONMENT] = codeBlocks(PAGE, "Before you paste", "sh");
const LISTENERS = { 5671: "amqps", 9513: "sqs_tls" };

/** Returns the code block in `language` from the page's section with this title. */
export const snippet = (title, language) => codeBlocks(PAGE, title, language).join("");

/** Returns a command that runs `command` again whenever it exits, and ends it on SIGTERM. */
export const supervised = (command) => [
  "sh",
  "-c",
  `trap 'kill $!; exit' TERM; while :; do ${command} & wait $!; sleep 1; done`,
];

export class StackFixture extends Fixture {
  #balancers = {};
  #down = null;

  /** The page's node1 is this.node, which is a follower at first. Its mq is a load balancer in this process, so run
   * the programs that use it with call() or start(), which do not block. */
  async setUp() {
    this.nodes = [this.node, ...this.cluster.info.nodes.filter((node) => node !== this.node)];
    this.env.HOLDFAST_SECRET = this.ctl(...KEY_COMMAND.trim().replaceAll("'", "").split(" ").slice(1)).secret;
    this.write("ca.pem", this.cluster.ca);
    for (const port of Object.keys(LISTENERS)) this.#balancers[port] = await this.#balance(port);
  }

  liveNode() {
    return this.nodes.find((node) => node !== this.#down);
  }

  #portOf(node, port) {
    return new URL(node[LISTENERS[port]]).port;
  }

  async #balance(port) {
    const server = createServer((client) => {
      const upstream = connect(this.#portOf(this.liveNode(), port), "127.0.0.1");
      client.on("error", () => upstream.destroy()).pipe(upstream);
      upstream.on("error", () => client.destroy()).pipe(client);
      for (const socket of [client, upstream]) socket.unref();
    });
    await once(server.listen(0, "127.0.0.1").unref(), "listening");
    return server.address().port;
  }

  /** Replaces the page's hosts and ports with those of the test cluster. */
  localize(text) {
    return text.replace(/(?:mq|node(\d))\.example\.net(\D{1,16})(5671|9513)/g, (_, number, between, port) => {
      return `localhost${between}${number ? this.#portOf(this.nodes[number - 1], port) : this.#balancers[port]}`;
    });
  }

  write(file, content) {
    writeFileSync(`${this.directory}/${file}`, content);
  }

  /** Writes the code of a section to a file in the programs' directory. */
  paste(title, language, file) {
    this.write(file, this.localize(snippet(title, language)));
  }

  /** Gives all later programs the variables that a script exports, by default the environment for AWS clients. */
  source(script = AWS_ENVIRONMENT) {
    const print = `"${process.execPath}" -p "JSON.stringify(process.env)"`;
    this.env = JSON.parse(this.run(["sh", "-ec", `${this.localize(script)}${print}`])[0]);
  }

  /** Works like run(), but does not block. */
  async call([file, ...args]) {
    const options = { cwd: this.directory, env: this.env, timeout: 600000 };
    const { stdout } = await promisify(execFile)(file, args, options).catch((error) => {
      throw new Error(`${error.message}\n${error.stdout}`);
    });
    return stdout.split("\n").filter(Boolean);
  }

  /** Waits until a reply to a temporary queue that has ended is in the trash, and checks that nothing reports it. */
  async checkQuietLateReplies() {
    await until(() => this.ctl("trash", "list").bins.some(({ cause }) => cause === "unroutable"), 60000);
    for (const list of ["problems", "notifications"])
      assert.doesNotMatch(printed(list, "--socket", this.node.socket), /unroutable/);
  }

  /** Kills a node, runs `action` when the others have a leader, and starts the node again. */
  async without(node, action) {
    const { cluster } = this;
    this.#down = node;
    await cluster.command("kill", String(node.id));
    await cluster.waitLeader(node.id);
    await action();
    await cluster.command("start", String(node.id));
    this.#down = null;
  }

  /** Kills each node in turn, and thus the one that the worker uses. Each time, send(job) must send a job, for which
   * the worker must print "handled" and the job. The worker must finally have acknowledged everything in `queue`. */
  async checkFailover(worker, queue, send) {
    const check = async (job) => {
      await send(job);
      await worker.waitFor(`handled ${job}`);
    };
    await check("first");
    for (const node of this.nodes) await this.without(node, () => check(`without-${node.id}`));
    await this.waitUntilEmpty(queue);
  }
}

/** Asserts that a source file of a compiled program contains the code of a section. */
export function assertContains(file, title, language) {
  assert.ok(readFileSync(`${root}/${file}`, "utf8").includes(snippet(title, language)), `${file} differs from ${PAGE}`);
}
