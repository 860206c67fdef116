// Tests that the commands which problems, notifications and errors advise exist, work, and affect nothing else.
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { closeAll, connect, openChannel, publish } from "../amqp091/support.mjs";
import { EXIT } from "../lib/ctl.mjs";
import { root, until } from "../lib/harness.mjs";
import { holdfastctl, numbered, Topics } from "../lib/subscriptions.mjs";

let t;
before(async () => (t = await Topics.up(1)), { timeout: 120000 });
after(async () => {
  await closeAll();
  await t?.cluster.down();
});

const commandsIn = (text) => [...text.matchAll(/'holdfastctl ([a-z][^']*)'/g)].map(([, command]) => command);

async function adviceFor(name) {
  const problems = async () => JSON.parse((await t.ctl("problems --json")).out).problems;
  return commandsIn((await until(async () => (await problems()).find(({ queue }) => queue === name))).next);
}

test("every command that the sources quote exists, with its options", async () => {
  const { commands } = JSON.parse((await holdfastctl(["help", "--all", "--json"])).out);
  const quoted = globSync(`${root}/{src,raft,cluster}/**/*.[ch]`).flatMap((file) =>
    commandsIn(readFileSync(file, "utf8").replaceAll(/"[\s\\]*\n\s*"/g, "")),
  );
  assert.ok(quoted.length > 100);
  const isValid = (line) => {
    const [noun, verb] = line.match(/^[a-z -]*/)[0].split(" ");
    const options = [...line.matchAll(/ --([a-z][a-z-]*)/g)].map(([, option]) => option);
    const fits = (c) => c.noun === noun && (!verb || !c.verb || c.verb === verb);
    return commands.some((c) => fits(c) && (line.includes('"') || options.every((o) => c.options.includes(o))));
  };
  assert.deepEqual(
    quoted.filter((line) => !isValid(line)),
    [],
  );
});

test("a refused key-mode advises only a mode that the queue accepts", async () => {
  const advised = {};
  for (const mode of ["none", "ordered", "limit", "auto"]) {
    await t.json(`queue create ${mode} key-mode=${mode}`);
    await t.publish(mode, numbered(1));
    const { code, err } = await t.ctl(`queue set ${mode} key-mode=fair`);
    assert.equal(code, EXIT.refused);
    const { note = "" } = await t.json(`queue set ${mode} key-limit=3`);
    advised[mode] = [...new Set(`${err} ${note}`.match(/key-(mode|limit)=\w+/g))];
    for (const setting of advised[mode]) await t.json(`queue set ${mode} ${setting}`);
  }
  assert.deepEqual(advised, { none: ["key-mode=auto"], ordered: ["key-limit=1"], limit: [], auto: [] });
});

test("the advice for a queue full of delayed messages leaves the waiting ones", async () => {
  await t.json("queue create later max-messages=10");
  const delayed = numbered(9).map((message) => ({ ...message, delay: 600 }));
  const [waiting, id] = await t.publish("later", [{ body: "now" }, ...delayed]);
  for (const command of await adviceFor("later"))
    await t.json(command.replace(" ID", ` ${id} --yes`).replace("=N", "=20"));
  assert.equal((await t.show("later")).messages, 9);
  await t.json(`msg get ${waiting} --queue later`);
});

test("the advice for a policy keeps its scope and priority", async () => {
  const channel = await openChannel(
    await connect(t.cluster.info.nodes[0].amqp_login, { key: t.cluster.info.access_key }),
  );
  await t.json('policy set short ^mail {"max-length":1} --apply-to classic_queues --priority -5');
  await channel.assertQueue("mail");
  for (const body of ["dropped", "kept"]) await publish(channel, "", "mail", body, { persistent: true });
  const [correct, restore] = await adviceFor("mail");
  await t.json(correct.replace("POLICY PATTERN JSON", 'short ^mail {"max-length":9}'), "--yes");
  assert.match((await t.ctl("policy list")).out, /classic_queues +-5 .*9/);
  assert.equal((await t.json(restore)).moved, 1);
});
