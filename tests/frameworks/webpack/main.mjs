import { connect } from "holdfast-mq";

const client = await connect();
await client.queue("demo").publish({ text: "x".repeat(100) });
await client.close();
