// The shared helpers of the framework tests. Each test file starts one cluster, and its programs connect to a follower.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { after, before } from "node:test";
import { Cluster, root, until } from "../e2e/lib/harness.mjs";

const PROGRAM_MS = 600000;

// Calls one AWS action with boto3 and prints the result as JSON. The arguments are the service, the name of the
// client's method, and the parameters as JSON.
const BOTO3_CALL = `
import boto3, json, os, sys
client = boto3.client(sys.argv[1], endpoint_url=os.environ["AWS_ENDPOINT_URL"])
print(json.dumps(getattr(client, sys.argv[2])(**json.loads(sys.argv[3]))))`;

/** Returns the code blocks in `language` from the section with this title. `page` is a path in the repository. */
export function codeBlocks(page, title, language) {
  const sections = readFileSync(`${root}/${page}`, "utf8").split(/^##+ /m);
  const section = sections.find((text) => text.startsWith(`${title}\n`));
  assert.ok(section, `${page} has no section "${title}"`);
  return [...section.matchAll(/^```(\w+)\n(.*?)^```$/gms)]
    .filter(([, name]) => name === language)
    .map(([, , code]) => code);
}

export class Fixture {
  /** Registers hooks that start a cluster before the file's tests and stop it afterwards. The programs run in the
   * directory that `install` prepared for the framework `name`. `options` are those of Cluster.up(). */
  constructor(name, options = {}) {
    this.directory = `${root}/build/frameworks/${name}`;
    before(async () => {
      this.cluster = await Cluster.up(options);
      const leader = await this.cluster.waitLeader();
      const { nodes, access_key: key } = this.cluster.info;
      this.node = nodes.find(({ id }) => id !== leader) ?? nodes[0];
      // The user's own AWS configuration must not direct a program to a real account.
      this.env = {
        ...Object.fromEntries(Object.entries(process.env).filter(([variable]) => !variable.startsWith("AWS_"))),
        AWS_CONFIG_FILE: "/dev/null",
        AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
        AWS_EC2_METADATA_DISABLED: "true",
        AWS_ENDPOINT_URL: this.node.sqs,
        AWS_REGION: "us-east-1",
        AWS_DEFAULT_REGION: "us-east-1",
        AWS_ACCESS_KEY_ID: key.id,
        AWS_SECRET_ACCESS_KEY: key.secret,
        SMQ_ENDPOINT: this.node.sqs,
        ALIBABA_CLOUD_ACCESS_KEY_ID: key.id,
        ALIBABA_CLOUD_ACCESS_KEY_SECRET: key.secret,
      };
      await this.setUp();
    });
    after(() => this.cluster?.down());
  }

  /** Lets a subclass finish its preparation when the cluster runs. */
  async setUp() {}

  /** Runs holdfastctl and returns its parsed JSON output. */
  ctl(...args) {
    return this.cluster.ctl(this.node.id, ...args);
  }

  /** Runs a command with additional environment variables, and returns the lines of its standard output. Throws an
   * error with all output if the command fails. */
  run([file, ...args], env = {}) {
    try {
      const options = {
        cwd: this.directory,
        env: { ...this.env, ...env },
        encoding: "utf8",
        stdio: "pipe",
        timeout: PROGRAM_MS,
      };
      return execFileSync(file, args, options).split("\n").filter(Boolean);
    } catch (error) {
      throw new Error(`${error.message}\n${error.stdout}`);
    }
  }

  /** Starts a command in the background, and sends it `signal` when the test `t` ends. The result's waitFor(text) waits until
   * the command has printed that text, and its count(line) returns how often the command has printed that line. Its
   * lines() returns all lines so far, and its stop() sends SIGTERM and waits for the command to exit. */
  start(t, [file, ...args], env = {}, signal = "SIGKILL") {
    const child = spawn(file, args, {
      cwd: this.directory,
      env: { ...this.env, ...env },
      stdio: ["ignore", "pipe", "pipe"],
    });
    const exited = once(child, "exit");
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (output += data));
    t.after(() => child.kill(signal));
    return {
      waitFor: (text) =>
        until(() => (assert.ok(output.includes(text), `"${text}" is missing from:\n${output}`), true), 120000),
      count: (line) => output.split("\n").filter((printed) => printed === line).length,
      lines: () => output.split("\n"),
      stop: (signal) => (child.kill(signal), exited),
    };
  }

  /** Returns the command that runs a Java class which `install` compiled. */
  java(className, ...args) {
    return ["java", "-XX:TieredStopAtLevel=1", "-cp", "classes:libraries/*", className, ...args];
  }

  /** Runs the commands in the AMQP guide that make Java programs trust the cluster's certificate. */
  trustInJava() {
    const [commands] = codeBlocks("docs/guides/amqp.md", "Trust the server's certificate", "sh");
    writeFileSync(`${this.directory}/ca.pem`, this.cluster.ca);
    rmSync(`${this.directory}/truststore.p12`, { force: true });
    this.env.JDK_JAVA_OPTIONS = this.run(["sh", "-ec", `${commands}echo "$JDK_JAVA_OPTIONS"`]).at(-1);
  }

  /** Calls an AWS action and returns its result, for example aws("sns", "list_topics"). The framework's
   * requirements.txt must install boto3. */
  aws(service, method, parameters = {}) {
    return JSON.parse(this.run(["venv/bin/python", "-c", BOTO3_CALL, service, method, JSON.stringify(parameters)])[0]);
  }

  /** Creates an SNS topic and returns its ARN. A name that ends in .fifo creates a FIFO topic. */
  createTopic(name) {
    return this.aws("sns", "create_topic", {
      Name: name,
      Attributes: name.endsWith(".fifo") ? { FifoTopic: "true" } : {},
    }).TopicArn;
  }

  /** Creates an SQS queue, subscribes it to the topic with these subscription attributes, and returns its URL. */
  createSubscribedQueue(name, topicArn, attributes = {}) {
    const { QueueUrl } = this.aws("sqs", "create_queue", {
      QueueName: name,
      Attributes: name.endsWith(".fifo") ? { FifoQueue: "true" } : {},
    });
    const { QueueArn } = this.aws("sqs", "get_queue_attributes", { QueueUrl, AttributeNames: ["QueueArn"] }).Attributes;
    this.aws("sns", "subscribe", { TopicArn: topicArn, Protocol: "sqs", Endpoint: QueueArn, Attributes: attributes });
    return QueueUrl;
  }

  /** Waits until the queues contain no messages, which shows that a consumer has acknowledged all of them. */
  async waitUntilEmpty(...queues) {
    for (const queue of queues)
      await until(() => (assert.equal(this.ctl("queue", "show", queue).messages, 0, queue), true));
  }
}
