// Plays the frames of docs/guides/websocket.md. A block of frames is played on the connection that its comment names.
import assert from "node:assert/strict";
import { on, once } from "node:events";
import { readFileSync } from "node:fs";
import WebSocket from "ws";

const UUID = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;
const TIME = /\b\d{10}\b/g;

/** The reader's terminals with websocat, and the real ids that correspond to those on the page. */
export class Terminals {
  #open = new Map();
  #ids = new Map();

  constructor(t, reader) {
    this.reader = reader;
    t.after(() => this.#open.forEach(({ socket }) => socket.terminate()));
  }

  /** A terminal that is opened again connects to the second node, as the page says. */
  async #connect(name) {
    const earlier = this.#open.get(name)?.socket;
    earlier?.terminate();
    const url = this.reader.env.HOLDFAST_URL.split(",")[earlier ? 1 : 0];
    // The leader must have saved the session, as it has by the time that a person has typed the next login.
    if (earlier)
      await this.reader.run("until holdfastctl --json consumer list drinks | grep -q '\"saved\"'; do sleep 0.1; done");
    const socket = new WebSocket(`${url}/drinks`, { ca: readFileSync(this.reader.env.HOLDFAST_CA) });
    this.#open.set(name, { socket, frames: on(socket, "message") });
    await once(socket, "open");
  }

  #fillIn(frame) {
    const withIds = frame.replace(UUID, (id) => this.#ids.get(id) ?? id);
    const { username } = JSON.parse(frame);
    const password = username && new RegExp(`${username} +password (\\S+)`).exec(this.reader.printed.join("\n"))[1];
    return withIds.replace("PASSWORD", password);
  }

  #compare(received, shown) {
    const real = received.match(UUID) ?? [];
    for (const [i, id] of (shown.match(UUID) ?? []).entries()) if (!this.#ids.has(id)) this.#ids.set(id, real[i]);
    assert.equal(received.replace(TIME, "TIME"), this.#fillIn(shown).replace(TIME, "TIME"));
  }

  async play(comment, block) {
    const [, isNew, name] = /^(new )?terminal: (.*)$/.exec(comment);
    if (isNew || !this.#open.has(name)) await this.#connect(name);
    const { socket, frames } = this.#open.get(name);
    for (const [, request, lines] of block.matchAll(/^(?:> (.*)\n)?((?:< .*\n)+)/gm)) {
      if (request) socket.send(`${this.#fillIn(request)}\n`);
      const shown = lines.match(/(?<=^< ).*/gm);
      const received = [];
      while (received.length < shown.length) received.push(String((await frames.next()).value[0]));
      // The protocol lets a delivery overtake a reply.
      received.sort((a, b) => b.includes('"status"') - a.includes('"status"'));
      shown.forEach((frame, i) => this.#compare(received[i], frame));
    }
  }
}
