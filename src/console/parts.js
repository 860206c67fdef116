// The pieces that screens and dialogs are made of.
import { isLive } from "./connection.js";
import { h } from "./dom.js";
import { number, route } from "./format.js";
import { action, closeDialog, openDialog, say } from "./screen.js";

const MARKS = {
  wrong: { label: "Wrong", shape: "M6 0 12 6 6 12 0 6Z" },
  warn: { label: "Needs a look", shape: "M6 .8 11.8 11.2H.2Z" },
  fine: { label: "Fine", shape: "M6 3.2a2.8 2.8 0 1 0 .01 0Z" },
};

/** Shape says it as well as colour: a diamond is wrong, a triangle needs a look, a ring is fine. */
export function mark(severity = "fine") {
  const { label, shape } = MARKS[severity];
  return h(
    "svg.mark",
    { class: severity, viewBox: "0 0 12 12", role: "img", "aria-label": label },
    h("path", { d: shape }),
  );
}

export const head = (...children) => h("div.head", children);
export const section = (title, extra, ...children) => h("section", head(h("h2", title), extra), children);
export const amount = (n, severity) => h("span", { class: n ? severity : "zero" }, n == null ? "–" : number(n));
export const queueLink = (name) => h("a", { href: route("queue", name) }, name);

/** Pairs of name and value. Those without a value are left out. */
export function facts(pairs) {
  return h(
    "dl.facts",
    pairs.filter(([, value]) => value != null).map(([name, value]) => [h("dt", name), h("dd", value)]),
  );
}

/**
 * A column is { title, kind, cell(row), sort }. Its kind is a list of classes: "name" heads the row, "n" is a number,
 * "do" has buttons; "wide" and "mid" go where there is no room. key(row) tells the rows apart.
 */
export function table({ label, columns, rows, key, empty }) {
  if (rows.length === 0) return h("p.empty", empty);
  const shown = columns.filter(Boolean);
  const header = ({ title, kind, sort }) =>
    h("th", { class: kind, scope: "col", "aria-sort": sort }, kind === "do" ? h("span.unseen", "Actions") : title);
  const cells = (row) =>
    shown.map(({ kind, cell }) => h("td", { class: kind, role: kind === "name" && "rowheader" }, cell(row)));
  return h(
    "table",
    { "aria-label": label },
    h("thead", h("tr", shown.map(header))),
    h(
      "tbody",
      { "data-steady": true },
      rows.map((row) => h("tr", { "data-key": key(row) }, cells(row))),
    ),
  );
}

// --- Buttons ---

/** A button that needs the cluster, and is disabled while that does not answer. */
export function button(text, onclick, attributes) {
  return h("button", { type: "button", class: "plain", onclick, disabled: !isLive(), ...attributes }, text);
}

export const mainButton = (text, onclick, attributes) => button(text, onclick, { class: "main", ...attributes });
export const localButton = (text, onclick, attributes) => button(text, onclick, { disabled: false, ...attributes });
export const closeButton = (text, attributes) => localButton(text, closeDialog, attributes);
export const answers = (...buttons) => h("div.answers", buttons);

/** The button shows the outcome too, until it is drawn again: a dialog covers the notice. */
export function copyButton(text, content, attributes) {
  async function copy({ target }) {
    const outcome = await navigator.clipboard.writeText(content).then(
      () => "Copied",
      () => "The browser did not allow copying",
    );
    target.textContent = outcome;
    say(`${outcome}.`);
  }
  return localButton(text, copy, attributes);
}

// --- Forms ---

export function field(label, attributes, hint) {
  const input = h("input", { autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });
  return h("label.field", label, input, hint && h("small", hint));
}

export function filterField(label, value, onchange) {
  const oninput = (event) => onchange(event.target.value);
  return h("input.filter", { type: "search", placeholder: label, "aria-label": label, maxlength: 120, value, oninput });
}

/** The form of a dialog. submit() gets the fields that are filled in, by name. */
export function form(verb, submit, ...fields) {
  const filledIn = (element) => Object.fromEntries([...new FormData(element)].filter(([, value]) => value !== ""));
  return h(
    "form",
    { onsubmit: action((event) => submit(filledIn(event.target))) },
    fields,
    answers(mainButton(verb, null, { type: "submit" }), closeButton("Cancel")),
  );
}

/** Asks before what cannot be undone: the harmless answer has the focus. work() returns what to say afterwards. */
export function askFirst({ title, text, verb, work }) {
  const proceed = action(async () => {
    const outcome = await work();
    closeDialog();
    say(outcome);
  });
  openDialog({
    title,
    view: () => [
      h("p", text),
      answers(closeButton("Keep", { autofocus: true }), button(verb, proceed, { class: "danger" })),
    ],
  });
}
