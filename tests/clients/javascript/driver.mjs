// The JavaScript library's driver for scenarios.json. ../README.md specifies its interface.
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { HoldfastError, connect, reject } from "holdfast";

const [job, ...pairs] = process.argv.slice(2);
const args = Object.fromEntries(pairs.map((pair) => pair.split(/=(.*)/)));
const number = (name) => args[name] && Number(args[name]);
const emit = (event, fields = {}) => process.stdout.write(JSON.stringify({ event, ...fields }) + "\n");
let isStopped = false;

function failure(error) {
  if (!(error instanceof HoldfastError)) throw error;
  return { code: error.code, reason: error.reason };
}

/** @param {import("holdfast").Queue} queue */
async function publish(queue) {
  const results = [];
  for (const [n, line] of readFileSync(args.bodies, "utf8").split("\n").slice(0, -1).entries()) {
    await queue.ready();
    if (isStopped) break;
    const result = queue.publish(args.hex ? Buffer.from(line, "hex") : line, {
      key: args.key,
      attributes: args.attribute && Object.fromEntries([args.attribute.split(":")]),
      traceparent: args.traceparent,
      delay: number("delay"),
      ttl: number("ttl"),
      durability: /** @type {0 | 1 | 2} */ (number("durability")),
      priority: number("priority"),
      dedupid: args.dedupid,
      kind: args.kind,
      topic: args.topic,
      signal: args.timeout && AbortSignal.timeout(number("timeout") * 1000),
    });
    emit("accepted", { n });
    results.push(
      result.then(
        (id) => emit("published", { n, id }),
        (error) => emit("failed", { n, ...failure(error) }),
      ),
    );
  }
  await Promise.all(results);
}

/** @param {import("holdfast").Message} message */
async function handle({ body, receivedAt, acceptedAt, ...rest }) {
  const content = typeof body === "string" ? { body } : { hex: Buffer.from(body).toString("hex") };
  emit("message", { ...rest, ...content, receivedAt: receivedAt.getTime() / 1000, acceptedAt: acceptedAt?.getTime() });
  const text = content.body ?? "";
  while (text.startsWith("wait") && !existsSync(args.gate)) await sleep(20);
  if (text.startsWith("fail") && rest.deliveries < 3) throw new Error(text);
  if (text.startsWith("reject")) throw reject(text);
}

try {
  const queue = await connect(args.urls.split(","), {
    login: args.login,
    ca: args.ca,
    listener: ({ type, error }) => emit(type, { reason: error?.message }),
    connectTimeout: number("connect-timeout"),
    outageTimeout: number("outage-timeout"),
    closeTimeout: number("close-timeout"),
    maxPending: number("max-pending"),
  });
  const cancel = new AbortController();
  await Promise.race([
    new Promise((resolve) => process.on("SIGTERM", args.cancel ? () => cancel.abort() : resolve)),
    job === "publish"
      ? publish(queue)
      : queue.consume(
          { capacity: number("capacity"), retryDelay: number("retry-delay"), signal: cancel.signal },
          handle,
        ),
  ]);
  isStopped = true;
  emit("closed", await queue.close().then(() => ({}), failure));
} catch (error) {
  emit("error", failure(error));
}
