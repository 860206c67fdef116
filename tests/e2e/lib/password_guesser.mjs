// Guesses passwords over many concurrent connections until its standard input ends. It then prints the number of
// replies with each code, where "none" counts connections that closed without a reply. It is a separate process, so
// that it does not slow the test.
//
// The argument is a JSON object with urls, ca (a file name), usernames, connections and localAddress.
import { readFileSync } from "node:fs";
import WebSocket from "ws";

const { urls, ca, usernames, connections, localAddress } = JSON.parse(process.argv[2]);
const options = { ca: readFileSync(ca), localAddress, family: 4, perMessageDeflate: false };
const counts = {};

function guess(n) {
  return new Promise((done) => {
    const socket = new WebSocket(urls[n % urls.length], options);
    let code = "none";
    socket.on("open", () =>
      socket.send(
        JSON.stringify({
          username: usernames[n % usernames.length],
          password: `guess ${n}`,
          role: "publisher",
          queuetype: "distribute",
        }),
      ),
    );
    socket.on("message", (data) => {
      code = JSON.parse(String(data)).code;
    });
    socket.on("error", () => {});
    socket.on("close", () => {
      // Report readiness only after the first guess, because the first handshakes can be slow on a busy machine.
      if (Object.keys(counts).length === 0) console.log("guessing");
      counts[code] = (counts[code] ?? 0) + 1;
      done();
    });
  });
}

let next = 0;
for (let i = 0; i < connections; i++)
  (async () => {
    for (;;) await guess(next++);
  })();
process.stdin
  .on("end", () => {
    console.log(JSON.stringify(counts));
    process.exit();
  })
  .resume();
