import assert from "node:assert/strict";
import { test } from "node:test";
import { LibraryFixture } from "../libraries.mjs";

const fixture = new LibraryFixture("gevent");

for (const when of ["first", "after-import", "after-use"]) {
  test(`greenlets publish, consume and query Django's database if gevent patches ${when}`, async () => {
    assert.deepEqual(fixture.run(["venv/bin/python", "greenlets.py", when], fixture.connection), ["done"]);
    await fixture.waitUntilEmpty(when);
  });
}

test("eventlet is refused with the alternatives", () => {
  const program = "import eventlet; eventlet.monkey_patch(); import holdfast; holdfast.connect()";
  const run = () => fixture.run(["venv/bin/python", "-c", program], fixture.connection);
  assert.throws(run, /UsageError: .*eventlet.*gevent or threads/);
});
