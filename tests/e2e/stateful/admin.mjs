// The admin commands of the stateful fuzzer.
//
// The commands and their arguments come from the OpenAPI document that the node serves, so a new command is covered
// without a change here. An argument's value is chosen by its name if this file knows the name, and otherwise by its
// type. A command is sent to the admin listener, to the control socket or over a WebSocket.
import https from "node:https";
import { EXIT_EXISTS, EXIT_NOT_FOUND, EXIT_REFUSED, EXIT_USAGE, Failure, HANG_MS, control } from "./nodes.mjs";
import { messageKey, messageKind, subject } from "./pools.mjs";
import { toJson } from "./random.mjs";
import { adminRequest } from "./websocket.mjs";

// These commands have no OpenAPI operation. They take no arguments here, and other steps or tests cover them.
const STREAM_COMMANDS = [
  "backup stream",
  "backup position",
  "cluster takeover",
  "import begin",
  "import write",
  "import finish",
  "migrate check",
  "migrate write",
  "queue fence",
  "key export",
  "key import",
  "management page",
  "management change",
  "management check",
  "management close",
];
const CONTROL_PATH = "/v1/control";
// A password hash takes about 0.1 s of CPU time, so the run earns one hash in this many steps.
const STEPS_PER_HASH = 25;

const RIGHTS = ["publish", "consume", "inspect", "manage", "admin"];
// Random steps delete these objects sooner or later. They are created again before each round.
const BASE_OBJECTS = [
  ["queue", "q1", "max-deliveries=2", "lease-secs=1"],
  ["topic", "t1"],
  ["subscription", "s1", "--topic", "t1", "max-deliveries=2"],
  ["subscription", "s2", "--topic", "t1", "key-mode=none", "max-messages=20"],
  ["key", "k1", "--force", "--allow", `*:${RIGHTS}`],
  ["key", "k2", "--force", "--allow", "*:inspect,consume"],
];
const TIMES = ["now", "1s ago", "2s ago", "10s ago", "1m ago", "2h ago"];
const EXTREME_TIMES = [
  "0s ago",
  "99999999d ago",
  "18446744073709551s ago",
  "9223372036854775807h ago",
  "-1s ago",
  "0",
  "1970-01-01T00:00Z",
  "1969-12-31T23:59:59Z",
  "0000-01-01T00:00Z",
  "9999-12-31T23:59:59.999Z",
  "2026-02-30T24:60Z",
  "1970-01-01T00:00+23:59",
  "2100-01-01",
];

function time(random) {
  if (random.isExtreme()) return random.text(...EXTREME_TIMES);
  return random.chance(0.3) ? new Date(Date.now() - random.between(0, 5000)).toISOString() : random.pick(TIMES);
}

function filter(random) {
  const terms = random.fields({
    key: () => messageKey(random),
    reason: () => random.text("nack", "moved", "damaged", "attempts"),
    older: () => random.number(1, 3600),
    text: () => random.text("failed"),
  });
  return (
    Object.entries(terms)
      .map((term) => term.join("="))
      .join(",") || "key=a"
  );
}

function accessRules(random) {
  const rule = () =>
    `${random.text("*", "*", "q*", "s*", "t1", "s1.dlq", "demo")}:${random.list(1, 4, () => random.pick(RIGHTS))}`;
  return random.list(1, random.isExtreme() ? 100 : 3, rule).join(" ");
}

function id({ random, pools, nodes, command, queue, schema }) {
  // Removing a running node would rightly end its service, so that command gets only the ids of other nodes.
  if (command.noun === "cluster")
    return command.verb === "remove" || random.chance(0.85) ? otherNodeId(random, nodes) : random.pick(nodes.all).id;
  if (schema.type === "integer")
    return random.isExtreme() ? random.number(0, 9) : pools.recent(random, `session ${queue}`, random.between(1, 12));
  return pools.id(random, ["msg", "dlq"].includes(command.noun) ? `message ${queue}` : "task");
}

function otherNodeId(random, nodes) {
  const candidate = random.number(nodes.all.length + 1, 12);
  return nodes.all.some((node) => node.id === Number(candidate)) ? 0 : candidate;
}

/** The generators of arguments, by the name of the argument. */
const ARGUMENTS = {
  id,
  name: ({ random, pools, command }) =>
    ["schedule", "exchange", "policy", "vhost"].includes(command.noun)
      ? random.text("a", "b")
      : pools.name(random, { archive: "topic", subscription: "source" }[command.noun] ?? command.noun),
  source: ({ random }) => random.text("a", "b", "amq.topic"),
  destination: ({ random, pools }) => (random.chance(0.2) ? random.text("a", "b") : pools.name(random, "queue")),
  vhost: ({ random }) => random.text("/"),
  type: ({ random }) => random.text("direct", "fanout", "topic", "headers"),
  arguments: ({ random }) => random.text("{}", '{"x-match":"any","a":[1]}', '{"alternate-exchange":"b"}'),
  pattern: ({ random }) => random.text("", "^a", "(", "(a*)*b"),
  definition: ({ random }) => random.text('{"alternate-exchange":"b"}', '{"max-length":3,"ha-mode":[]}', '{"a":1}'),
  priority: ({ random }) => random.text("0", "-1", "7"),
  queue: ({ queue }) => queue,
  "as-of": ({ random, pools, queue }) => pools.handle(random, `as_of ${queue}`),
  topic: ({ random, pools }) => pools.name(random, "topic"),
  subscription: ({ random, pools }) => pools.name(random, random.chance(0.7) ? "subscription" : "queue"),
  from: ({ random }) => time(random),
  to: ({ random, pools, schema }) =>
    schema.type === "integer" ? random.number(1, 3) : schema.examples ? time(random) : pools.name(random, "queue"),
  after: ({ random, pools, queue, schema }) =>
    schema.type === "integer" ? random.number(0, 1000) : pools.id(random, `message ${queue}`),
  settings: ({ random, pools }) => pools.someSettings(random),
  filter: ({ random }) => filter(random),
  cron: ({ random }) => random.text("* * * * *", "@daily", "0 0 29 2 */7", "* 2 * 3 0#2"),
  every: ({ random }) => random.text("1s", "3", "1h", "366d"),
  "time-zone": ({ random }) => random.text("UTC", "America/New_York", "Europe"),
  key: ({ random }) => messageKey(random),
  kinds: ({ random }) => random.list(0, 3, () => messageKind(random)).join(","),
  prefix: ({ random }) => subject(random),
  policy: ({ random }) =>
    random.text("", "{}", '{"kind":[{"exists":false}]}', '{"a":{"b":[{"numeric":[">",1]}]}}', '{"a":1}'),
  match: ({ random }) => random.text("body", "q", "1"),
  allow: ({ random }) => accessRules(random),
  address: ({ random }) => random.text("127.0.0.1:1", "127.0.0.1:2", "[::1]:1", "127.0.0.1:0", "127.0.0.1:65536"),
  file: ({ random, nodes }) => random.text(random.pick(nodes.archiveFiles()) ?? "none"),
  request: (context) =>
    context.schema.properties ? fromSchema(context) : adminRequest(context.random, context.pools, context.queue),
};

/** Returns a value of the type that context.schema describes. */
function fromSchema(context) {
  const { random, pools, schema } = context;
  if (schema.enum) return random.text(...schema.enum);
  if (schema.type === "boolean") return random.chance(0.8);
  if ([schema.type].flat().includes("integer"))
    return random.number(schema.minimum ?? 0, schema.maximum ?? random.pick([1000, 10000, 86400]));
  if (schema.type === "string") return schema.examples ? random.text(...schema.examples) : pools.name(random, "any");
  if (schema.type === "array") return random.list(0, 3, () => fromSchema({ ...context, schema: schema.items }));
  // Most commands that take a queue fail without one, although the field is optional.
  const properties = Object.entries(schema.properties ?? {});
  const isWanted = ([name]) =>
    schema.required?.includes(name) ||
    random.chance(name === "queue" || name === "subscription" ? 0.9 : properties.length > 3 ? 0.3 : 0.5);
  return Object.fromEntries(
    properties
      .filter(isWanted)
      .map(([name, property]) => [name, (ARGUMENTS[name] ?? fromSchema)({ ...context, schema: property })]),
  );
}

/** Returns an item of `definitions batch`, which has no OpenAPI operation. */
function definitionItem(random, pools) {
  const members = (...names) =>
    random.fields(Object.fromEntries(names.map((name) => [name, () => ARGUMENTS[name]({ random, pools })])));
  const queue = () => random.mutate({ ...members("settings"), dedicated: random.chance(0.3) });
  const [name, topic] = [pools.name(random, "source"), pools.name(random, "topic")];
  const [section, parent, object, definition] = random.pick([
    ["keys", "", pools.name(random, "key"), { allow: accessRules(random) }],
    ["queues", "", name, queue()],
    ["queues", "", `${name}.dlq`, members("settings")],
    ["topics", "", topic, { ...members("settings"), tags: { [random.text("a")]: random.text("", "b") } }],
    ["subscriptions", topic, name, { ...members("kinds", "prefix", "policy"), "outlives-queue": random.chance(0.3) }],
    ["schedules", name, random.text("a", "b"), { ...members("cron", "every", "key"), body: random.text("x") }],
    ["policies", "/", random.text("a", "b"), { ...members("pattern", "priority"), definition: { "ha-mode": "all" } }],
    ["vhosts", "", random.text("a", "b"), { default_queue_type: random.text("quorum") }],
  ]);
  return random.mutate({
    ...{ section, parent, name: object },
    ...random.fields({ definition: () => random.mutate(definition), planned: () => ({ [name]: queue() }) }, 0.8),
  });
}

/** The generators of the arguments of the definitions commands, by verb. */
const DEFINITIONS = {
  page: (random) => [random.text("keys", "queues", "topics", "subscriptions", "schedules", "policies", "vhosts")],
  batch: (random, pools) => [
    toJson(random.mutate({ items: random.list(1, 4, () => definitionItem(random, pools)) })),
    ...(random.chance(0.3) ? ["--dry-run"] : []),
  ],
};

/** Converts the fields of a request to the arguments of the control socket. */
function toArgv(random, command, fields) {
  const argv = [command.noun, command.verb];
  const text = (value) => (value?.constructor === Object ? toJson(value) : String(value));
  for (const [name, value] of Object.entries(fields)) {
    if (name === "settings") argv.push(...Object.entries(value).map((setting) => setting.join("=")));
    else if (!command.options.includes(name)) argv.push(text(value));
    else if (value !== false) argv.push(`--${name}`, ...(value === true ? [] : [text(value)]));
  }
  // A changed argument list could name a running node, so the membership commands keep theirs.
  if (random.isExtreme() && command.noun !== "cluster") {
    argv.splice(
      random.between(2, argv.length),
      random.between(0, 1),
      ...random.list(0, 2, () => random.pick([...argv, random.extremeText()])),
    );
  }
  return argv;
}

const SUFFIX_FACTORS = {
  ...{ ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 },
  ...{ B: 1, KB: 1e3, MB: 1e6, GB: 1e9, TB: 1e12, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 },
};

/** Returns the range that an error message states as [min, max] in the setting's own unit, or [] if it states none. */
function parseRange(error) {
  const [, min, minSuffix, max, maxSuffix] = /(\d+)([a-z]*) to (\d+)([a-z]*)/i.exec(error) ?? [];
  const unit = SUFFIX_FACTORS[/in whole ([sd])/.exec(error)?.[1]] ?? 1;
  const convert = (digits, suffix) => Number(digits) * (suffix ? SUFFIX_FACTORS[suffix] / unit : 1);
  const range = [convert(min, minSuffix), convert(max, maxSuffix)];
  return range.every(Number.isInteger) ? range : [];
}

export class Admin {
  #agent;
  #hashes = 0;

  constructor(fuzzer) {
    this.fuzzer = fuzzer;
    this.#agent = new https.Agent({ keepAlive: true, ca: fuzzer.nodes.cluster.ca });
  }

  /**
   * Sends a request to the admin listener and returns { status, text }. The status is 0 if the response was cut off.
   * If `isStream` is true, the connection is closed after the first part of the response.
   */
  request(node, key, method, path, { body, headers, isStream } = {}) {
    return new Promise((done) => {
      const { hostname, port } = new URL(node.admin);
      const options = {
        hostname,
        port,
        method,
        path,
        agent: this.#agent,
        headers: { authorization: `Bearer ${key.id}:${key.secret}`, ...headers },
      };
      const request = https.request(options, (response) => {
        let text = "";
        response
          .setEncoding("utf8")
          .on("error", () => {})
          .on("close", () => done({ status: response.complete || isStream ? response.statusCode : 0, text }));
        response.on("data", (more) => {
          text += more;
          if (isStream) request.destroy();
        });
      });
      request.setTimeout(HANG_MS, () =>
        this.fuzzer.fail(new Failure(`Node ${node.id} did not reply to ${path} within ${HANG_MS} ms.`)),
      );
      request.on("error", () => done({ status: 0, text: "" })).end(body);
    });
  }

  /** Reads the commands from a node and returns an action for each. Throws if a command cannot be covered. */
  async actions() {
    const { nodes } = this.fuzzer;
    const document = await nodes.poll(
      () => "the OpenAPI document",
      async () => {
        const { status, text } = await this.request(nodes.leader, nodes.rootKey, "GET", "/v1/openapi.json");
        return status === 200 && JSON.parse(text);
      },
    );
    const resolved = (value) =>
      JSON.parse(JSON.stringify(value), (_, part) =>
        part?.$ref
          ? resolved(
              part.$ref
                .split("/")
                .slice(1)
                .reduce((at, name) => at[name], document),
            )
          : part,
      );
    const usages = new Map(
      (await nodes.command(["command", "list"])).commands.map((usage) => [usage.split(" ", 2).join(" "), usage]),
    );
    const actions = STREAM_COMMANDS.map((name) => ({
      name,
      weight: 0.2,
      run: async (random) => (await this.#sendArgv(random, name.split(" "))).isOk,
    }));
    for (const [verb, generate] of Object.entries(DEFINITIONS)) {
      const argv = (random) => ["definitions", verb, ...generate(random, this.fuzzer.pools)];
      const run = async (random) => (await this.#sendArgv(random, argv(random))).isOk;
      actions.push({ name: `definitions ${verb}`, weight: 1.5, run });
    }
    for (const [path, { get, post, ...others }] of Object.entries(document.paths)) {
      const name = path.split("/").slice(2).join(" ");
      if (Object.keys(others).length > 0 || (post && path !== CONTROL_PATH && !usages.has(name)))
        throw new Failure(`The fuzzer cannot generate requests for ${path}. Add support in admin.mjs.`);
      if (get) actions.push({ name, weight: 0.3, run: (random) => this.#watch(random, path) });
      if (post && path !== CONTROL_PATH) actions.push(this.#action(name, path, resolved(post), usages.get(name)));
    }
    const missing = [...usages.keys()].filter((name) => !actions.some((action) => action.name === name));
    if (missing.length > 0)
      throw new Failure(
        `The fuzzer does not cover these commands: ${missing.join(", ")}. Add them to STREAM_COMMANDS in admin.mjs.`,
      );
    return actions;
  }

  #action(name, path, operation, usage) {
    const [noun, verb] = name.split(" ");
    const { schema } = operation.requestBody.content["application/json"];
    const command = { noun, verb, path, schema, options: [...usage.matchAll(/--([a-z-]+)/g)].map((match) => match[1]) };
    const createsPasswords = JSON.stringify(operation.responses[200]).includes('"password"');
    const isQuery = /^(list|show|inspect|status|self|leader|members|digest|health)$/.test(verb);
    return {
      name,
      // Objects are deleted less often than they are created, so that most of them exist.
      weight:
        name === "admin request" ? 8 : verb === "delete" || name === "cluster step-down" ? 0.3 : isQuery ? 0.5 : 1.5,
      isPossible: () => !createsPasswords || this.#hashes * STEPS_PER_HASH <= this.fuzzer.step,
      run: async (random) => {
        const reply = await this.#send(random, command);
        if (createsPasswords) this.#hashes += toJson(reply.json ?? {}).split('"password"').length - 1;
        return reply.isOk;
      },
    };
  }

  /** Sends the command with random arguments and returns { isOk, json }. */
  async #send(random, command) {
    const { nodes, pools } = this.fuzzer;
    const queue = pools.name(random, command.noun === "admin" && random.chance(0.3) ? "topic" : "source");
    const fields = fromSchema({ random, pools, nodes, command, queue, schema: command.schema });
    // A running node that loses its vote would rightly end its service.
    if (command.noun === "cluster" && nodes.all.some((node) => node.id === Number(fields.id))) delete fields.standby;
    const transport = random.pick(["https", "https", "https", "https", "control", "control"]);
    let reply;
    if (transport === "control") {
      reply = await this.#sendArgv(random, toArgv(random, command, fields));
    } else {
      const [node, key, body] = [nodes.pick(random), this.fuzzer.accessKey(random), toJson(random.mutate(fields))];
      this.fuzzer.log(`node ${node.id}, key ${key.id}: POST ${command.path} ${body}`);
      const { status, text } = await this.request(node, key, "POST", command.path, { body });
      reply = { isOk: status === 200, json: status === 200 ? JSON.parse(text) : undefined };
    }
    if (reply.isOk) pools.collect(queue, reply.json);
    return reply;
  }

  /** Sends the arguments to the control socket, or to its counterpart on the admin listener. Returns { isOk, json }. */
  async #sendArgv(random, argv) {
    const { nodes } = this.fuzzer;
    const node = nodes.pick(random);
    const isLocal = random.chance(0.7);
    this.fuzzer.log(`node ${node.id}, ${isLocal ? "control socket" : CONTROL_PATH}: ${JSON.stringify(argv)}`);
    // The fuzzer disconnects after the first line, which for a long command is a progress report.
    const result = (reply) => ({ isOk: reply?.exit === 0 || reply?.progress !== undefined, json: reply?.json });
    if (isLocal) return result(await control(node, argv));
    const { text } = await this.request(node, this.fuzzer.accessKey(random), "POST", CONTROL_PATH, {
      body: JSON.stringify({ argv }),
      isStream: true,
    });
    return result(text.includes("\n") ? JSON.parse(text.split("\n", 1)[0]) : undefined);
  }

  async #watch(random, path) {
    const node = this.fuzzer.nodes.pick(random);
    const headers = random.fields({ "last-event-id": () => String(random.number(0, 1000)) });
    this.fuzzer.log(`node ${node.id}: GET ${path} ${JSON.stringify(headers)}`);
    return (
      (await this.request(node, this.fuzzer.accessKey(random), "GET", path, { headers, isStream: true })).status === 200
    );
  }

  /** Creates those of BASE_OBJECTS that do not exist. An object of another kind that has taken the name is deleted first. */
  async createBaseObjects() {
    const { nodes, pools } = this.fuzzer;
    // Random steps can cause a permanent rejection. Before the first step it is temporary, and learnSettings() needs all objects.
    const attempt = (...argv) =>
      nodes.command(argv, EXIT_NOT_FOUND, EXIT_EXISTS, ...(this.fuzzer.step > 0 ? [EXIT_REFUSED] : []));
    for (const [noun, name, ...options] of BASE_OBJECTS) {
      const { kind } = noun === "key" ? {} : await attempt("queue", "show", name);
      if (kind === noun) continue;
      if (kind) await attempt(kind, "delete", name);
      const reply = await attempt(noun, "create", name, ...options);
      if (!reply.error) this.fuzzer.log(`created ${noun} ${name} ${options.join(" ")}`);
      pools.collect(undefined, reply);
    }
  }

  /** Learns the queue settings from the base objects, and their ranges from the leader's error messages. */
  async learnSettings() {
    const { nodes, pools } = this.fuzzer;
    for (const [noun, name] of BASE_OBJECTS.filter(([kind]) => kind !== "key")) {
      for (const [setting, initial] of Object.entries((await nodes.command([noun, "show", name])).settings)) {
        if (pools.settings.has(setting)) continue;
        const error = (await nodes.command([noun, "set", name, `${setting}=?`], EXIT_USAGE, EXIT_NOT_FOUND)).error;
        if (error.includes("is not a rate")) {
          pools.settings.set(setting, { initial, words: [initial, "1/h", "90/m", "10/s", "1000000/s"] });
          continue;
        }
        if (error.includes("is not a number of deliveries")) {
          pools.settings.set(setting, { initial, words: ["auto", "unlimited", "0", "1", "2", "5", "4294967296"] });
          continue;
        }
        const [min, max] = parseRange(error);
        const words = / of ([\w-]+(?:, [\w-]+)*,? (?:and|or) [\w-]+)/.exec(error)?.[1].split(/,? and |,? or |, /);
        if (initial !== "" && max === undefined && !words)
          throw new Failure(`The fuzzer cannot read the range of the setting ${setting} from the error "${error}".`);
        pools.settings.set(setting, { initial, min, max, words });
      }
    }
  }

  close() {
    this.#agent.destroy();
  }
}
