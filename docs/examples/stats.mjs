// Prints the queue's counters, one on each line.
import { withConnection } from "./connection.mjs";

const COLUMNS = [
  "messages",
  "publishers",
  "subscribers",
  "saved_sessions",
  "admins",
  "unacked",
  "dead_letters",
  "delayed",
  "durable",
];

await withConnection({ role: "admin" }, async ({ send, receive }) => {
  send({ cmd: "getlivestats" });
  const values = (await receive()).csv.split(",");
  for (const [i, column] of COLUMNS.entries()) console.log(`${column}=${values[i]}`);
});
