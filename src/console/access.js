// The access keys screen, with the dialogs that create, rotate and revoke a key.
import { ApiError, runCommand, parseRules, self } from "./api.js";
import { storeKey } from "./credentials.js";
import { h } from "./dom.js";
import { Edits, NOT_EDITED } from "./edits.js";
import { DAY, MINUTE, ago, now, date } from "./format.js";
import { pager } from "./pager.js";
import {
  buttonRow,
  confirmAction,
  button,
  checkField,
  closeButton,
  copyButton,
  detailList,
  field,
  form,
  head,
  mainButton,
  mark,
  table,
} from "./parts.js";
import { plainQuantity } from "./quantity.js";
import { openQuotaDialog, usageCell } from "./quotas.js";
import { action, closeDialog, openDialog, showToast, watchFront } from "./screen.js";

const EXPIRY_WARNING = 14 * DAY;
const USE_RESOLUTION = 10 * MINUTE;

const PERMISSIONS = {
  publish: "Send messages",
  consume: "Receive and acknowledge messages",
  monitor: "View counters, settings and health, but no messages",
  inspect: "View counters, settings and messages",
  manage: "Change settings, and redrive, replay and delete messages",
  backup: "Only on *: download backups, which contain all messages and secrets",
  admin: "Create and delete queues. On *, also manage access keys and nodes",
};

export function ruleList(allow) {
  return parseRules(allow).map(({ pattern, permissions }) =>
    h("div", h("code", pattern), ` ${permissions.join(", ")}`),
  );
}

function showSecret({ id, secret, allow, expired, expires_ms: expires }) {
  const readsSecrets = parseRules(allow).some(({ permissions }) => permissions.includes("backup"));
  const notes = [
    expires && `The key ${expired ? "is not accepted, because it expired" : "expires"} at ${date(expires)}.`,
    readsSecrets && "A backup contains the secrets of all keys, so protect this key like an admin key.",
  ].filter(Boolean);
  openDialog({
    title: `Secret for ${id}`,
    hasSecret: true,
    view: () => [
      h("p", "Copy the secret now. It is shown only once."),
      notes.map((note) => h("p", mark("warn"), ` ${note}`)),
      detailList([
        ["Key id", id],
        ["Secret", h("code", secret)],
      ]),
      buttonRow(copyButton("Copy the secret", secret, { class: "main", autofocus: true }), closeButton("Close")),
    ],
  });
}

const expiryField = (attributes) =>
  field(
    "Expires",
    { name: "expires", required: true, ...attributes },
    "A duration such as 90d, a UTC date (YYYY-MM-DD), or never.",
  );

const timeText = (time) => (time ? new Date(time).toISOString() : "never");

function openExpiryDialog({ id, expires_ms }) {
  const value = timeText(expires_ms);
  const edits = new Edits({ expires: value });
  async function save({ expires: typed = "" }, element) {
    const { expires } = edits.among({ expires: typed });
    if (expires !== undefined)
      await edits.save("key/set", { name: id, expires: plainQuantity(expires) }, ["expires"], element);
    closeDialog();
    showToast(expires === undefined ? NOT_EDITED : `Changed the expiry of ${id}.`);
  }
  openDialog({ title: `Expiry of ${id}`, view: () => form("Save", save, expiryField({ value, autofocus: true })) });
}

function expiry({ expires_ms: time, expired }) {
  return (
    time &&
    h("small", time < now() + EXPIRY_WARNING && [mark("warn"), " "], `${expired ? "Expired" : "Expires"} ${date(time)}`)
  );
}

function times({ created_ms: created, last_used_ms: used }) {
  const lastUse = !used ? "Never used" : now() - used < USE_RESOLUTION ? "Used recently" : `Used ${ago(used)}`;
  return [h("div", lastUse), h("small", `Created ${date(created)}`)];
}

function openNewKeyDialog() {
  async function create({ name, patterns = "", expires: typed = "", force, ...checked }) {
    const expires = plainQuantity(typed);
    const permissions = Object.keys(checked).join(",");
    if (!permissions) throw new ApiError(400, "Select at least one permission.");
    const rules = patterns
      .split(/[\s,]+/)
      .filter(Boolean)
      .map((pattern) => `${pattern}:${permissions}`);
    showSecret(await runCommand("key/create", { name, allow: rules.join(" "), expires, force: force && true }));
  }
  const checkbox = ([name, meaning]) => checkField(h("span", name, h("small", meaning)), { name });
  openDialog({
    title: "New access key",
    view: () =>
      form(
        "Create",
        create,
        field(
          "Key id",
          { name: "name", required: true, autofocus: true },
          "The name that identifies this key in the audit log.",
        ),
        field(
          "Queues and topics",
          { name: "patterns", required: true },
          "Separate names with spaces. orders* matches names that start with orders, shop~* the virtual host shop, and * all names.",
        ),
        h("fieldset", h("legend", "Permissions"), Object.entries(PERMISSIONS).map(checkbox)),
        expiryField({ value: "never" }),
        checkField("Resume what a deleted key with this id has set up", { name: "force" }),
      ),
  });
}

function openRotateDialog(name) {
  // The signed-in key needs a grace period in which both secrets are valid. Otherwise the user could be signed out
  // before the new secret is displayed.
  const isOwn = name === self.id && !self.person;
  /** Rotates the secret, or asks first if that would end a grace period other than the one that lasts `until`. */
  async function rotate(keep, until) {
    try {
      const expect = { "old-secret-until": until };
      const key = await runCommand("key/rotate", { name, keep: keep === "0" && !isOwn ? undefined : keep, expect });
      showSecret(key);
      if (isOwn) storeKey(name, key.secret);
    } catch (error) {
      const current = error.current?.["old-secret-until"];
      if (!current) throw error;
      if (current === "never") return rotate(keep, current);
      confirmAction({
        title: `End the old secret of ${name} now?`,
        text: [
          `The secret from before the last rotation is valid until ${date(Date.parse(current))}. `,
          "A key has only two secrets, so another rotation ends that one at once. Programs that still use it lose access.",
        ],
        verb: "End it and rotate",
        work: () => rotate(keep, current),
      });
    }
    return null;
  }
  const submit = (values) => rotate(plainQuantity(values.keep ?? ""), "never");
  const keep = { name: "keep", value: "1h", required: true, autofocus: true };
  openDialog({
    title: `New secret for ${name}`,
    view: () =>
      form(
        "Rotate the secret",
        submit,
        field(
          "Grace period",
          keep,
          `The old secret remains valid for this time, such as ${isOwn ? "" : "0, "}30m or 7d, so that you can update the programs that use the key.`,
        ),
      ),
  });
}

async function confirmRevoke(name) {
  const isWanted = watchFront();
  const { sources_note: dependents, routes_kept } = await runCommand("key/delete", { name, "dry-run": true });
  if (!isWanted()) return;
  confirmAction({
    title: `Revoke the key ${name}?`,
    text: [
      "Programs that use this key, or a queue password that depends on it, lose access immediately. ",
      dependents && h("b", `${dependents} `),
      routes_kept > 0 && `To remove the routes, run 'holdfastctl key delete ${name} --unbind'. `,
      name === self.id && h("b", "You are signed in with this key and will be signed out."),
    ],
    verb: "Revoke the key",
    async work() {
      const { routes_kept: routes, schedules_stopped: schedules } = await runCommand("key/delete", { name });
      const rest = routes + schedules > 0 ? ` Schedules stopped: ${schedules}. Routes kept: ${routes}.` : "";
      return `Revoked ${name}.${rest}`;
    },
  });
}

const showQuotas = (name) => action(() => openQuotaDialog(name));

export function accessScreen() {
  const name = ({ id, allow, old_secret_until_ms: until, ...key }) => [
    id,
    id === self?.id && h("small", "You are signed in with this key"),
    until && h("small", `The old secret is valid until ${date(until)}`),
    expiry(key),
    h("small.narrow", ruleList(allow), times(key)),
  ];
  const buttons = ({ id, expires_ms }) => [
    button("Quotas", showQuotas(id), { "aria-label": `Quotas of ${id}` }),
    button("Expiry", () => openExpiryDialog({ id, expires_ms }), { "aria-label": `Expiry of ${id}` }),
    button("New secret", () => openRotateDialog(id), { "aria-label": `New secret for ${id}` }),
    button(
      "Revoke",
      action(() => confirmRevoke(id)),
      { "aria-label": `Revoke ${id}` },
    ),
  ];
  const list = pager("key/list", "keys");
  const view = (page) =>
    h(
      "div.column",
      head(h("h1", "Access keys"), list.filter(), mainButton("New key", openNewKeyDialog)),
      table({
        label: "Access keys",
        columns: [
          { title: "Key", kind: "name", cell: name },
          { title: "Permissions", kind: "mid", cell: (key) => ruleList(key.allow) },
          { title: "Usage", kind: "mid", cell: usageCell },
          { title: "Activity", kind: "mid", cell: times },
          { kind: "do", cell: buttons },
        ],
        rows: page.rows,
        key: (key) => key.id,
        empty: list.empty("There are no access keys."),
      }),
      list.buttons(page),
    );
  return { title: "Access keys", load: list.load, view };
}
