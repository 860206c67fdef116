// A worker process for dispatch.test.mjs. It consumes over WebSocket or AMQP, and reports what it receives to its parent.
//
// The job "crash" kills the process, and a job whose body starts with "keep" is never settled. Any other job is acked
// after a time in which the worker receives the rest of its prefetch.
const { protocol, node, ca, key, queue, capacity } = JSON.parse(process.argv[2]);
const JOB_MS = 200;

function run(body, ack) {
  process.send({ body }, () => body === "crash" && process.kill(process.pid, "SIGKILL"));
  if (body !== "crash" && !body.startsWith("keep")) setTimeout(ack, JOB_MS);
}

process.on("disconnect", () => process.exit());
if (protocol === "amqp") {
  const { Connection } = await import("./amqp.mjs");
  const connection = await Connection.open(node.amqp);
  connection.rhea.on("connection_error", () => process.exit(1));
  const { rhea: receiver } = await connection.receiver(queue);
  receiver.on("message", ({ message, delivery }) =>
    run(message.body, () => (delivery.accept(), receiver.add_credit(1))),
  );
  receiver.on("settled", ({ delivery }) => process.send({ settledWithoutState: !delivery.remote_state }));
  receiver.add_credit(capacity);
  process.send({ isReady: true });
} else {
  const { WebSocket } = await import("./ws.mjs");
  const socket = new WebSocket(node.url + queue, { ca });
  const send = (request) => socket.send(JSON.stringify(request));
  const login = { username: key.id, password: key.secret, role: "subscriber", queuetype: "distribute", capacity };
  socket.on("open", () => send(protocol === "extended" ? { ...login, extended: true } : login));
  socket.on("message", (data) => {
    const frame = JSON.parse(data);
    if (frame.body !== undefined) run(frame.body, () => send({ id: frame.id, ack: 1 }));
    else process.send(frame.sessionid ? { isReady: true } : frame);
  });
}
