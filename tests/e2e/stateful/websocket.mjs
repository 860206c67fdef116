// The WebSocket requests of the stateful fuzzer: publishers, subscribers and administrators whose connections stay open
// across steps.
import { Client } from "../lib/harness.mjs";
import { dedupId, messageKey, messageKind, subject } from "./pools.mjs";
import { toJson } from "./random.mjs";

const CLIENTS_PER_ROLE_MAX = 5;
const WRONG_PASSWORD = 107;
// The fuzzer has its own deadline for each step.
const NO_TIMEOUT_MS = 2 ** 30;

function message(random) {
  const isBinary = random.chance(0.1);
  return {
    body: isBinary ? Buffer.from(random.body()).toString("base64") : random.body(),
    ...(isBinary && { type: 2 }),
    ...random.fields(
      {
        durability: () => random.number(0, 2),
        publisherkey: () => messageKey(random),
        kind: () => messageKind(random),
        topic: () => subject(random),
      },
      0.5,
    ),
    ...random.fields(
      {
        delay: () => random.number(0, 172800),
        priority: () => random.number(1, 16),
        ttl: () => random.number(1, 4294967),
        dedupid: () => dedupId(random),
        attributes: () =>
          Object.fromEntries(
            random.list(0, random.isExtreme() ? 70 : 3, (i) => [random.text(`a${i}`, "kind"), random.text("value")]),
          ),
        context: () => random.anyValue(),
      },
      0.12,
    ),
  };
}

/** Returns a request of a queue's administrator. The admin listener accepts the same requests. */
export function adminRequest(random, pools, queue) {
  const id = () => pools.id(random, `message ${queue}`);
  const flag = () => random.chance(0.5);
  const reason = () => random.text("nack", "moved", "damaged", "attempts");
  const filters = () =>
    random.fields(
      { after: id, publisherkey: () => messageKey(random), reason, older: () => random.number(1, 3600), dryrun: flag },
      0.15,
    );
  const page = () => ({ [random.pick(["after", "before"])]: flag() ? "" : id(), count: random.number(1, 1600) });
  const date = (now = new Date()) =>
    random.isExtreme()
      ? { year: random.number(1970, 9999), month: random.number(1, 12), day: random.number(1, 31) }
      : { year: now.getUTCFullYear(), month: now.getUTCMonth() + 1, day: now.getUTCDate() };
  const timestamp = () => random.number(0, Date.now());
  const events = () =>
    random.fields({
      after: () => random.number(0, 1000),
      count: () => random.number(1, 1000),
      name: () => pools.name(random, "any"),
      from_ms: timestamp,
      to_ms: timestamp,
      subscribe: flag,
    });
  const byId = () => ({ id: id() });
  const requests = {
    getlivestats: () => random.fields({ subscribe: () => (flag() ? 0 : random.number(30, 900)) }),
    getstats: () => ({ ...date(), average: flag() }),
    getusage: () => ({ ...date(), totals: flag() }),
    getmsgs: page,
    getdlqmsgs: () => ({ ...page(), details: flag(), ...filters() }),
    addmsg: () => message(random),
    getmsg: byId,
    delmsg: byId,
    movetodlq: byId,
    getdlqmsg: byId,
    deldlqmsg: byId,
    history: byId,
    redrive: () => (flag() ? byId() : { count: random.number(1, 10000), ...filters() }),
    purge: () => ({ count: random.number(1, 10000), state: random.text("waiting", "all", "dlq"), ...filters() }),
    getcfg: () => ({}),
    setcfg: () => pools.someSettings(random, 6),
    audit: events,
    notifications: events,
  };
  const cmd = random.pick([...Object.keys(requests), "addmsg", "addmsg", "addmsg", "movetodlq", "movetodlq"]);
  return random.mutate({ cmd, ...requests[cmd]() });
}

/** Sends the frames and returns the last reply, or undefined if the server closed the connection first. */
async function send(fuzzer, client, ...frames) {
  let reply;
  for (const frame of frames) {
    const data = frame.constructor === Object ? toJson(frame) : frame;
    fuzzer.log(`${client.label}: ${data}`);
    client.socket.send(data);
  }
  for (let i = 0; i < frames.length; i++) {
    reply = await client.reply(NO_TIMEOUT_MS).catch(() => undefined);
    fuzzer.pools.collect(client.queue, reply);
  }
  return reply;
}

/** Opens a connection and logs in. Returns undefined if that fails. */
async function connect(fuzzer, random, role) {
  const { nodes, pools } = fuzzer;
  const { logins } = pools.credentials;
  const queue = random.pick(
    random
      .list(8, 8, () => pools.name(random, role === "publisher" ? "destination" : "source"))
      .filter((name) => role === "admin" || logins[`${name} ${role}`]),
  );
  if (queue === undefined) return undefined;
  const node = nodes.pick(random);
  const client = await Client.open(node.url + encodeURIComponent(Buffer.from(queue)), nodes.cluster.ca).catch(
    () => undefined,
  );
  if (!client) return undefined;
  Object.assign(client, { queue, role, label: `node ${node.id}, ${role} of ${queue}` });
  const key = fuzzer.accessKey(random);
  // An access key needs no password hash, so administrators mostly use one.
  const password = role !== "admin" || random.chance(0.2) ? logins[`${queue} ${role}`] : undefined;
  const login = {
    ...(password ?? { username: key.id, password: key.secret }),
    role,
    queuetype: role !== "admin" && random.chance(0.1) ? "copy" : "distribute",
  };
  if (role === "subscriber" && login.queuetype === "distribute") login.capacity = random.number(1, 1024);
  if (role === "subscriber" && random.chance(0.3))
    Object.assign(login, { sessionid: pools.id(random, `sessionid ${queue}`), replay: random.chance(0.5) });
  if (role === "publisher" && random.chance(0.2)) Object.assign(login, message(random));
  const reply = await send(fuzzer, client, random.mutate(login));
  // The server delays a client that repeats a wrong password, so an outdated password is used only once.
  if (reply?.code === WRONG_PASSWORD && password) delete logins[`${queue} ${role}`];
  if (!isSuccess(reply)) return void client.drop();
  fuzzer.webSockets.push(client);
  return client;
}

const isSuccess = (reply) => reply !== undefined && reply.code === undefined;

/** Returns a logged-in connection of the role, which is sometimes new, or undefined if none could be opened. */
function clientFor(fuzzer, random, role) {
  fuzzer.webSockets = fuzzer.webSockets.filter((client) => client.socket.readyState === client.socket.OPEN);
  const clients = fuzzer.webSockets.filter((client) => client.role === role);
  if (clients.length > 0 && random.chance(0.85)) return random.pick(clients);
  if (clients.length >= CLIENTS_PER_ROLE_MAX) random.pick(clients).drop();
  return connect(fuzzer, random, role);
}

/** Sends a request on an administrator's connection and returns the reply, or undefined if there was none. */
async function sendAdminRequest(fuzzer, random, request) {
  const client = await clientFor(fuzzer, random, "admin");
  return client && send(fuzzer, client, request);
}

/** Returns an ack or a nack, usually for a message that the subscriber has received. */
function settlement(random, pools, client) {
  const id = client.frames.shift()?.id ?? pools.id(random, `message ${client.queue}`);
  pools.add(`message ${client.queue}`, id);
  if (random.chance(0.4)) return { id, ack: 1 };
  return {
    id,
    ack: 0,
    ...random.fields({ retry: () => random.number(0, 604800), reason: () => random.text("failed") }),
  };
}

export function webSocketActions(fuzzer) {
  const { pools } = fuzzer;
  const action = (name, weight, role, frames) => ({
    name: `websocket ${name}`,
    weight,
    run: async (random) => {
      const client = await clientFor(fuzzer, random, role);
      return Boolean(client) && isSuccess(await send(fuzzer, client, ...frames(random, client)));
    },
  });
  return [
    action("publish", 10, "publisher", (random) =>
      random.list(1, random.pick([1, 1, 5, 40]), () => random.mutate(message(random))),
    ),
    action("publish-raw", 1, "publisher", (random) => [
      random.chance(0.5) ? random.body() : Buffer.from(random.body()),
    ]),
    action("settle", 8, "subscriber", (random, client) =>
      random.list(1, 4, () => random.mutate(settlement(random, pools, client))),
    ),
    action("capacity", 1, "subscriber", (random) => [random.mutate({ capacity: random.number(1, 1024) })]),
    action("logout", 0.5, "subscriber", () => [{ logout: true }]),
    action("admin", 8, "admin", (random, client) => random.list(1, 3, () => adminRequest(random, pools, client.queue))),
    {
      name: "websocket disconnect",
      weight: 1,
      run: async (random) => {
        const client = random.pick(fuzzer.webSockets);
        fuzzer.log(`${client?.label}: disconnect`);
        return Boolean(await client?.drop());
      },
    },
  ];
}
