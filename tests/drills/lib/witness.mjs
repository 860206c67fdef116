// A client in a process of its own, for the drill `stay`: its pauses are the node's, and not those of the crowd's one thread.
// It changes its capacity again and again, which takes an entry each time. To any message it answers its longest pause since the last.
import { once } from "node:events";
import { Client, sleep } from "../../e2e/lib.mjs";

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
