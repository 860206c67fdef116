// Takes the README's screenshot of the overview, after real clients have used a cluster for a while:
//
//   node tests/console/screenshot.mjs docs/console.png [MINUTES]
//
// The charts need 20 minutes to fill. `tests/run console` installs the packages. The font is Debian's fonts-inter.
import { Cluster, sleep } from "../e2e/lib.mjs";
import { Tab, launch } from "./browser.mjs";
import { Queue } from "./clients.mjs";

const [path, minutes = 20] = process.argv.slice(2);
if (!path) throw new Error("usage: screenshot.mjs FILE.png [MINUTES]");

// `rate` is in messages per second. In the second half of the run, the rate is multiplied by `surge`, and the fraction
// `failing` of the messages is rejected.
const WORKLOADS = [
  { name: "emails", rate: 6, capacity: 20, workMs: 900, failing: 0.04 },
  { name: "image-resize", rate: 3, capacity: 8, workMs: 2000, surge: 2.6 },
  { name: "search-index", rate: 14, capacity: 50, workMs: 1200 },
  { name: "orders", rate: 4, capacity: 20, workMs: 1500 },
  { name: "payments", rate: 2, capacity: 10, workMs: 1500 },
  { name: "webhooks", rate: 5, capacity: 30, workMs: 2500 },
];

const began = Date.now();
const progress = () => (Date.now() - began) / (minutes * 60000);
let isOver = false;

async function keepBusy(cluster, { name, rate, capacity, workMs, surge = 1, failing = 0 }) {
  const queue = new Queue(cluster, "queue", name);
  const consumer = await queue.consumer(capacity);
  consumer.socket.on("message", () => {
    for (const { id } of consumer.frames.splice(0).filter((frame) => frame.body)) {
      const fails = progress() > 0.5 && Math.random() < failing;
      setTimeout(() => consumer.send(fails ? { id, ack: 0, reason: "smtp timeout" } : { id, ack: 1 }), workMs);
    }
  });
  while (!isOver) {
    const tide = 1 + 0.2 * Math.sin(10 * progress() + rate);
    await queue.publish(Math.floor(rate * tide * (progress() > 0.5 ? surge : 1) + Math.random()));
    await sleep(1000);
  }
}

async function takeScreenshot(cluster) {
  await sleep(minutes * 60000);
  const browser = await launch();
  try {
    const tab = await Tab.open(browser, cluster.info.nodes[0].admin);
    await tab.page.setViewportSize({ width: 1280, height: 700 });
    await tab.signIn(cluster.info.access_key);
    await tab.page.mouse.move(0, 0);
    await tab.page.screenshot({ path });
  } finally {
    isOver = true;
    await browser.close();
  }
}

const cluster = await Cluster.up();
try {
  cluster.ctl(1, "queue", "delete", cluster.info.queue, "--yes");
  await Promise.all([takeScreenshot(cluster), ...WORKLOADS.map((workload) => keepBusy(cluster, workload))]);
} finally {
  cluster.down();
}
