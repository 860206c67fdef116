import assert from "node:assert/strict";
import { test } from "node:test";
import { root } from "../../e2e/lib/harness.mjs";
import { LibraryFixture } from "../libraries.mjs";
import { codeBlocks } from "../support.mjs";

const fixture = new LibraryFixture("gevent");

for (const when of ["first", "after-import", "after-use"]) {
  test(`greenlets publish, consume and query Django's database if gevent patches ${when}`, async () => {
    assert.deepEqual(fixture.run(["venv/bin/python", "greenlets.py", when], fixture.connection), ["done"]);
    await fixture.waitUntilEmpty(when);
  });
}

const gunicorn =
  (...args) =>
  (port) => ["venv/bin/gunicorn", "--worker-class", "gevent", "--bind", `127.0.0.1:${port}`, ...args];

async function checkQuietStop(server) {
  const before = server.lines().length;
  assert.deepEqual(await server.stop(), [0, null]);
  assert.doesNotMatch(server.lines().slice(before).join("\n"), /Traceback|ERROR|CRITICAL/);
}

for (const args of [[], ["--preload", "--config", "preload.conf.py"]]) {
  test(`the README's Django view starts during an outage, and can query after a publish [${args}]`, async (t) => {
    fixture.write("views.py", codeBlocks("src/client/python/README.md", "Web applications", "python")[0]);
    fixture.write("preload.conf.py", codeBlocks("src/client/python/README.md", "gevent", "python")[0]);
    const { server, url } = await fixture.checkStartDuringOutage(t, gunicorn(...args, "shop:application"), "/signups");
    assert.equal((await fetch(`${url}/query`)).status, 200);
    await checkQuietStop(server);
  });
}

test("the web example starts during an outage, and publishes with --preload", async (t) => {
  const command = gunicorn("--preload", "--pythonpath", `${root}/src/client/python/examples`, "web:app");
  await checkQuietStop((await fixture.checkStartDuringOutage(t, command, "/signups")).server);
});

test("eventlet is refused with the alternatives", () => {
  const program = "import eventlet; eventlet.monkey_patch(); import holdfast; holdfast.connect()";
  const run = () => fixture.run(["venv/bin/python", "-c", program], fixture.connection);
  assert.throws(run, /UsageError: .*eventlet.*gevent or threads/);
});
