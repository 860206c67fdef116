// The admin port cases of tests/drills/hostile, in the format of attacks.mjs. tests/e2e/admin/admin_port.test.mjs tests the
// permissions of single requests.
import assert from "node:assert/strict";
import { Api } from "../../e2e/lib/api.mjs";
import { sleep } from "../../e2e/lib/harness.mjs";
import { httpRequest } from "../../e2e/lib/sqs_smq.mjs";
import { ATTACK_MS, MIB, dump, hammer, repeated } from "./attacks.mjs";

const CROWD = 10000;
const GUESS = { id: "local", secret: "guessed" };

const request = (key, method, path, body) =>
  httpRequest(method, `/v1/${path}`, { authorization: `Bearer ${key.id}:${key.secret}` }, body);

/** Creates a case in which the attacker has the access key t.own. An operator with another key must be served during and
 * after the attack. */
function attack(run, more = {}) {
  return {
    ...more,
    async prepare(t) {
      t.operator = new Api(t.cluster, t.leader.id);
      t.own = (await t.operator.withKey("attacker", "target*:publish,inspect,manage,admin")).key;
    },
    async run(t) {
      let isOver = false;
      const operate = async () => {
        for (; !isOver; await sleep(200)) await t.operator.ok("queue/show", { name: "demo" });
        await t.operator.ok("queue/show", { name: "demo" });
      };
      await Promise.all([
        run(t).finally(() => {
          isOver = true;
        }),
        operate(),
      ]);
    },
  };
}

export const adminAttacks = {
  // --- Without a key ---

  "admin-idle-connections": attack(async (t) => {
    await t.open(CROWD, { urls: [t.leader.admin.replace("https", "http")] });
    await sleep(ATTACK_MS);
  }),

  "admin-unread-files": attack(
    async (t) => dump(await t.openAdmin(1000), repeated(httpRequest("GET", "/v1/openapi.json"), 1000)),
    { growthMiB: 128 },
  ),

  "admin-half-bodies": attack(async (t) =>
    dump(await t.openAdmin(500), request(GUESS, "POST", "queue/list", " ".repeat(MIB)).subarray(0, -1)),
  ),

  "admin-guessed-secrets": attack(async (t) =>
    hammer(await t.openAdmin(1000), request(GUESS, "POST", "queue/list", " ".repeat(16000))),
  ),

  // --- With a key ---

  "admin-many-watchers": attack(
    async (t) => {
      let watching = 0;
      for (let i = 0; i < CROWD; i += 50) {
        const responses = await Promise.all((await t.openAdmin(50)).map((c) => c.ask(request(t.own, "GET", "watch"))));
        assert.deepEqual(
          responses.filter(({ status }) => status !== 200 && status !== 429),
          [],
        );
        watching += responses.filter(({ status }) => status === 200).length;
      }
      assert.equal(watching, 32);
    },
    { maxMs: 600000 },
  ),

  "admin-bytes-behind-a-stream": attack(
    async (t) =>
      dump(
        await t.openAdmin(32),
        Buffer.concat([request(t.own, "GET", "watch"), Buffer.alloc(64 * MIB, "x")]),
        3 * ATTACK_MS,
      ),
    { growthMiB: 16 },
  ),

  "admin-unread-responses": attack(async (t) =>
    dump(await t.openAdmin(500), repeated(request(t.own, "POST", "queue/list"), 20000)),
  ),

  "admin-long-requests": attack(async (t) =>
    hammer(await t.openAdmin(300), request(t.own, "POST", "queue/list", "{}".padEnd(MIB))),
  ),

  "admin-work-and-hang-up": attack(async (t) => {
    for (const end = Date.now() + ATTACK_MS; Date.now() < end;) {
      for (const c of await t.openAdmin(20)) c.socket.end(request(t.own, "POST", "queue/create", '{"name":"target"}'));
    }
    await t.operator.ok("queue/create", { name: "wanted" });
  }),
};
