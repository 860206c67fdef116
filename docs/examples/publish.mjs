// Publishes each argument as one message and prints its id.
import { withConnection } from "./connection.mjs";

await withConnection({ role: "publisher" }, async ({ send, receive }) => {
  for (const body of process.argv.slice(2)) {
    // With durability 2 the reply means that a majority of nodes has synced the message to disk.
    send({ body, durability: 2 });
    console.log((await receive()).id);
  }
});
