// Access keys: who may do what.
import { ApiError, call, parseRules, self, storeKey } from "./api.js";
import { h } from "./dom.js";
import { date } from "./format.js";
import {
  answers,
  askFirst,
  button,
  closeButton,
  copyButton,
  facts,
  field,
  form,
  head,
  mainButton,
  table,
} from "./parts.js";
import { openDialog } from "./screen.js";

const RIGHTS = {
  publish: "Send messages",
  consume: "Receive and acknowledge them",
  inspect: "Look at counters, settings and messages",
  manage: "Change settings; retry, replay and delete messages",
  admin: "Create and delete queues; on * also keys and nodes",
};

export function ruleList(allow) {
  return parseRules(allow).map(({ pattern, rights }) => h("div", h("code", pattern), ` ${rights.join(", ")}`));
}

function showSecret({ id, secret }) {
  openDialog({
    title: `The secret of ${id}`,
    view: () => [
      h("p", "It is shown only this once."),
      facts([
        ["Key id", id],
        ["Secret", h("code", secret)],
      ]),
      answers(copyButton("Copy the secret", secret, { class: "main", autofocus: true }), closeButton("Close")),
    ],
  });
}

function askNewKey() {
  async function create({ name, patterns, ...checked }) {
    const rights = Object.keys(checked).join(",");
    if (!rights) throw new ApiError(400, "Choose at least one right.");
    const rules = patterns
      .split(/[\s,]+/)
      .filter(Boolean)
      .map((pattern) => `${pattern}:${rights}`);
    showSecret(await call("key/create", { name, allow: rules.join(" ") }));
  }
  const checkbox = ([name, meaning]) =>
    h("label.check", h("input", { type: "checkbox", name }), h("span", name, h("small", meaning)));
  openDialog({
    title: "New access key",
    view: () =>
      form(
        "Create",
        create,
        field("Key id", { name: "name", required: true, autofocus: true }, "The name that the audit log will show."),
        field(
          "Queues and topics",
          { name: "patterns", required: true },
          "Names with spaces between. orders* is all that begin so, * is all.",
        ),
        h("fieldset", h("legend", "Rights"), Object.entries(RIGHTS).map(checkbox)),
      ),
  });
}

function askRotate(name) {
  // Our own key needs a moment with both secrets, or we could be signed out before we have seen the new one.
  const isOurs = name === self.id;
  async function rotate({ minutes }) {
    const key = await call("key/rotate", { name, keep: minutes * 60 || undefined });
    showSecret(key);
    if (isOurs) storeKey(name, key.secret);
  }
  const minutes = { name: "minutes", type: "number", min: isOurs ? 1 : 0, value: 60, required: true, autofocus: true };
  openDialog({
    title: `New secret for ${name}`,
    view: () =>
      form(
        "Make a new secret",
        rotate,
        field(
          "Minutes for which the old one stays good",
          minutes,
          "Time to give the new one to all programs that use the key.",
        ),
      ),
  });
}

function askRevoke(name) {
  askFirst({
    title: `Revoke the key ${name}?`,
    text: [
      "Programs that use it are refused from now on. ",
      name === self.id && h("b", "You are signed in with it, and will be signed out."),
    ],
    verb: "Revoke the key",
    async work() {
      await call("key/delete", { name });
      return `${name} is revoked.`;
    },
  });
}

export function accessScreen() {
  const name = ({ id, allow, old_secret_until_ms: until }) => [
    id,
    id === self?.id && h("small", "You are signed in with it"),
    until && h("small", `Its old secret is good until ${date(until)}`),
    h("small.narrow", ruleList(allow)),
  ];
  const buttons = ({ id }) => [
    button("New secret", () => askRotate(id), { "aria-label": `New secret for ${id}` }),
    button("Revoke", () => askRevoke(id), { "aria-label": `Revoke ${id}` }),
  ];
  const view = ({ keys }) =>
    h(
      "div.column",
      head(h("h1", "Access keys"), mainButton("New key", askNewKey)),
      table({
        label: "Access keys",
        columns: [
          { title: "Key", kind: "name", cell: name },
          { title: "Rights", kind: "mid", cell: (key) => ruleList(key.allow) },
          { kind: "do", cell: buttons },
        ],
        rows: keys,
        key: (key) => key.id,
      }),
    );
  return { title: "Access keys", load: () => call("key/list"), view };
}
