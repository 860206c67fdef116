// Checks openapi.json against the server by sending every command once. api.mjs validates the requests and replies.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, test } from "node:test";
import { Validator } from "@seriousme/openapi-schema-validator";
import { ADMIN_TOUR } from "../lib/admin_tour.mjs";
import { Api, description } from "../lib/api.mjs";
import { Cluster, program, until } from "../lib/harness.mjs";

let cluster;
let api;

before(async () => {
  cluster = await Cluster.up({ set: { "resident-bytes": 65536 } });
  api = new Api(cluster, ((await cluster.waitLeader()) % 3) + 1);
});
after(() => cluster.down());

test("the description is valid OpenAPI and is served without a key", async () => {
  const served = JSON.parse(
    (await api.fetch("GET", "/v1/openapi.json", { headers: { authorization: undefined } })).body,
  );
  assert.deepEqual(served, description);
  assert.deepEqual(await new Validator().validate(served), { valid: true });
});

test("the description has every command and option of the node", async () => {
  for (const usage of (await api.ok("command/list")).commands) {
    const [noun, verb] = usage.split(" ");
    // Backups, restores, moves, failovers and definitions use /v1/control, and the management API has its own paths.
    if (
      ["backup", "import", "migrate", "definitions", "management"].includes(noun) ||
      ["queue fence", "key export", "key import", "cluster takeover"].includes(`${noun} ${verb}`)
    )
      continue;
    const operation = description.paths[`/v1/${noun}/${verb}`]?.post;
    assert.ok(operation, usage);
    const { properties } = operation.requestBody.content["application/json"].schema;
    for (const [, option] of usage.matchAll(/--([a-z-]+)/g)) assert.ok(option in properties, `${usage}: ${option}`);
  }
});

for (const [title, part] of Object.entries(ADMIN_TOUR)) test(title, () => part(api));

test("members and the leader", async () => {
  await api.ok("cluster/invite", { id: 4, address: "127.0.0.1:1" });
  await api.ok("cluster/add", { id: 4, address: "127.0.0.1:1", standby: true });
  await until(async () => (await api.ok("cluster/remove", { id: 4 })).done);
  await api.ok("cluster/step-down", { to: api.nodeId });
});

test("an argument or setting that looks like an option is never parsed as one", async () => {
  assert.equal(await api.status("queue/create", { name: "odd", settings: { "--tier": "dev" } }), 400);
  assert.equal(await api.status("dlq/redrive", { queue: "demo", id: "--all" }), 400);
  const ctl = (verb, ...options) =>
    execFileSync(program("ctl", "holdfastctl"), [
      "queue",
      verb,
      ...options,
      "--json",
      "--socket",
      cluster.info.nodes[0].socket,
      "--",
      "--all",
    ]);
  for (const verb of ["create", "show"]) assert.equal(JSON.parse(ctl(verb)).queue, "--all");
  ctl("delete", "--yes");
});

test("every described path has succeeded at least once", () => {
  // admin_port.test.mjs tests that path.
  assert.deepEqual(
    Object.keys(description.paths).filter((path) => !Api.succeeded.has(path)),
    ["/v1/control"],
  );
});
