// Creates elements and updates the page by applying only the differences. Strings become text nodes or attribute values
// and are never parsed as HTML.
import { withOriginalNames } from "./names.js";

const SVG_TAGS = new Set(["svg", "path", "line", "rect"]);
const LITERAL_TAGS = new Set(["code", "pre"]);
const handlers = new WeakMap();

export const byId = (id) => document.getElementById(id);

/** Escapes the Unicode direction overrides, which would otherwise also reverse the surrounding text. */
const escapeOverrides = (text) => text.replaceAll("\u202d", "<U+202D>").replaceAll("\u202e", "<U+202E>");

/** Appends children. An absent child becomes an empty text node, so that its siblings keep their positions. */
function append(element, children) {
  for (const child of children.flat(Infinity)) {
    if (child == null || child === false) element.append("");
    else if (typeof child !== "string") element.append(child);
    else element.append(escapeOverrides(LITERAL_TAGS.has(element.localName) ? child : withOriginalNames(child)));
  }
}

/**
 * Creates an element, for example h("a.row", { href }, "text", child). The attributes are optional. An attribute whose
 * value is a function is an event handler. Attributes and children that are false, null or undefined are omitted.
 */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  const own = {};
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") own[name] = value;
    else if (name === "aria-label" && value) element.setAttribute(name, withOriginalNames(value));
    else if (value != null && value !== false) element.setAttribute(name, value === true ? "" : value);
  }
  element.classList.add(...classes);
  setHandlers(element, own);
  append(element, children);
  return element;
}

function setHandlers(element, own) {
  for (const name in handlers.get(element)) element[name] = null;
  Object.assign(element, own);
  handlers.set(element, own);
}

function morphAttributes(old, next) {
  for (const name of old.getAttributeNames()) {
    if (!next.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) === value) continue;
    old.setAttribute(name, value);
    if (name === "value" && old !== document.activeElement) old.value = value;
  }
}

const keyOf = (node) => node?.dataset?.key;

/** Updates the children of old to equal those of next. Children are matched by data-key, or else by position. */
function morphChildren(old, next) {
  const wantedKeys = new Set([...next.children].map(keyOf));
  const keyed = new Map();
  for (const child of [...old.children].filter(keyOf)) {
    if (wantedKeys.has(keyOf(child))) keyed.set(keyOf(child), child);
    else child.remove();
  }
  let cursor = old.firstChild;
  for (const wanted of [...next.childNodes]) {
    const match = keyOf(wanted) ? keyed.get(keyOf(wanted)) : !keyOf(cursor) && cursor;
    if (match && match === cursor) cursor = cursor.nextSibling;
    else old.insertBefore(match || wanted, cursor);
    if (match) morph(match, wanted);
  }
  while (cursor?.nextSibling) cursor.nextSibling.remove();
  cursor?.remove();
}

function morph(old, next) {
  if (old.nodeName !== next.nodeName) {
    old.replaceWith(next);
  } else if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== next.data) old.data = next.data;
  } else {
    morphAttributes(old, next);
    setHandlers(old, handlers.get(next));
    if (old.hasAttribute("data-steady") && old.matches(":hover, :focus-within")) keepOrder(old, next);
    // A custom element, such as a chart, manages its own children.
    if (!customElements.get(old.localName)) morphChildren(old, next);
  }
}

/** Preserves the row order of a data-steady list while it is hovered or focused. New rows are placed last. */
function keepOrder(old, next) {
  const positions = new Map([...old.children].map((row, position) => [keyOf(row), position]));
  const positionOf = (row) => positions.get(keyOf(row)) ?? positions.size;
  next.append(...[...next.children].sort((a, b) => positionOf(a) - positionOf(b)));
}

/** Sets the children of an element. Unchanged nodes remain, which preserves focus, selection and input. */
export function fillElement(element, ...children) {
  morphChildren(element, h("div", children));
}

export const fill = (id, ...children) => fillElement(byId(id), children);
