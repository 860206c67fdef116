// Keyboard shortcuts. The user can disable them, because single-letter shortcuts interfere with speech input.
import { isSignedIn } from "./api.js";
import { byId, h } from "./dom.js";
import { route } from "./format.js";
import { buttonRow, checkField, closeButton } from "./parts.js";
import { openDialog } from "./screen.js";

const STORED_CHOICE = "holdfast-shortcuts";
const areOn = () => localStorage.getItem(STORED_CHOICE) !== "off";

function showShortcuts(pages) {
  const shortcuts = [
    [["/"], "Find a queue, a page or a message"],
    [["j", "k"], "Go to the next or previous row or message"],
    [["Enter"], "Open the selected row"],
    ...pages.map(({ shortcut, title }) => [["g", shortcut], title]),
    [["?"], "Show this list"],
  ];
  const onchange = (event) => localStorage.setItem(STORED_CHOICE, event.target.checked ? "on" : "off");
  openDialog({
    title: "Keyboard shortcuts",
    view: () => [
      h(
        "dl.keys",
        shortcuts.map(([keys, meaning]) => [
          h(
            "dt",
            keys.map((key) => h("kbd", key)),
          ),
          h("dd", meaning),
        ]),
      ),
      checkField("Use shortcuts in this browser", { checked: areOn(), onchange }),
      buttonRow(closeButton("Close", { autofocus: true })),
    ],
  });
}

function step(direction) {
  const neighbour = document.querySelector(direction > 0 ? "a[rel=next]" : "a[rel=prev]");
  if (neighbour) return neighbour.click();
  const rows = [...document.querySelectorAll("a.row")];
  rows[Math.max(0, rows.indexOf(document.activeElement) + direction)]?.focus();
}

/** Installs the keyboard handler. pages() must return the pages in the navigation bar. */
export function startKeyboard(pages) {
  const commands = {
    "/": () => byId("search").focus(),
    "?": () => showShortcuts(pages()),
    j: () => step(1),
    k: () => step(-1),
  };
  let previous = "";
  byId("help").onclick = commands["?"];
  addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.target.matches("input, textarea, select")) return;
    if (!isSignedIn() || byId("dialog").open || !areOn()) return;
    const page = previous === "g" && pages().find(({ shortcut }) => shortcut === event.key);
    previous = event.key;
    if (page) {
      location.hash = route(page.path);
    } else if (commands[event.key]) {
      event.preventDefault();
      commands[event.key]();
    }
  });
}
