// A client that handles an unresponsive node as holdfast-protocol(7) recommends. It pings an idle connection, closes it
// if no reply arrives, tries the other nodes, and resumes its session if it has received a message.
import { setTimeout as sleep } from "node:timers/promises";
import { WebSocket } from "../../../e2e/lib/ws.mjs";

const QUIET_MS = 2000; // The idle time before a ping.
const DEAD_MS = 2000; // The time limit for a reply to the ping.
const REFUSED_MS = 5000; // How long to retry a resume that fails with error 109.
const PAUSE_MS = 500;

export class ResumingClient {
  #going = true;
  #socket = null;
  #at;
  #session = null; // The latest session id, if the session has received a message.
  #refusedSince = 0;

  /** urls lists all nodes, and first is the index of the first one to try. onFrame(frame, send) receives every frame
   * after the login reply. */
  constructor({ urls, first, ca, login, onOpen = () => {}, onFrame }) {
    Object.assign(this, { urls, ca, login, onOpen, onFrame });
    this.#at = first;
    this.over = this.#live();
  }

  stop() {
    this.#going = false;
    this.#socket?.close();
    return this.over;
  }

  async #live() {
    while (this.#going) {
      const how = await this.#connect();
      if (how === "refused")
        await sleep(PAUSE_MS); // Retries on the same node.
      else if (how !== "over") this.#at = (this.#at + 1) % this.urls.length;
      if (how === "failed") await sleep(PAUSE_MS / 10);
    }
  }

  #fields() {
    const { capacity, ...login } = this.login;
    if (this.#session) return { ...login, sessionid: this.#session, replay: true };
    return capacity ? { ...login, capacity } : login;
  }

  /** Runs one connection. Resolves to "failed" (before the login), "refused" (error 109), "silent" (ping timeout) or
   * "over". */
  #connect() {
    return new Promise((done) => {
      const socket = new WebSocket(this.urls[this.#at], {
        ca: this.ca,
        servername: "localhost",
        handshakeTimeout: QUIET_MS + DEAD_MS,
      });
      const send = (value) => socket.readyState === WebSocket.OPEN && socket.send(JSON.stringify(value));
      let how = "failed";
      let session = null;
      let heard = Date.now();
      let asked = 0;
      const watch = setInterval(() => {
        const now = Date.now();
        if (socket.readyState !== WebSocket.OPEN) return;
        if (asked && now - asked >= DEAD_MS) {
          how = "silent";
          socket.terminate();
        } else if (!asked && now - heard >= QUIET_MS) {
          asked = now;
          socket.ping();
        }
      }, 100);
      const hear = () => {
        heard = Date.now();
        asked = 0;
      };
      this.#socket = socket;
      socket.on("open", () => {
        hear();
        send(this.#fields());
      });
      socket.on("ping", hear);
      socket.on("pong", hear);
      socket.on("error", () => {});
      socket.on("close", () => {
        clearInterval(watch);
        done(how);
      });
      socket.on("message", (data) => {
        hear();
        const frame = JSON.parse(String(data));
        if (how === "over") {
          if (frame.body !== undefined) this.#session = session;
          this.onFrame(frame, send);
        } else if (frame.status === "Success.") {
          how = "over";
          session = frame.sessionid ?? null;
          if (this.#session) this.#session = session; // A resumed session has a new id.
          this.#refusedSince = 0;
          this.onOpen(send);
        } else if (frame.code === 109) {
          how = "refused";
          this.#refusedSince ||= Date.now();
          if (Date.now() - this.#refusedSince < REFUSED_MS) return;
          this.#session = null;
          this.#refusedSince = 0;
        }
      });
    });
  }
}
