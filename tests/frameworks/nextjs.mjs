// The test that nextjs-15 and nextjs-16 share. It builds the site from the JavaScript library's README.
import { test } from "node:test";
import { LibraryFixture } from "./libraries.mjs";
import { codeBlocks } from "./support.mjs";

const NEXT = ["env", "NEXT_TELEMETRY_DISABLED=1", "node_modules/.bin/next"];

export function testNextjs(name) {
  const fixture = new LibraryFixture(name);
  test("the site builds without the environment, starts during an outage, and publishes", async (t) => {
    for (const code of codeBlocks("src/client/js/README.md", "Web servers", "js"))
      fixture.write(code.match(/^\/\/ (.*)/)[1], code);
    fixture.run([...NEXT, "build"]);
    const start = (port) => [...NEXT, "start", "--hostname", "127.0.0.1", "--port", String(port)];
    await (await fixture.checkStartDuringOutage(t, start, "/signups")).server.stop();
  });
}
