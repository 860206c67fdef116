// The servers that the clients use: a Holdfast cluster with HAProxy, or RabbitMQ as a control. Both have this interface:
//
//   addresses(route)   returns the URLs for a client that connects "direct" or through "haproxy"
//   environment(urls)  returns the variables that make a program use these URLs
//   isEmpty(queue)     resolves to true if the server has no message in that queue, not even an unacknowledged one
//
// Nothing here may block after the start, because the same thread reads the output of all clients.
import { execFile, execFileSync } from "node:child_process";
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import { BALANCER, startHAProxy } from "../e2e/lib/haproxy.mjs";
import { Cluster, program, root } from "../e2e/lib/harness.mjs";
import { readLog } from "../e2e/lib/monitoring.mjs";
import { RABBITMQ_URL, configureRabbitMQ, waitForRabbitMQ } from "../frameworks/rabbitmq.mjs";
import { BUILT, LOGS, Program, log } from "./program.mjs";

const run = promisify(execFile);
const CTL = program("ctl", "holdfastctl");
const SMALL_DATA_KIB = (512 + 384) << 10; // Of a data limit, 384 MiB do not count as memory.
const withLogin = (url, { id, secret }) => url.replace("//", `//${id}:${encodeURIComponent(secret)}@`);

export class Holdfast {
  #turn = 0;

  /** Starts the servers, which run until this process exits. */
  static async start(hasJava) {
    const server = new Holdfast();
    const cluster = (server.cluster = await Cluster.up({ set: { "proxy-protocol-from": BALANCER } }));
    process.on("exit", () => server.#stop());
    server.haproxy = await startHAProxy(cluster);
    server.trustStore = `${cluster.dir}/truststore.p12`;
    const store = ["-keystore", server.trustStore, "-storepass", "changeit"];
    if (hasJava)
      execFileSync("keytool", ["-importcert", "-noprompt", "-file", cluster.info.ca, ...store], { stdio: "pipe" });
    return server;
  }

  /** Starts a single node with little memory, for a habit that fills it. */
  static async startSmall() {
    const server = new Holdfast();
    server.cluster = await Cluster.up({ nodes: 1, dataKiB: SMALL_DATA_KIB });
    process.on("exit", () => server.#stop("small-node"));
    return server;
  }

  #stop(name = "node") {
    this.haproxy?.kill();
    if (this.haproxy) writeFileSync(`${LOGS}/haproxy.log`, this.haproxy.log ?? "");
    for (const { id, dir } of this.cluster.info.nodes) copyFileSync(`${dir}/log`, `${LOGS}/${name}${id}.log`);
    this.cluster.down();
  }

  /** The direct clients take turns at the nodes. Our libraries also get the addresses of the other nodes. */
  addresses(route) {
    const { nodes } = this.cluster.info;
    const first = this.#turn++ % nodes.length;
    const hosts = route === "haproxy" ? [this.haproxy.front] : [...nodes.slice(first), ...nodes.slice(0, first)];
    return [hosts[0].amqps, hosts[0].sqs_tls, ...hosts.map(({ url }) => url)];
  }

  environment([amqp, sqs, ...websocket]) {
    const { access_key: key, ca } = this.cluster.info;
    return {
      AMQP_URL: withLogin(amqp, key),
      SSL_CERT_FILE: ca,
      NODE_EXTRA_CA_CERTS: ca,
      JDK_JAVA_OPTIONS: `-Djavax.net.ssl.trustStore=${this.trustStore} -Djavax.net.ssl.trustStorePassword=changeit`,
      HOLDFAST_URL: websocket.join(","),
      HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}`,
      HOLDFAST_CA: ca,
      // The user's own AWS configuration must not direct a program to a real account.
      ...Object.fromEntries(
        Object.keys(process.env).flatMap((name) => (/^AWS_/.test(name) ? [[name, undefined]] : [])),
      ),
      AWS_CONFIG_FILE: "/dev/null",
      AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
      AWS_ENDPOINT_URL: sqs,
      AWS_CA_BUNDLE: ca,
      AWS_DEFAULT_REGION: "us-east-1",
      AWS_ACCESS_KEY_ID: key.id,
      AWS_SECRET_ACCESS_KEY: key.secret,
    };
  }

  /** Runs holdfastctl on the first node, and resolves to its parsed output. */
  async ctl(...args) {
    return JSON.parse((await run(CTL, ["--json", "--socket", this.cluster.info.nodes[0].socket, ...args])).stdout);
  }

  async isEmpty(queue) {
    return (await this.ctl("queue", "show", queue)).messages === 0;
  }

  /** Returns the log lines of the clients that a node has cut off although it was not stopping. */
  cutOffs() {
    return this.cluster.info.nodes
      .flatMap((node) => readLog(node))
      .filter(({ event, reason }) => event === "client.cut_off" && reason !== "node")
      .map((fields) => JSON.stringify(fields));
  }

  /** Restarts the nodes with the script that operators use. */
  async restart() {
    const { dir, info } = this.cluster;
    const node = (verb) => `'${root}/deploy/local-cluster' ${verb} $NODE --dir '${dir}'`;
    const { stdout } = await run(`${root}/deploy/rolling`, [
      ...["--via", "env NODE={} sh -c", "--do", `${node("stop")} && ${node("start")}`],
      ...["--ctl", `'${CTL}' --socket '${dir}'/node$NODE/control.sock`, ...info.nodes.map(({ id }) => String(id))],
    ]);
    log("restart", stdout);
  }
}

export class RabbitMQ {
  /** Starts the server, which runs until this process exits. */
  static async start() {
    const home = mkdtempSync(`${tmpdir()}/holdfast-rabbitmq-`);
    process.on("exit", () => rmSync(home, { recursive: true, force: true, maxRetries: 5 }));
    // RabbitMQ documents that it closes the channel of a job after 30 minutes, unless this limit is raised.
    const env = configureRabbitMQ(`${BUILT}/rabbitmq/tools`, home, "consumer_timeout = 3600000\n");
    for (const name of ["epmd", "rabbitmq-server"]) new Program("rabbitmq", name, [name], env);
    await waitForRabbitMQ();
    return new RabbitMQ();
  }

  addresses() {
    return [RABBITMQ_URL];
  }

  environment([amqp]) {
    return { AMQP_URL: withLogin(amqp, { id: "guest", secret: "guest" }) };
  }

  /** AMQP cannot count unacknowledged messages, so the control relies on the reports of the clients. */
  async isEmpty() {
    return true;
  }
}
