// The connection code for a queue, subscription or topic. tests/console runs these programs.
//
// A target is { name, kind, vhost, localName, originalName, addresses, publishes, consumes }. addresses maps the configuration
// key of each listener to a list of HOST:PORT. localName is the stored name without its virtual host. Only originalName,
// by which AMQP 0-9-1 clients know the target, can have characters that need escaping.

const lines = (...parts) =>
  parts
    .flat()
    .filter((part) => part !== false)
    .join("\n");

const KEY_STEM_MAX = 40;
const keyIds = new Map();

/** Returns the id for a new access key. Its random end keeps the keys of other programs and people apart. */
function keyIdFor(client, { kind, name, localName }) {
  const [random] = crypto.randomUUID().split("-");
  const program = `${client} ${kind} ${name}`;
  if (!keyIds.has(program))
    keyIds.set(program, `app-${localName.slice(0, KEY_STEM_MAX).replaceAll(".", "-")}-${random}`);
  return keyIds.get(program);
}

function keyCommand({ keyId, kind, name, publishes, consumes }) {
  const needed = [publishes && "publish", consumes && "consume", kind === "dlq" && "manage"];
  const permissions = needed.filter(Boolean).join(",");
  return `holdfastctl key create ${keyId} --allow '${name}:${permissions}'`;
}

const environment = (target, url) =>
  lines(
    keyCommand(target),
    `export HOLDFAST_URL=${url}`,
    `export HOLDFAST_ACCESS_KEY=${target.keyId}:SECRET`,
    "export HOLDFAST_CA=ca.pem",
  );

const handle = ({ consumes }) => (consumes ? "queue" : "topic");

function python(target) {
  const { name, publishes, consumes } = target;
  const variable = handle(target);
  return lines(
    "import holdfast",
    "",
    "client = holdfast.connect()",
    `${variable} = client.${variable}("${name}")`,
    publishes && `${variable}.publish({"hello": "world"})`,
    consumes
      ? [
          "",
          "def handle(message):",
          "    print(message.json())  # Returning acknowledges, and an exception retries.",
          "",
          "queue.consume(handle, concurrency=4)",
          "client.run()",
        ]
      : "client.close()",
  );
}

function javascript(target) {
  const { name, publishes, consumes } = target;
  const variable = handle(target);
  return lines(
    'import { connect } from "holdfast-mq";',
    "",
    "const client = await connect();",
    `const ${variable} = client.${variable}("${name}");`,
    publishes && `await ${variable}.publish({ hello: "world" });`,
    consumes
      ? [
          "",
          "// Returning acknowledges, and an exception retries.",
          "await queue.consume(async (message) => console.log(message.json()), { concurrency: 4 });",
          'process.once("SIGTERM", () => client.close());',
        ]
      : "await client.close();",
  );
}

// The endpoint is explicit, because older versions of boto3 ignore AWS_ENDPOINT_URL_SQS and would connect to AWS.
function sqs({ name, publishes, consumes }, url) {
  const needsIds = publishes && name.endsWith(".fifo");
  const ids = needsIds ? ', MessageGroupId="my-group", MessageDeduplicationId=str(uuid.uuid4())' : "";
  const service = consumes ? "sqs" : "sns";
  return lines(
    needsIds && "import uuid",
    "import boto3",
    "",
    `${service} = boto3.client("${service}", endpoint_url="${url}", region_name="us-east-1")`,
    consumes
      ? [
          `url = sqs.get_queue_url(QueueName="${name}")["QueueUrl"]`,
          publishes && `sqs.send_message(QueueUrl=url, MessageBody='{"hello": "world"}'${ids})`,
          "",
          "while True:",
          '    for message in sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20).get("Messages", []):',
          '        print(message["Body"])',
          '        sqs.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])',
        ]
      : [
          `arn = "arn:aws:sns:us-east-1:000000000000:${name}"`,
          `sns.publish(TopicArn=arn, Message='{"hello": "world"}'${ids})`,
        ],
  );
}

const sqsEnvironment = (target, url) =>
  lines(
    keyCommand(target),
    `export AWS_ACCESS_KEY_ID=${target.keyId} AWS_SECRET_ACCESS_KEY=SECRET`,
    url.startsWith("https") && "export AWS_CA_BUNDLE=ca.pem",
  );

function amqp(target, url) {
  const { vhost, localName, publishes, consumes } = target;
  const address = `${handle(target)}s/${localName}`;
  const inHost = vhost === "/" ? "" : `, virtual_host="vhost:${vhost}", sni="${new URL(url).hostname}"`;
  const isAddress = /^(\[.*|[\d.]+)$/.test(new URL(url).hostname);
  return lines(
    "import os",
    "from proton import Message, SSLDomain",
    "from proton.utils import BlockingConnection",
    "",
    "tls = SSLDomain(SSLDomain.MODE_CLIENT)",
    'tls.set_trusted_ca_db(os.environ["HOLDFAST_CA"])',
    isAddress && "# Proton cannot check an IP address in a certificate, so HOLDFAST_CA must be the cluster's own CA.",
    `tls.set_peer_authentication(SSLDomain.${isAddress ? "VERIFY_PEER" : "VERIFY_PEER_NAME"})`,
    'user, password = os.environ["HOLDFAST_ACCESS_KEY"].split(":", 1)',
    `url = "${url}"`,
    `connection = BlockingConnection(url, ssl_domain=tls, user=user, password=password${inHost})`,
    publishes && `connection.create_sender("${address}").send(Message('{"hello": "world"}', durable=True))`,
    consumes
      ? [
          "",
          `receiver = connection.create_receiver("${address}")`,
          "while True:",
          "    print(receiver.receive(timeout=None).body)",
          "    receiver.accept()",
        ]
      : "connection.close()",
  );
}

const amqp091 = ({ originalName, publishes, consumes }) =>
  lines(
    'import { connect } from "amqplib";',
    "",
    "const connection = await connect(process.env.AMQP_URL);",
    "const channel = await connection.createConfirmChannel();",
    publishes && [
      `const body = Buffer.from('{"hello": "world"}');`,
      consumes
        ? `channel.sendToQueue(${JSON.stringify(originalName)}, body, { persistent: true });`
        : `channel.publish(${JSON.stringify(originalName)}, "my.routing.key", body, { persistent: true });`,
      "await channel.waitForConfirms();",
    ],
    consumes
      ? [
          "",
          "await channel.prefetch(4);",
          `await channel.consume(${JSON.stringify(originalName)}, (message) => {`,
          "  console.log(message.content.toString());",
          "  channel.ack(message);",
          "});",
        ]
      : "await connection.close();",
  );

const amqp091Environment = (target, url) =>
  lines(
    keyCommand(target),
    `export AMQP_URL=${url.replace("//", `//${target.keyId}:SECRET@`)}${target.vhost === "/" ? "" : `/${target.vhost}`}`,
    "export NODE_EXTRA_CA_CERTS=ca.pem",
  );

const amqpEnvironment = (target) =>
  lines(keyCommand(target), `export HOLDFAST_ACCESS_KEY=${target.keyId}:SECRET`, "export HOLDFAST_CA=ca.pem");

// deploy/packaging/sync-project replaces this definition when the project is published.
// if unpublished: install
const CLONE = "clone=/path/to/holdfast  # The library is in no registry yet, so it comes from a clone.";
const INSTALL = {
  python: lines(CLONE, 'python3 -m venv venv && venv/bin/pip install "$clone/src/client/python"'),
  javascript: lines(CLONE, 'npm init -y && npm install "./$(npm pack --silent "$clone/src/client/js")"'),
};
// end

const ACTIVATE = ". venv/bin/activate";
const withPip = (name) => lines(`python3 -m venv venv && venv/bin/pip install ${name}`, ACTIVATE);
const AS_MODULE = "npm pkg set type=module";
const [IN_PYTHON, IN_NODE] = ["python3 app.py", "node app.js"];

const WEBSOCKET = { "websocket-listen": "wss" };

/**
 * `listeners` has the server listeners that a client can use, in order of preference, each with its URL scheme.
 * `takesList` is set if the client accepts the URLs of several nodes.
 */
const CLIENTS = {
  Python: {
    run: IN_PYTHON,
    install: lines(INSTALL.python, ACTIVATE),
    listeners: WEBSOCKET,
    takesList: true,
    setup: environment,
    code: python,
  },
  JavaScript: {
    run: IN_NODE,
    install: lines(INSTALL.javascript, AS_MODULE),
    listeners: WEBSOCKET,
    takesList: true,
    setup: environment,
    code: javascript,
  },
  SQS: {
    run: IN_PYTHON,
    install: withPip("boto3"),
    listeners: { "sqs-tls-listen": "https", "sqs-listen": "http" },
    setup: sqsEnvironment,
    code: sqs,
  },
  "AMQP 0-9-1": {
    run: IN_NODE,
    install: lines("npm init -y && npm install amqplib", AS_MODULE),
    listeners: { "amqp-tls-listen": "amqps" },
    setup: amqp091Environment,
    code: amqp091,
  },
  "AMQP 1.0": {
    run: IN_PYTHON,
    install: lines(
      "# Qpid Proton is compiled. On Debian, it needs gcc, pkg-config, python3-dev, libssl-dev and libsasl2-modules.",
      withPip("python-qpid-proton"),
    ),
    listeners: { "amqp-tls-listen": "amqps", "amqp-listen": "amqps" },
    setup: amqpEnvironment,
    code: amqp,
  },
};

export const CLIENT_NAMES = Object.keys(CLIENTS);

/** Returns the shell commands that install a client's library in a new directory. */
export const installCommands = (client) => CLIENTS[client].install;

/**
 * Returns { setup, code, run, urlCount, otherUrls } for one client. setup and run are shell commands, and run ends with
 * the name of the program's file. urlCount is the number of URLs that the client gets, and otherUrls has the
 * remaining ones. If the node has no listener for the client, returns { missing } with the configuration key that would
 * enable it.
 */
export function snippet(client, shown) {
  const target = { ...shown, keyId: keyIdFor(client, shown) };
  const { run, listeners, takesList, setup, code } = CLIENTS[client];
  const key = Object.keys(listeners).find((candidate) => target.addresses[candidate]?.length);
  if (!key) return { missing: Object.keys(listeners)[0] };
  const urls = target.addresses[key].map((address) => `${listeners[key]}://${address}`);
  const [url, ...otherUrls] = takesList ? [urls.join()] : urls;
  return {
    run,
    setup: setup(target, url),
    code: code(target, url),
    urlCount: urls.length - otherUrls.length,
    otherUrls,
  };
}
