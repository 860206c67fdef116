// Tests what the console's visitors read while the cluster has no quorum, and that their pages recover.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Api } from "../e2e/lib/api.mjs";
import { Cluster, until } from "../e2e/lib/harness.mjs";
import { NO_QUORUM, Tab, WAIT_MS, launch } from "./browser.mjs";

/** @type {(tab: Tab, hidden: boolean) => Promise<void>} */
const setHidden = ({ page }, hidden) =>
  page.evaluate((value) => {
    Object.defineProperty(document, "hidden", { value, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, hidden);

test("every visitor reads that the node has no peers, and gets in when one returns", async (t) => {
  const cluster = await Cluster.up();
  t.after(() => cluster.down());
  const browser = await launch();
  t.after(() => browser.close());
  const { admin } = cluster.info.nodes[2];
  const [hidden, newcomer, guesser] = await Promise.all([1, 2, 3].map(() => Tab.open(browser, admin)));
  await hidden.signIn(cluster.info.access_key);
  await cluster.command("kill", "1");
  await hidden.sees(/Node 1 .* is unreachable.* 1 problem needs attention/);
  const downSince = async () =>
    (await new Api(cluster, 3).ok("overview/show")).problems.find(({ node }) => node === 1).since_ms;
  const killedBy = Date.now();
  await setHidden(hidden, true);
  await cluster.command("kill", "2");
  await until(() => cluster.run("logs", "3").includes("keys.suspended"), WAIT_MS, 500);

  await newcomer.submitKey(cluster.info.access_key);
  await newcomer.sees(NO_QUORUM);
  await newcomer.examineIfFull("sign-in-no-quorum");
  await guesser.submitKey({ id: "local", secret: "wrong" });
  await guesser.sees(NO_QUORUM);
  await setHidden(hidden, false);
  await hidden.sees(NO_QUORUM);
  await hidden.sees("The current state of the cluster is unknown");
  assert.doesNotMatch(await hidden.text(), /2 of|two of|is unreachable|another node/i);
  await hidden.examineIfFull("no-quorum");
  await hidden.page.reload();
  await hidden.sees(NO_QUORUM);

  await cluster.command("start", "2");
  for (const tab of [hidden, newcomer]) {
    await tab.isLive();
    assert.doesNotMatch(await tab.text(), NO_QUORUM);
  }
  // The leader has either just started or just taken over, and each has seen only a part of the outage.
  for (let round = 0; round < 2; round++) {
    await until(async () => (await downSince()) < killedBy + 4000);
    const leader = await cluster.waitLeader();
    if (round === 0)
      await until(() => cluster.ctl(leader, "cluster", "step-down")).then(() => cluster.waitLeader(leader));
  }
  await guesser.sees("The key id or secret is incorrect");
  assert.deepEqual(
    [hidden, newcomer, guesser].flatMap(({ errors }) => errors),
    [],
  );
});
