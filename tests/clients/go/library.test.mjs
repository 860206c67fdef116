// Runs the Go library's examples and the test programs that ../compile has built. The short form builds none of them.
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { long, testExamples } from "../examples.mjs";

if (!long.skip) {
  testExamples("go", {
    readme: ["./example"],
    web: (queue) => ["./web", "-queue", queue, "-listen", "127.0.0.1:0"],
    worker: (queue) => ["./worker", "-queue", queue],
    outbox: (queue, database) => ["./outbox", "-queue", queue, "-database", database],
    loggedFailure: /ERROR .*the mail service closed the connection/,
  });
  for (const name of ["holdfast", "otelholdfast"]) {
    test(`go test ${name}`, () => void execFileSync(`./${name}.test`, { stdio: "inherit" }));
  }
}
