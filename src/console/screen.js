// What is shown: one screen, perhaps a dialog above it, and a notice. Screens and dialogs are objects with
//
//   title       a text
//   load()      optional: asks the server. It is called with each overview, but never while it is still running
//   view(data)  makes elements of what load() last returned
//   onclose()   optional, for dialogs
//
// They keep their own choices, such as a filter, and call draw() or refresh() when one changes.
import { ApiError } from "./api.js";
import { connection, isLive } from "./connection.js";
import { byId, fill, h } from "./dom.js";
import { SECOND, clock, now } from "./format.js";

const NOTICE_TIME = 8 * SECOND;

// To both, this file adds: data, loadedAt, loadError, isLoading, isOutdated, isActing, actionError.
let screen = null;
let dialog = null;
let screensShown = 0;
let noticeTimer;

/** When the numbers on the screen were true. */
export const shownAt = () => (screen?.load ? screen.loadedAt : connection.overview?.at_ms);

async function load(panel) {
  if (!panel?.load || !isLive()) return;
  panel.isOutdated = panel.isLoading;
  if (panel.isLoading) return;
  panel.isLoading = true;
  try {
    panel.data = await panel.load();
    panel.loadedAt = now();
    panel.loadError = null;
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.isRefusal) panel.data = undefined;
    panel.loadError = error;
  } finally {
    panel.isLoading = false;
  }
  draw();
  if (panel.isOutdated && (panel === screen || panel === dialog)) load(panel);
}

const complaint = (text) => h("p.complaint", { role: "alert" }, text);

function screenContent() {
  const { data, loadError, loadedAt } = screen;
  if (screen.load ? data : screen.isPublic || connection.overview) {
    const isBehind = isLive() && loadError;
    return [isBehind && complaint(`${loadError.message} The numbers are from ${clock(loadedAt)}.`), screen.view(data)];
  }
  return h(
    "div",
    { "data-key": "nothing" },
    h("h1", { 403: "Not with this key", 404: "Nothing here" }[loadError?.status] ?? screen.title),
    h("p.lead", loadError?.message ?? "Waiting for the cluster."),
    loadError && h("p.lead", h("a", { href: "#/" }, "Go to the overview")),
  );
}

function drawDialog() {
  const element = byId("dialog");
  const trouble = dialog.actionError ?? dialog.loadError?.message;
  fill(
    "dialog",
    h("h2", { id: "dialog-title" }, dialog.title),
    h("div", dialog.view(dialog.data)),
    trouble && complaint(trouble),
    !isLive() && complaint("The cluster does not answer just now."),
  );
  if (!element.open) element.showModal();
  if (!element.contains(document.activeElement)) element.querySelector("[autofocus]")?.focus();
}

export function draw() {
  const problems = isLive() && connection.overview.problem_count;
  document.title = `${problems ? `(${problems}) ` : ""}${screen.title} · Holdfast`;
  fill("main", h("div", { "data-key": screensShown }, screenContent()));
  if (dialog) drawDialog();
}

export function refresh() {
  load(screen);
  load(dialog);
  draw();
}

export function showScreen(next) {
  closeDialog();
  screen = next;
  screensShown++;
  refresh();
}

export function openDialog(next) {
  closeDialog();
  dialog = next;
  refresh();
}

export function closeDialog() {
  dialog?.onclose?.();
  dialog = null;
  byId("dialog").close();
  fill("dialog");
}

// Escape closes it without us. The event comes a little later, when the next dialog may be open already.
byId("dialog").onclose = ({ target }) => {
  if (!target.open) closeDialog();
};
byId("dialog").oncancel = closeDialog;

export function say(text) {
  fill("notice", text);
  clearTimeout(noticeTimer);
  noticeTimer = setTimeout(() => fill("notice"), NOTICE_TIME);
}

/**
 * Makes an event handler of a function that asks the server to do something. A second press is ignored while the first
 * is at work, and a failure is shown where the person looks.
 */
export function action(work) {
  return async (event) => {
    event.preventDefault();
    const panel = dialog ?? screen;
    if (panel.isActing) return say("Still waiting for the answer.");
    panel.isActing = true;
    panel.actionError = null;
    try {
      await work(event);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      const warning = error.isRefusal ? "" : " It may have happened all the same: look before you try again.";
      if (panel === dialog) panel.actionError = error.message + warning;
      else say(error.message + warning);
    } finally {
      panel.isActing = false;
    }
    refresh();
  };
}
