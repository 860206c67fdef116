// A transactional outbox. A database and a queue cannot share a transaction, so a crash between a commit and a publish
// would lose the job. This program stores the job in the same transaction as the data, and publishes it afterwards.
//
//   node outbox.js register ada@example.org    # stores a user and a job, without contacting Holdfast
//   node outbox.js relay                       # publishes the stored jobs; run it periodically
import { randomUUID } from "node:crypto";
import { connect } from "holdfast-mq";
import sqlite from "node-sqlite3-wasm";

const db = new sqlite.Database(process.env.DATABASE ?? "shop.db");
db.exec(`
  CREATE TABLE IF NOT EXISTS users (email TEXT PRIMARY KEY);
  CREATE TABLE IF NOT EXISTS outbox (position INTEGER PRIMARY KEY, id TEXT NOT NULL UNIQUE, job TEXT NOT NULL);
`);

function register(email) {
  db.exec("BEGIN");
  try {
    db.run("INSERT INTO outbox (id, job) VALUES (?, ?)", [randomUUID(), JSON.stringify({ to: email })]);
    db.run("INSERT INTO users (email) VALUES (?)", [email]);
    db.exec("COMMIT");
  } catch (error) {
    db.exec("ROLLBACK");
    throw error;
  }
}

/** Publishes the oldest jobs, deletes those that the cluster has confirmed, and returns their number. */
async function relayBatch(emails) {
  const rows = db.all("SELECT id, job FROM outbox ORDER BY position LIMIT 100");
  // If the relay crashes before it deletes a row, the next run publishes the row again. The deduplication id prevents a
  // second job, provided that the next run is within the queue's dedup-window-secs.
  const results = await emails.publishMany(rows.map(({ id, job }) => ({ body: JSON.parse(String(job)), dedupId: id })));
  for (const [i, { error }] of results.entries()) {
    if (!error) db.run("DELETE FROM outbox WHERE id = ?", [String(rows[i].id)]);
  }
  const failure = results.find(({ error }) => error);
  if (failure) throw failure.error;
  return rows.length;
}

async function relay() {
  const client = await connect();
  try {
    const emails = await client.declareQueue(process.env.QUEUE ?? "emails", { maxDeliveries: 5 });
    for (let count; (count = await relayBatch(emails)) > 0;) console.log(`published ${count} jobs`);
  } finally {
    await client.close();
  }
}

const [command, email] = process.argv.slice(2);
try {
  if (command === "register" && email) register(email);
  else if (command === "relay") await relay();
  else throw new Error("usage: node outbox.js register EMAIL | relay");
} finally {
  db.close();
}
