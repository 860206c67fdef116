// Sends each admin command, except those that change the members or the leader, through a node's admin port. The tour
// can be repeated in one cluster, which needs a resident-bytes of 65536.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { until } from "./harness.mjs";

/** The parts of the tour by title. Each takes an Api. `isMixed` omits the commands that a released build lacks. */
export const ADMIN_TOUR = {
  async "queues, messages and sessions"(api, { isMixed } = {}) {
    const queue = "demo";
    await api.ok("queue/create", { name: "other", tier: "dev", settings: { "max-messages": 100 } });
    await api.ok("queue/declare", {
      name: "other",
      tier: "standard",
      settings: { "max-messages": 7, dispatch: "round-robin" },
    });
    await api.ok("queue/set", { name: "other", settings: { "max-messages": 50, "dead-letter-queue": queue } });
    assert.deepEqual((await api.ok("queue/tag", { name: queue, tags: { 'a "b"': "c", d: "" } })).tags, {
      'a "b"': "c",
      d: "",
    });
    assert.deepEqual((await api.ok("queue/untag", { name: queue, tag: "d" })).tags, { 'a "b"': "c" });
    await api.administer(queue, { cmd: "addmsg", body: "x", jobid: "a" });
    await api.ok("job/reschedule", { queue, job: "a", delay: 60 });
    await api.ok("job/show", { queue, job: "a" });
    await api.ok("job/cancel", { queue, job: "a" });
    const id = await api.addDeadLetter(queue);
    await api.ok("msg/history", { queue, id });
    await api.ok("msg/outcomes", { queue });
    await api.ok("msg/inspect", { id });
    await api.ok("msg/search", { queue, state: "dead" });
    if (!isMixed) await api.ok("msg/find", { text: id });
    assert.equal((await api.ok("dlq/groups", { queue })).top.length, 1);
    await api.ok("dlq/redrive", { queue, id });
    await api.addDeadLetter(queue);
    const subscriber = await api.cluster.subscriber(1, { node: api.nodeId - 1 });
    await subscriber.message();
    await api.ok("queue/inspect", { name: queue });
    await api.ok("stats/history", { queue, range: "month" });
    await api.ok("queue/explain", { name: queue });
    await until(async () => (await api.ok("problem/list")).problems.length > 0);
    assert.equal((await api.ok("dlq/purge", { queue, "dry-run": true })).purged, 1);
    await api.ok("dlq/redrive", { queue, count: 1, filter: "reason=moved" });
    await api.ok("consumer/end", { queue, id: (await api.ok("consumer/list", { queue })).sessions[0].session });
    await subscriber.closed;
    for (let i = 0; i < 40; i++) await api.administer(queue, { cmd: "addmsg", body: "slowly", durability: 1 });
    await api.ok("msg/promote", { queue, all: true });
    const { task: run } = await api.ok("msg/move", { queue, to: "other", rate: 1 });
    await api.ok("task/cancel", { id: run });
    await api.ok("task/show", { id: run });
    for (const name of ["task/list", "queue/list", "login/list", "overview/show"]) await api.ok(name);
    // The reply has no bins in format version 1.
    for (const bin of (await api.ok("msg/purge", { queue, all: true })).bins?.slice(-1) ?? []) {
      await api.ok("trash/list", { queue });
      await api.ok("trash/restore", { bin, "dry-run": true });
      await api.ok("trash/restore", { bin, to: "other", count: 1 });
      await api.ok("trash/delete", { queue, all: true, "dry-run": true });
    }
    await api.ok("login/rotate", { queue: "other", role: "admin", keep: 10 });
    await api.ok("queue/show", { name: "other" });
    await api.ok("queue/delete", { name: "other" });
  },

  async policies(api) {
    const policy = { name: "short", vhost: "tour" };
    await api.ok("vhost/set", { name: "tour", "default-queue-type": "quorum" });
    await api.ok("policy/set", { ...policy, pattern: "^a", definition: '{"max-length":1}', priority: "-1" });
    for (const noun of ["vhost", "policy"]) await api.ok(`${noun}/list`);
    for (const verb of ["show", "delete"]) await api.ok(`policy/${verb}`, policy);
    await api.ok("vhost/delete", { name: "tour" });
  },

  async schedules(api) {
    const name = "nightly";
    await api.ok("queue/declare", { name });
    await api.ok("schedule/create", { name, queue: name, every: "1d", body: "x" });
    await api.ok("schedule/declare", { name, queue: name, cron: "@yearly", body: "x", key: "k" });
    await api.ok("schedule/set", { name, "time-zone": "Europe/Berlin" });
    await api.ok("schedule/list");
    for (const verb of ["pause", "run", "resume", "show", "delete"]) await api.ok(`schedule/${verb}`, { name });
    await api.ok("queue/delete", { name });
  },

  async "topics, replays and archives"(api, { isMixed } = {}) {
    await api.ok("topic/create", { name: "news" });
    await api.ok("topic/set", { name: "news", settings: { "archive-days": 2 } });
    await api.ok("topic/tag", { name: "news", tags: { team: "a" } });
    await api.ok("topic/untag", { name: "news", tag: "team" });
    for (let i = 0; i < 40; i++)
      await api.administer("news", {
        cmd: "addmsg",
        body: "story",
        durability: 1,
        publisherkey: "k",
        kind: "a",
        topic: "b/c",
      });
    await api.ok("subscription/create", { name: "cms", topic: "news", kinds: "a" });
    await api.ok("topic/declare", { name: "news" });
    await api.ok("subscription/declare", { name: "cms", topic: "news", kinds: "b" });
    await api.ok("subscription/set", { name: "cms", prefix: "b" });
    const from = new Date((await api.ok("topic/show", { name: "news" })).archive_since_ms).toISOString();
    const { task: run } = await api.ok("replay/start", { subscription: "cms", from, key: "k", rate: 1 });
    await api.ok("task/show", { id: run });
    await api.ok("task/cancel", { id: run });
    await api.ok("queue/declare", { name: "search" });
    await api.ok("subscription/bind", { name: "search", topic: "news", policy: '{"a":["b"]}', form: "raw" });
    await api.ok("subscription/set", { name: "search", "policy-scope": "body" });
    for (const command of ["queue/show", "queue/inspect"]) await api.ok(command, { name: "search" });
    await api.ok("topic/inspect", { name: "news" });
    await api.ok("subscription/unbind", { name: "search" });
    for (const name of ["task/list", "topic/list", "subscription/list", "archive/status", "archive/verify"])
      await api.ok(name);
    await api.ok("archive/find", { name: "news", count: 1 });
    await api.ok("archive/drop", {
      file: readdirSync(`${api.cluster.info.nodes[api.nodeId - 1].dir}/data/archive`)[0],
      "dry-run": true,
    });
    for (const name of ["news", "cms", "cms.dlq"]) await api.ok("queue/show", { name });
    for (const verb of ["pause", "resume"]) await api.ok(`queue/${verb}`, { name: "cms" });
    for (const verb of ["pause", "resume", "show", "delete"]) await api.ok(`subscription/${verb}`, { name: "cms" });
    await api.ok("topic/delete", { name: "news" });
    const binding = { source: "events", destination: "search", "routing-key": "a", arguments: '{"n":1}' };
    await api.ok("exchange/create", { name: "events", type: "topic" });
    await api.ok("binding/create", binding);
    for (const name of ["exchange/list", "binding/list"]) await api.ok(name);
    if (!isMixed) await api.ok("binding/match", { source: "events", "routing-key": "a" });
    if (!isMixed) await api.ok("queue/names", { names: "search" });
    await api.ok("exchange/show", { name: "events" });
    await api.ok("binding/delete", binding);
    await api.ok("exchange/delete", { name: "events" });
  },

  async backlogs(api) {
    await api.ok("queue/create", { name: "deep" });
    for (let i = 0; i < 20; i++)
      await api.administer("deep", { cmd: "addmsg", body: "x".repeat(10000), durability: 1 });
    const { number } = await until(async () => (await api.ok("backlog/status")).queues.find((q) => q.queue === "deep"));
    const dir = `${api.cluster.info.nodes[api.nodeId - 1].dir}/data/backlog`;
    const file = await until(() => readdirSync(dir).find((name) => parseInt(name, 10) === number));
    assert.equal((await api.ok("backlog/drop", { file })).dropped, 0);
    await api.ok("queue/delete", { name: "deep" });
  },

  async "keys, events and the cluster"(api) {
    await api.ok("key/create", { name: "anna", allow: "*:inspect" });
    await api.ok("key/rotate", { name: "anna", keep: 60 });
    for (const name of ["key/list", "key/self"]) await api.ok(name);
    await api.ok("key/set", { name: api.key.id, settings: { "max-links": "auto" } });
    await api.ok("key/show", { name: api.key.id });
    await api.ok("key/delete", { name: "anna" });
    await api.ok("admin/events", { request: { cmd: "audit" } });
    for (const path of ["", "/audit", "/notifications"]) (await api.watch(path)).close();
    for (const id of [1, 2, 3]) await api.at(id).ok("cluster/status");
    await api.ok("node/health");
    await api.ok("node/ports");
    await api.ok("client/list");
    await api.ok("node/endpoint");
    for (const verb of ["leader", "digest", "members"]) await api.ok(`cluster/${verb}`);
    await api.ok("cluster/format-version", { format_version: (await api.ok("cluster/format-version")).format_version });
    await api.ok("cluster/step-time");
    await api.ok("backup/expect", { max_age: "36h" });
    await api.ok("backup/record", { age: "90s" });
  },
};
