// Prints the id and body of each message, and acknowledges it. Runs until it is interrupted.
import { withConnection } from "./connection.mjs";

// The capacity limits how many unacknowledged messages the server sends to this subscriber.
await withConnection({ role: "subscriber", capacity: 8 }, async ({ send, receive }) => {
  for (;;) {
    const { id, body } = await receive();
    if (body === undefined) continue; // Replies and notifications have no body.
    console.log(`${id} ${body}`);
    // Acknowledge after the work, so that the message is delivered again if this program crashes.
    send({ ack: 1, id });
  }
});
