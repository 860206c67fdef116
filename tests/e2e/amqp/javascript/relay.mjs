// The relay of ../README.md, with rhea-promise.
import { on } from "node:events";
import { setTimeout } from "node:timers/promises";
import rhea from "rhea-promise";

const [url, inboxAddress, outboxAddress] = process.argv.slice(2);
const { hostname: host, port } = new URL(url);
const client = await new rhea.Connection({ host, port: Number(port), reconnect: false }).open();
const outbox = await client.createAwaitableSender({ target: outboxAddress });
const inbox = await client.createReceiver({ source: inboxAddress, autoaccept: false, credit_window: 0 });
const arrivals = on(inbox, "message");
inbox.addCredit(4);

for (let isStopped = false; !isStopped;) {
  const [
    {
      message: { body },
      delivery,
    },
  ] = (await arrivals.next()).value;
  if (body === "stop") isStopped = true;
  else if (typeof body === "string") await outbox.send({ body: body.toUpperCase() });
  else await outbox.send({ body: rhea.message.data_section(Buffer.from(body.content).reverse()) });
  delivery.accept();
  inbox.addCredit(1);
}

if (await Promise.race([arrivals.next(), setTimeout(200)])) throw new Error("A message arrived after stop.");
await client.close();
