// Follows the WebSocket guide and the tutorial on the cluster on which tests/systems/paste has run the README's blocks.
// HF_TEST_SHELLS has the user's shell for each of the two, in the form that `Reader` takes.
import { test } from "node:test";
import { Terminals } from "../e2e/lib/terminals.mjs";
import { LESSONS, Reader } from "../e2e/lib/transcript.mjs";

const shells = JSON.parse(process.env.HF_TEST_SHELLS);

test("the WebSocket guide works after the README", async (t) => {
  const reader = new Reader(t, "python", shells.guide);
  const terminals = new Terminals(t, reader);
  await reader.follow("docs/guides/websocket.md", undefined, (comment, block) => terminals.play(comment, block));
});

test("the tutorial works after the README and the guide", async (t) => {
  const reader = new Reader(t, "python", shells.tutorial);
  for (const lesson of LESSONS) await reader.follow(lesson);
});
