// A latency probe for the transparent-failover drill. It runs in its own process, so it measures the node's pauses
// without those of the drill's event loop. It repeatedly sets its capacity, which needs a log entry each time. It
// replies to any IPC message with its longest pause since the previous one.
import { once } from "node:events";
import { Client, sleep } from "../../e2e/lib/harness.mjs";

const [{ url, ca, login }] = await once(process, "message");
let longestMs = 0;
process.on("disconnect", () => process.exit());
process.on("message", () => {
  process.send(longestMs);
  longestMs = 0;
});
for (let client, last = performance.now(); ; await sleep(5)) {
  try {
    if (!client) {
      client = await Client.open(url, ca, { servername: "localhost" });
      await client.ask({ ...login, role: "subscriber", queuetype: "distribute", capacity: 1 });
    }
    await client.ask({ capacity: 1 });
    longestMs = Math.max(longestMs, performance.now() - last);
    last = performance.now();
  } catch {
    client?.drop();
    client = undefined;
  }
}
