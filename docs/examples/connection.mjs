// The WebSocket connection that the JavaScript examples share. It needs the package ws.
import { on, once } from "node:events";
import WebSocket from "ws";

/**
 * Connects to HOLDFAST_URL, logs in with `loginFields`, and calls `work({ send, receive })`.
 * receive() returns the next frame as an object, and throws if that frame reports a failure.
 * Any error is printed and sets the exit status to 1.
 */
export async function withConnection(loginFields, work) {
  const { HOLDFAST_URL: url, HOLDFAST_USERNAME: username, HOLDFAST_PASSWORD: password } = process.env;
  const websocket = new WebSocket(url);
  const closed = new AbortController();
  websocket.once("close", (code) => closed.abort(`The server closed the connection with code ${code}.`));
  const frames = on(websocket, "message", { signal: closed.signal });

  const send = (request) => websocket.send(JSON.stringify(request));
  async function receive() {
    const {
      value: [text],
    } = await frames.next();
    const frame = JSON.parse(text);
    if (frame.status === "Failure.") throw new Error(`The request failed with code ${frame.code}: ${frame.reason}`);
    return frame;
  }

  try {
    await once(websocket, "open");
    send({ queuetype: "distribute", username, password, ...loginFields });
    await receive();
    await work({ send, receive });
  } catch (error) {
    console.error(`${url}: ${error.cause ?? (error.message || error.code)}`);
    process.exitCode = 1;
  }
  websocket.close();
}
