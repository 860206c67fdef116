// The AMQP requests of the stateful fuzzer: connections and links that stay open across steps.
//
// The frames are well formed and their contents are extreme. The libFuzzer target fuzz-amqp covers malformed frames.
import rhea from "rhea";
import { Connection } from "../lib/amqp.mjs";
import { NAMES, dedupId, messageKey, messageKind, subject } from "./pools.mjs";

const LINKS_PER_ROLE_MAX = 5;

/** Waits until the condition is true or the endpoint has ended. The fuzzer has its own deadline for each step. */
async function waitFor(endpoint, condition) {
  while (!endpoint.error && !condition()) await endpoint.when("reply", condition).catch(() => {});
  return !endpoint.error;
}

function message(random) {
  const uint = () => random.pick([0, 1, 500, 2000, 2 ** 31, 2 ** 32 - 1]);
  const long = () =>
    rhea.types.wrap_long(
      random.isExtreme()
        ? Buffer.from(random.pick(["7fffffffffffffff", "8000000000000000", "ffffffffffffffff"]), "hex")
        : uint(),
    );
  const value = () =>
    random.pick([
      null,
      true,
      1.5,
      NaN,
      long(),
      new Date(0),
      Buffer.from("bytes"),
      [1, [2]],
      { a: { b: 1 } },
      random.text("text"),
    ]);
  const bytes = () => Buffer.from(random.body());
  return {
    body: random.pick([
      () => random.body(),
      () => random.body(),
      () => rhea.message.data_section(bytes()),
      () => rhea.message.data_sections([bytes(), bytes()]),
      value,
    ])(),
    ...random.fields(
      {
        durable: () => random.chance(0.5),
        priority: () => random.pick([0, 4, 11, 255]),
        ttl: uint,
        delivery_count: uint,
        group_id: () => messageKey(random),
        subject: () => messageKind(random),
        message_id: () => random.text("id"),
        message_annotations: () =>
          random.fields({
            "x-opt-delivery-delay": long,
            "x-opt-delivery-time": () => random.pick([long(), new Date(Date.now() + 1000)]),
            "x-opt-dedup-id": () => (random.isExtreme() ? value() : dedupId(random)),
            "x-opt-sequence-number": value,
          }),
        application_properties: () => ({
          ...random.fields({ kind: () => messageKind(random), topic: () => subject(random) }),
          ...Object.fromEntries(random.list(0, 3, (i) => [random.text(`p${i}`), value()])),
          ...Object.fromEntries(random.list(0, random.isExtreme() ? 1100 : 0, (i) => [`n${i}`, i])),
        }),
      },
      0.25,
    ),
  };
}

/** Returns an open connection, which is sometimes new, or undefined if none could be opened. */
async function connectionFor(fuzzer, random) {
  const open = fuzzer.amqpLinks.map((link) => link.connection).filter((connection) => !connection.error);
  if (open.length > 0 && random.chance(0.6)) return random.pick(open);
  const node = fuzzer.nodes.pick(random);
  const key = random.chance(0.7) ? fuzzer.accessKey(random) : undefined;
  const options = { key, ...random.fields({ max_frame_size: () => random.pick([512, 4096, 2 ** 32 - 1]) }) };
  const connection = await Connection.open(key ? node.amqp_login : node.amqp, options).catch(() => undefined);
  if (!connection) return undefined;
  connection.label = `node ${node.id}, key ${key?.id}`;
  for (const event of ["error", "protocol_error", "session_error"])
    connection.rhea.on(event, (error) => connection.end(error));
  return connection;
}

/** Returns an attached link of the role, which is sometimes new, or undefined if none could be attached. */
async function linkFor(fuzzer, random, role) {
  const ended = fuzzer.amqpLinks.filter((link) => link.error);
  fuzzer.amqpLinks = fuzzer.amqpLinks.filter((link) => !link.error);
  for (const { connection } of ended) endIfUnused(fuzzer, connection);
  const links = fuzzer.amqpLinks.filter((link) => link.role === role);
  if (links.length >= LINKS_PER_ROLE_MAX || (links.length > 0 && random.chance(0.8))) return random.pick(links);
  const connection = await connectionFor(fuzzer, random);
  if (!connection) return undefined;
  const queue = fuzzer.pools.name(random, role === "sender" ? "destination" : "source");
  const isPresettled = role === "receiver" && random.chance(0.2);
  const label = `${connection.label}, AMQP ${isPresettled ? "presettled " : ""}${role} of ${queue}`;
  fuzzer.log(`${label}: attach`);
  const attached =
    role === "sender"
      ? connection.sender(queue, NAMES.topic.includes(queue) === random.chance(0.95) ? "topics" : "queues")
      : connection.receiver(queue, isPresettled ? { snd_settle_mode: 1 } : {});
  const link = await attached.catch(() => undefined);
  if (link) fuzzer.amqpLinks.push(Object.assign(link, { role, queue, label, connection }));
  else endIfUnused(fuzzer, connection);
  return link;
}

function endIfUnused(fuzzer, connection) {
  if (!connection.error && !fuzzer.amqpLinks.some((link) => link.connection === connection)) connection.end();
}

async function transfer(fuzzer, random, link) {
  const messages = random.list(1, random.pick([1, 1, 10]), () => message(random));
  for (const content of messages)
    fuzzer.log(
      `${link.label}: transfer ${JSON.stringify(content, (_, value) => (value?.type === "Buffer" ? `${value.data.length} bytes` : value))}`,
    );
  const last = messages.map((content) => link.rhea.send(content)).pop();
  return (
    (await waitFor(link, () => last.remote_settled)) && last.remote_state?.constructor.composite_type === "accepted"
  );
}

function flow(fuzzer, random, link) {
  const credit = random.isExtreme() ? random.pick([1025, 2 ** 31 - 1, 2 ** 32 - 1]) : random.between(0, 10);
  link.rhea.drain = random.chance(0.2);
  fuzzer.log(`${link.label}: credit ${credit}, drain ${link.rhea.drain}`);
  link.rhea.add_credit(credit - link.rhea.credit);
  return true;
}

function settle(fuzzer, random, link) {
  const received = link.messages.splice(0, random.between(1, 8));
  for (const { delivery } of received) {
    const outcome = random.pick(["accepted", "rejected", "rejected", "released", "modified", undefined]);
    const fields = {
      error: { condition: "amqp:internal-error", description: random.text("failed").slice(0, 5000) },
      delivery_failed: random.chance(0.5),
    };
    fuzzer.log(`${link.label}: ${outcome ?? "settled without an outcome"}`);
    delivery.update(!outcome || random.chance(0.5), outcome && rhea.message[outcome](fields).described());
  }
  return received.length > 0 || !flow(fuzzer, random, link);
}

async function close(fuzzer, random, link) {
  const how = random.pick(["detach", "detach", "close", "disconnect"]);
  const endpoint = how === "detach" ? link : link.connection;
  fuzzer.log(`${link.label}: ${how}`);
  if (how === "disconnect") endpoint.end();
  else endpoint.rhea.close();
  return !(await waitFor(endpoint, () => false));
}

export function amqpActions(fuzzer) {
  const action = (name, weight, roles, run) => ({
    name: `amqp ${name}`,
    weight,
    run: async (random) => {
      const link = await linkFor(fuzzer, random, random.pick(roles));
      return Boolean(link) && !link.error && run(fuzzer, random, link);
    },
  });
  return [
    action("transfer", 7, ["sender"], transfer),
    action("flow", 3, ["receiver"], flow),
    action("settle", 5, ["receiver"], settle),
    action("close", 2, ["sender", "receiver"], close),
  ];
}
