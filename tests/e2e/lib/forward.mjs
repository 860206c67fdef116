// Runs `holdfastctl forward`, and HTTP endpoints that record its requests.
import { spawn } from "node:child_process";
import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { environment, home, program } from "./ctl.mjs";
import { until } from "./harness.mjs";

/** Returns the options with which holdfastctl reaches the WebSocket listeners of a cluster. */
export const remote = (cluster) => [
  ...["--url", cluster.info.nodes.map(({ url }) => new URL(url).origin).join(), "--ca", cluster.info.ca],
  ...["--key-file", join(cluster.dir, "access-key.json")],
];

let endpoints = 0;

export class Endpoint {
  /** Each has `headers`, `body`, `text`, the time `ms`, and `isClosed` for its connection. */
  requests = [];
  // An address of its own keeps other programs off the port while the endpoint is down.
  #host = `127.${1 + (process.pid % 250)}.${1 + (Math.floor(process.pid / 250) % 250)}.${++endpoints}`;
  #port = 0;
  #server;

  /**
   * Starts an endpoint for the duration of the test `t`. `respond` gets each request and its response. It returns a
   * status, or [status, headers, body], or nothing if it has dealt with the response.
   */
  static async start(t, respond, tls = undefined) {
    const endpoint = new Endpoint();
    endpoint.respond = respond;
    endpoint.#server = (tls ? https : http).createServer({ ...tls, keepAliveTimeout: 0 }, (incoming, response) =>
      buffer(incoming).then(
        (body) => endpoint.#handle(incoming, body, response),
        () => response.destroy(),
      ),
    );
    if (tls) endpoint.#host = "localhost";
    await endpoint.listen();
    endpoint.url = `${tls ? "https" : "http"}://${endpoint.#host}:${endpoint.#port}/hooks/s3cr3t-path`;
    t.after(() => endpoint.close());
    return endpoint;
  }

  async #handle({ headers, socket }, body, response) {
    const request = { headers, body, text: String(body), ms: performance.now(), isClosed: () => socket.destroyed };
    this.requests.push(request);
    const [status, fields, text] = [await this.respond(request, response)].flat();
    if (status) response.writeHead(status, fields).end(text);
  }

  async listen() {
    await once(this.#server.listen(this.#port, this.#host), "listening");
    this.#port = this.#server.address().port;
  }

  close() {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  /** Waits for at least `count` requests, and returns all. */
  received(count) {
    return until(() => this.requests.length >= count && this.requests);
  }
}

/** Starts a forwarder, which the end of the test `t` kills. The result has its `log`, and its exit `status` as a promise. */
export function forward(t, args, env = {}) {
  const child = spawn(program, ["forward", ...args], { env: environment(env), cwd: home, stdio: "pipe" });
  const forwarder = {
    log: "",
    status: once(child, "close").then(([status]) => status),
    kill: (signal) => (child.kill(signal), forwarder.status),
    logged: (pattern) => until(() => pattern.test(forwarder.log)),
  };
  child.stderr.on("data", (data) => (forwarder.log += data));
  t.after(() => forwarder.kill("SIGKILL"));
  return forwarder;
}
