// Runs a job system with 20 queues through an incident, so that the console has something realistic to show. After a
// calm period, workers begin to fail, hang and fall behind, an operator pauses a queue, and finally the leader is killed.
import { randomUUID } from "node:crypto";
import { sleep } from "../e2e/lib/harness.mjs";
import { Queue } from "./clients.mjs";

const random = (max) => Math.floor(Math.random() * max);
const retry = (reason) => ({ ack: 0, retry: true, reason });
const reject = (reason) => ({ ack: 0, reason });
const sometimes = (share, outcome) => () => Math.random() < share && outcome();

// `rate` is in messages per second, and `surge` multiplies it during the incident. During the incident, fail() can return
// a nack for a message, the first worker of a queue with `hangs` stops replying, and all workers of a queue with
// `leaves` log out.
const WORKLOADS = [
  {
    name: "payments",
    rate: 2,
    workers: 3,
    fail: () => retry(`ConnectionError: gateway 10.0.3.${random(9)}:443 refused charge ${random(1e6)}`),
  },
  {
    name: "emails",
    rate: 3,
    workers: 2,
    fail: sometimes(0.05, () =>
      reject(
        random(4) ? `SMTPError: mailbox ${random(1e5)} is unavailable` : `KeyError: template ${randomUUID()} not found`,
      ),
    ),
  },
  { name: "image-resize", rate: 1.5, workers: 2, workMs: 3000, surge: 3.5 },
  { name: "video-transcode", rate: 0.4, workers: 2, workMs: 12000, hangs: true },
  {
    name: "webhooks",
    rate: 2,
    workers: 2,
    fail: sometimes(0.02, () => reject(`HTTPError: 410 Gone from endpoint ${random(900)}`)),
  },
  {
    name: "invoices",
    rate: 0.5,
    fail: sometimes(0.08, () => reject(`ValueError: customer ${random(1e4)} has no address`)),
  },
  { name: "sms", rate: 0.5, fail: sometimes(0.08, () => reject(`ValueError: invalid number +49${random(1e9)}`)) },
  { name: "exports", rate: 0.3, leaves: true },
  { name: "reports", rate: 0.2, leaves: true },
  { name: "crm-sync", rate: 1, isPaused: true },
  { name: "thumbnails", rate: 1, leaves: true, settings: ["max-messages=200"] },
  { name: "search-index", rate: 4, workers: 3 },
  { name: "orders", rate: 2, workers: 2 },
  { name: "reminders", rate: 0.4, delay: 3600 },
  { name: "push", rate: 2 },
  { name: "fraud-checks", rate: 1 },
  { name: "shipping-labels", rate: 0.5 },
  { name: "cleanup", rate: 0 },
  { name: "analytics", rate: 2, topic: "events" },
  { name: "audit-trail", rate: 0, topic: "events" },
];

/** Starts the workloads. Resolves after `minutes`, and the workloads then continue until the cluster stops. */
export async function runIncident(cluster, minutes) {
  let isIncident = false;
  const { secret } = cluster.ctl(1, "key", "create", "workers", "--allow", "*:consume");

  async function work(queue, index, { workMs = 600, fail, hangs, leaves }) {
    const consumer = await queue.client("subscriber", {
      username: "workers",
      password: secret,
      capacity: 4,
      clientname: `${queue.name}-${randomUUID().slice(0, 5)}:${7 + index}`,
      clientlibrary: "holdfast-python/0.1.0",
    });
    let hasLeft = false;
    consumer.onFrames(({ id, body }) => {
      if (!body || hasLeft || (isIncident && hangs && index === 0)) return;
      hasLeft = isIncident && leaves;
      if (hasLeft) consumer.send({ logout: true });
      else setTimeout(() => consumer.send({ id, ...((isIncident && fail?.()) || { ack: 1 }) }), workMs);
    });
  }

  async function publish(queue, { rate, surge = 1, delay = 0 }) {
    const publisher = await queue.client("publisher");
    publisher.onFrames(() => {});
    for (let second = 0; !publisher.closeCode; second++) {
      const tide = 1 + 0.2 * Math.sin(second / 40 + rate);
      for (let n = Math.floor(rate * tide * (isIncident ? surge : 1) + Math.random()); n > 0; n--) {
        const job = { order: random(1e6), customer: { id: random(1e4), plan: "team" }, items: ["A-12", "B-7"] };
        publisher.send({ body: JSON.stringify(job), delay, durability: 1 });
      }
      await sleep(1000);
    }
  }

  // The clients connect to node 1, which must survive.
  await cluster.leadBy(3);
  cluster.ctl(1, "queue", "delete", cluster.info.queue, "--yes");
  const events = new Queue(cluster, "topic", "events");
  for (const workload of WORKLOADS) {
    const { name, topic, workers = 1, settings = [] } = workload;
    const queue = topic
      ? new Queue(cluster, "subscription", name, "--topic", topic)
      : new Queue(cluster, "queue", name, "dispatch=round-robin", ...settings);
    for (let index = 0; index < workers; index++) await work(queue, index, workload);
    publish(topic ? events : queue, workload);
  }
  await sleep(0.3 * minutes * 60000);
  isIncident = true;
  for (const { name } of WORKLOADS.filter(({ isPaused }) => isPaused)) cluster.ctl(1, "queue", "pause", name);
  await sleep(0.4 * minutes * 60000);
  await cluster.command("kill", "3");
  await sleep(0.3 * minutes * 60000);
}
