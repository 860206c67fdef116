import assert from "node:assert/strict";
import { cpSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { until } from "../../e2e/lib/harness.mjs";
import { snippet, StackFixture } from "../stacks.mjs";

const API_PORT = 27210;
const fixture = new StackFixture("airflow");

test("the Celery executor runs a DAG while the first host is down", async (t) => {
  const home = `${fixture.cluster.dir}/airflow`;
  cpSync(`${fixture.directory}/orders.py`, `${home}/dags/orders.py`);
  fixture.source(snippet("Airflow", "sh"));
  Object.assign(fixture.env, {
    PATH: `${fixture.directory}/venv/bin:${process.env.PATH}`,
    AIRFLOW_HOME: home,
    AIRFLOW__CORE__LOAD_EXAMPLES: "False",
    AIRFLOW__CORE__DAGBAG_IMPORT_TIMEOUT: "300",
    AIRFLOW__API__BASE_URL: `http://127.0.0.1:${API_PORT}`,
    AIRFLOW__CELERY__OPERATION_TIMEOUT: "60", // The default of one second is too short on a busy machine.
    AIRFLOW__CELERY__SYNC_PARALLELISM: "1",
  });
  await fixture.call(["airflow", "db", "migrate"]);
  await fixture.call(["airflow", "dags", "reserialize"]);
  const start = (...args) => fixture.start(t, ["airflow", ...args], {}, "SIGTERM");
  await fixture.without(fixture.nodes[0], async () => {
    const api = start("api-server", "--host", "127.0.0.1", "--port", String(API_PORT), "--apps", "execution");
    const worker = start("celery", "worker", "--concurrency", "1", "--skip-serve-logs");
    await until(() => fetch(`${fixture.env.AIRFLOW__API__BASE_URL}/execution/health`), 600000, 1000);
    const scheduler = start("scheduler", "--skip-serve-logs");
    const invoice = await until(() => readFileSync(`${home}/invoice`, "utf8"), 600000, 1000).catch(() =>
      assert.fail([api, worker, scheduler].flatMap((program) => program.lines().slice(-40)).join("\n")),
    );
    assert.equal(invoice, "invoice for tea");
    for (const program of [scheduler, worker, api]) await program.stop();
  });
  await fixture.waitUntilEmpty("shop~default");
});
