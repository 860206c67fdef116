// A web server that publishes a job for each request. worker.js handles the jobs.
//
//   node web.js
//   curl -d '{"to": "ada@example.org"}' http://127.0.0.1:8080/emails
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { Client } from "holdfast-mq";

const MAX_REQUEST_BYTES = 10000;

// All requests share one client. It connects at its first use, so the server also starts while the cluster is down.
const client = new Client({ connectTimeoutSecs: 10 });
let emails;

/** Returns the status and the JSON body of the response. */
async function handle(request) {
  if (request.method !== "POST" || request.url !== "/emails") return { status: 404, body: { error: "not found" } };
  const isSmall = Number(request.headers["content-length"]) <= MAX_REQUEST_BYTES;
  const email = isSmall ? Object(await json(request).catch(() => null)) : {};
  if (typeof email.to !== "string") return { status: 400, body: { error: 'expected JSON with the field "to"' } };
  try {
    emails ??= await client.declareQueue(process.env.QUEUE ?? "emails", { maxDeliveries: 5 });
    // A caller that repeats its request with the same header does not create a second job.
    const id = await emails.publish(email, { dedupId: request.headers["idempotency-key"] });
    return { status: 202, body: { id } };
  } catch (error) {
    console.error(error);
    return { status: 503, body: { error: "try again later" } };
  }
}

const server = createServer(async (request, response) => {
  const { status, body } = await handle(request);
  response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
});
server.listen(Number(process.env.PORT ?? 8080), "127.0.0.1", () => {
  console.log(`listening on 127.0.0.1:${Object(server.address()).port}`);
});

for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => server.close(() => client.close()));
