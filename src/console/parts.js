// The components that screens and dialogs share.
import { ApiError, maySee } from "./api.js";
import { isLive } from "./connection.js";
import { h } from "./dom.js";
import { number, route, splitHost, targetParts } from "./format.js";
import { withOriginalNames } from "./names.js";
import { action, closeDialog, dismissDialog, openDialog, showToast } from "./screen.js";

const WORD_MAX = 16;

const MARKS = {
  critical: { label: "Error", shape: "M6 0 12 6 6 12 0 6Z" },
  warn: { label: "Warning", shape: "M6 .8 11.8 11.2H.2Z" },
  fine: { label: "OK", shape: "M6 3.2a2.8 2.8 0 1 0 .01 0Z" },
};

/** Returns a severity icon. Severities differ in shape as well as colour: a diamond, a triangle or a ring. */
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

/** Returns a link to a queue or topic. It names the virtual host, unless the caller passes `original` or null. */
export function queueLink(name, original) {
  const [host] = splitHost(name);
  const text = [shownName(name, original), host !== "/" && original === undefined && ` in ${host}`];
  return h("a", { href: route(...targetParts(name)) }, text);
}

/** Allows a line break between the words of a name, and within a word only if that is too long for a phone. */
export const breakable = (name) =>
  name
    .split(/(?<=[/._:@-])(?![/._:@-])|(?<=[a-z])(?=[A-Z][a-z])/)
    .map((word, index) => [index > 0 && h("wbr"), word.length > WORD_MAX ? word : h("span.word", word)]);

/** Returns the name that the clients of a virtual host use, isolated from the direction of the text around it. */
export function shownName(name, original) {
  const stored = name.replace(/[^/]*~/, "");
  const shown = original?.trim() ? original : withOriginalNames(stored);
  return shown === stored && !original ? breakable(stored) : h("bdi", breakable(shown));
}

/** Returns the text of an empty list. It mentions the access key only if that may not see everything. */
export const noneVisible = (things, seesAll = maySee("*")) =>
  `There are no ${things}${seesAll ? "" : " that this key can view"}.`;

/** Returns a line with the virtual host of a stored name, unless that is the default host. */
export function hostNote(name) {
  const [host] = splitHost(name);
  return host !== "/" && h("small", `Virtual host ${host}`);
}

/** Returns a text in which the commands, which the server encloses in quotes, are shown as code. */
export const withCommands = (text) =>
  text.split(/'(holdfastctl [^']+)'/).map((part, index) => (index % 2 === 1 ? h("code", part) : part));

/** Returns a description list of [name, value] pairs. Pairs without a value are omitted. */
export function detailList(pairs) {
  return h(
    "dl.details",
    pairs.filter(([, value]) => value != null).map(([name, value]) => [h("dt", name), h("dd", value)]),
  );
}

/**
 * Returns a table. A column is { title, kind, cell(row), sort }, and key(row) returns a row's unique key.
 *
 * kind is a list of CSS classes. "name" marks the row header, "n" a number and "do" a cell with buttons. Columns with
 * "wide" or "mid" are hidden in narrow windows.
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

/** Returns a button that is disabled while the cluster is unreachable. */
export function button(text, onclick, attributes) {
  return h("button", { type: "button", class: "plain", onclick, disabled: !isLive(), ...attributes }, text);
}

export const mainButton = (text, onclick, attributes) => button(text, onclick, { class: "main", ...attributes });
export const localButton = (text, onclick, attributes) => button(text, onclick, { disabled: false, ...attributes });
export const closeButton = (text, attributes) => localButton(text, dismissDialog, attributes);
export const buttonRow = (...buttons) => h("div.button-row", buttons);

/** Returns a button that copies content. The button also shows the result, because a dialog covers the toast. */
export function copyButton(text, content, attributes) {
  async function copy({ target }) {
    const outcome = await navigator.clipboard.writeText(content).then(
      () => "Copied",
      () => "The browser did not allow copying",
    );
    target.textContent = outcome;
    showToast(`${outcome}.`);
  }
  return localButton(text, copy, attributes);
}

/** Returns a block of code with an introduction and a button that copies it. */
export const codeBlock = (label, intro, text) =>
  h(
    "div.code",
    h("div.head", h("p", intro), copyButton("Copy", text, { "aria-label": `Copy the ${label.toLowerCase()}` })),
    h("pre", { tabindex: 0, role: "region", "aria-label": label }, text),
  );

// --- Forms ---

export function field(label, attributes, hint) {
  const input = h("input", { autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });
  return h("label.field", label, input, hint && h("small", hint));
}

/** Returns a text area. A text node keeps h() from escaping characters, which the form would then submit. */
export const textField = (label, attributes, text) =>
  h("label.field", label, h("textarea", { spellcheck: "false", ...attributes }, new Text(text)));

export const checkField = (label, attributes) =>
  h("label.check", h("input", { type: "checkbox", ...attributes }), label);

/** Returns a field for a local date and time. Date.parse() accepts its value. */
export const dateField = (label, attributes, hint) =>
  field(label, { type: "datetime-local", max: "9999-12-31T00:00", ...attributes }, hint);

/** Returns a labelled list of choices. The first choice is the default, unless `chosen` is given. */
export function selectField(label, attributes, choices, chosen) {
  const options = choices.map((choice) => h("option", { selected: choice === chosen }, choice));
  return h("label.field", label, h("select", attributes, options));
}

export function filterField(label, value, onchange) {
  const oninput = (event) => onchange(event.target.value);
  return h("input.filter", { type: "search", placeholder: label, "aria-label": label, maxlength: 255, value, oninput });
}

/** Returns the label of a form's field in quotes, or undefined if the form has no field with this name. */
export function fieldLabel(element, name) {
  const label = element.elements.namedItem(name)?.labels?.[0];
  const text = label && document.createTreeWalker(label, NodeFilter.SHOW_TEXT).nextNode().data;
  return text && `"${text.replace(/ \(.*\)$/, "")}"`;
}

/** Replaces the options in the server's error with the labels of their fields. Other quoted text is left as it is. */
const withLabels = (message, element) =>
  message.replace(
    /--([a-z][a-z-]*)|(?<=[Tt]he field )'([a-z-]+)'|(?<!\w)'[^']*'/g,
    (text, option, member) => fieldLabel(element, option ?? member ?? "") ?? text,
  );

/** Returns the values of a form's non-empty fields, by name. A line that the user has typed is trimmed. */
function filledIn(element) {
  const isTyped = (input) => input.type === "text" && input.value !== input.defaultValue;
  const entries = [...new FormData(element)].map(([name, value]) => [
    name,
    isTyped(element.elements.namedItem(name)) ? value.trim() : value,
  ]);
  return Object.fromEntries(entries.filter(([, value]) => value !== ""));
}

/**
 * Returns the form of a dialog. submit() receives the values of the non-empty fields, by name, and the form's element.
 * A field should have the name of the command's option, so that an error can name the field instead.
 */
export function form(verb, submit, ...fields) {
  async function onsubmit({ target }) {
    try {
      await submit(filledIn(target), target);
    } catch (error) {
      if (error instanceof ApiError) error.message = withLabels(error.message, target);
      throw error;
    }
  }
  return h(
    "form",
    { onsubmit: action(onsubmit) },
    fields,
    buttonRow(mainButton(verb, null, { type: "submit" }), closeButton("Cancel")),
  );
}

/**
 * Opens a confirmation dialog for a destructive action. The cancel button has the focus. work() performs the action
 * and returns the text of the toast, or { text, undo } for showToast(), or null if it has opened another dialog instead.
 */
export function confirmAction({ title, text, verb, work }) {
  const proceed = action(async () => {
    const outcome = await work();
    if (outcome === null) return;
    closeDialog();
    showToast(outcome?.text ?? outcome, { undo: outcome?.undo });
  });
  openDialog({
    title,
    view: () => [
      h("p", text),
      buttonRow(closeButton("Cancel", { autofocus: true }), button(verb, proceed, { class: "danger" })),
    ],
  });
}
