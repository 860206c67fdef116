// The fixture for the hosts of Holdfast's own client libraries, such as web frameworks and bundlers.
import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { dirname, join } from "node:path";
import { root, until } from "../e2e/lib/harness.mjs";
import { Fixture } from "./support.mjs";

/** Provides the libraries from the source tree. `connection` has the environment variables that they need. */
export class LibraryFixture extends Fixture {
  constructor(name) {
    super(name, { nodes: 1 });
  }

  async setUp() {
    const { url, ca, access_key: key } = this.cluster.info;
    this.connection = {
      HOLDFAST_URL: new URL(url).origin,
      HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}`,
      HOLDFAST_CA: ca,
    };
    for (const name in this.connection) delete this.env[name];
    Object.assign(this.env, { PYTHONPATH: `${root}/src/client/python`, PYTHONDONTWRITEBYTECODE: "1" });
    const modules = join(this.directory, "node_modules");
    if (existsSync(modules)) cpSync(`${root}/src/client/js`, join(modules, "holdfast-mq"), { recursive: true });
  }

  write(path, text) {
    mkdirSync(dirname(join(this.directory, path)), { recursive: true });
    writeFileSync(join(this.directory, path), text);
  }

  /**
   * Starts the web server command(port) while the cluster is down. Checks that a POST to `path` gets the status 503,
   * and that it publishes to the queue "emails" when the cluster is back. Returns the server and its URL.
   */
  async checkStartDuringOutage(t, command, path) {
    this.ctl("queue", "declare", "emails");
    const { messages } = this.ctl("queue", "show", "emails");
    const probe = createServer().listen(0, "127.0.0.1");
    await once(probe, "listening");
    const { port } = probe.address();
    await once(probe.close(), "close");
    const url = `http://127.0.0.1:${port}`;
    const post = async () => {
      const body = JSON.stringify({ email: `${port}@example.org` });
      return (await fetch(url + path, { method: "POST", body, headers: { "content-type": "application/json" } }))
        .status;
    };
    await this.cluster.command("stop", "1");
    const server = this.start(t, command(port), this.connection, "SIGTERM");
    try {
      assert.equal(await until(post, 120000), 503, server.lines().join("\n"));
    } finally {
      await this.cluster.command("start", "1");
    }
    assert.equal(await post(), 202, server.lines().join("\n"));
    assert.equal(this.ctl("queue", "show", "emails").messages, messages + 1);
    return { server, url };
  }
}
