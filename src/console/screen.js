// Manages the visible screen, an optional dialog above it, and the toast. A screen or dialog is an object with:
//
//   title       The title text.
//   load()      Optional. Fetches data. Runs after each overview, unless the previous load() is still in progress.
//   view(data)  Returns the elements for the latest result of load().
//   onclose()   Optional, for dialogs only. Runs when the dialog closes.
//   hasSecret   For a dialog that shows a secret once. It stays open if the screen changes, for example through Back.
//
// If a screen sets needsNoLeader, load() also runs without a leader, and view() also runs before there is data.
//
// Screens and dialogs store their own UI state, such as a filter, and run draw() or refresh() when it changes.
//
// A reply can arrive after the user has cancelled its dialog and opened another. A dialog is therefore closed or replaced
// only by the user, or while its own action is in progress. A dialog that a late reply opens waits for its turn.
import { ApiError } from "./api.js";
import { connection, isLive, isNodeResponding } from "./connection.js";
import { byId, fill, h } from "./dom.js";
import { SECOND, clock, now } from "./format.js";
import { withOriginalNames } from "./names.js";

const TOAST_DURATION = 8 * SECOND;
const UNDO_DURATION = 60 * SECOND;
const MAX_UPDATE_DELAY = 5 * SECOND;

// This module adds these fields to both objects: data, loadedAt, loadError, isLoading, isOutdated, isActing,
// actionError and successor, which is the dialog that the latest action has opened in its place.
let screen = null;
let dialog = null;
const waitingDialogs = [];
let screensShown = 0;
let drawDuration = 0;
let updateTimer = null;
let toastTimer;
let toastText = "";
let toastAnnouncement = "";
let offerTimer;
let offer = null; // the text and the undo function of the latest action that can still be undone

/** Returns the cluster time of the data on the screen. */
export const shownAt = () => (screen?.load ? screen.loadedAt : connection.overview?.at_ms);

/** Returns true until the user leaves this screen. */
export const isShown = (panel) => panel === screen;

async function load(panel) {
  if (!panel?.load || !(panel.needsNoLeader ? isNodeResponding() : isLive())) return;
  panel.isOutdated = panel.isLoading;
  if (panel.isLoading) return;
  panel.isLoading = true;
  try {
    panel.data = await panel.load();
    panel.loadedAt = now();
    panel.loadError = null;
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.isRejection) panel.data = undefined;
    panel.loadError = error;
  } finally {
    panel.isLoading = false;
  }
  draw();
  if (panel.isOutdated && (panel === screen || panel === dialog)) load(panel);
}

const errorAlert = (text) => h("p.error", { role: "alert" }, text);

function screenContent() {
  const { data, loadError, loadedAt } = screen;
  const needsData = screen.load && (!screen.needsNoLeader || loadError?.isRejection);
  if (needsData ? data : screen.isPublic || connection.overview) {
    const isBehind = isLive() && loadError;
    const age = data ? ` The data is from ${clock(loadedAt)}.` : "";
    return [isBehind && errorAlert(loadError.message + age), screen.view(data)];
  }
  return h(
    "div",
    { "data-key": "nothing" },
    h("h1", { 403: "Permission denied", 404: "Not found" }[loadError?.status] ?? screen.title),
    h("p.lead", loadError?.message ?? "Waiting for the cluster."),
    loadError && h("p.lead", h("a", { href: "#/" }, "Go to the overview")),
  );
}

function drawDialog() {
  const element = byId("dialog");
  const failure = dialog.actionError ?? dialog.loadError?.message;
  fill(
    "dialog",
    h("h2", { id: "dialog-title" }, dialog.title),
    h("div", dialog.view(dialog.data)),
    failure && errorAlert(failure),
    !isLive() && errorAlert("The cluster is not responding."),
  );
  const isNew = !element.open;
  if (isNew) element.showModal();
  if (!element.contains(document.activeElement)) element.querySelector("[autofocus]")?.focus({ preventScroll: true });
  if (isNew) element.scrollTop = 0;
}

export function draw() {
  const start = performance.now();
  const problems = isLive() && connection.overview.problem_count;
  // The cluster comes first, because a narrow tab shows only the start of its title.
  const title = [connection.overview?.cluster_name, withOriginalNames(screen.title), "Holdfast"]
    .filter(Boolean)
    .join(" · ");
  document.title = problems ? `(${problems}) ${title}` : title;
  fill("main", h("div", { "data-key": screensShown }, screenContent()));
  if (dialog) drawDialog();
  drawDuration = performance.now() - start;
}

export function refresh() {
  load(screen);
  load(dialog);
  draw();
}

function update() {
  updateTimer = null;
  if (!screen.load || screen.isLoading) draw(); // Otherwise load() draws.
  load(screen);
  load(dialog);
}

/**
 * Refreshes the screen after an overview. Overviews that arrive in the meantime share the update. The delay leaves a
 * slow browser time for input and replies.
 */
export function scheduleUpdate() {
  updateTimer ??= setTimeout(update, Math.min(2 * drawDuration, MAX_UPDATE_DELAY));
}

export function showScreen(next) {
  if (next.isPublic) waitingDialogs.length = 0;
  screen = next;
  screensShown++;
  if (next.isPublic || !dialog?.hasSecret) dismissDialog();
  refresh();
}

/** Opens a dialog. It replaces a dialog whose action is in progress, and waits for any other to close. */
export function openDialog(next) {
  if (dialog && !dialog.isActing) {
    waitingDialogs.push(next);
    return;
  }
  if (dialog) dialog.successor = next;
  waitingDialogs.unshift(next);
  dismissDialog();
}

function removeDialog() {
  dialog?.onclose?.();
  dialog = null;
  byId("dialog").close();
  fill("dialog");
}

/** Closes the open dialog at the user's request, and shows the next one that waits. An action uses closeDialog(). */
export function dismissDialog() {
  removeDialog();
  dialog = waitingDialogs.shift() ?? null;
  if (dialog) refresh();
}

/** Closes the dialog whose action is in progress. Does nothing if the user has left that dialog. */
export function closeDialog() {
  if (dialog?.isActing) dismissDialog();
}

/** Works like closeDialog(), and also goes to the screen with this address. */
export function closeDialogAndVisit(address) {
  if (!dialog?.isActing) return;
  // An assignment to location.hash would send the event later, which would then close the next dialog.
  history.pushState(null, "", address);
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/** Returns a function that tells whether the dialog or screen that is now in front is still there. */
export function watchFront() {
  const front = dialog ?? screen;
  return () => front === (dialog ?? screen);
}

// The browser closes the dialog by itself on Escape. The close event is asynchronous, so the next dialog may already be
// open when it arrives.
byId("dialog").onclose = ({ target }) => {
  if (!target.open) dismissDialog();
};
byId("dialog").oncancel = removeDialog;

// The browser asks before a reload, or a step back to another site, discards a secret.
addEventListener("beforeunload", (event) => {
  if ([dialog, ...waitingDialogs].some((open) => open?.hasSecret)) event.preventDefault();
});

// The second click of a double click, or a key that is held down, must not reach what the first one has opened.
let isPressedInFront = () => true;
function ignoreRepetition(event) {
  if (event.detail > 1 || (event.repeat && event.key === "Enter")) {
    if (isPressedInFront()) return;
    event.preventDefault();
    event.stopPropagation();
  } else if (event.type !== "click") {
    isPressedInFront = watchFront();
  }
}
for (const type of ["mousedown", "click", "keydown"]) addEventListener(type, ignoreRepetition, { capture: true });

function drawToast() {
  // The offer's text stays next to its button, so that the button does not seem to undo a later action.
  const offered = offer && (toastText ? `Earlier: ${offer.text}` : offer.text);
  const shown = [toastText, toastAnnouncement, offered].filter(Boolean).join(" ");
  fill("toast", shown, offer ? h("button", { type: "button", onclick: acceptOffer }, "Undo") : []);
}

function withdrawOffer() {
  clearTimeout(offerTimer);
  offer = null;
  drawToast();
}

function acceptOffer() {
  const { undo } = offer;
  withdrawOffer();
  undo();
}

/**
 * Shows a toast. If there is a function `undo`, the toast has a button that calls it, and stays longer. Only another
 * toast with such a function replaces it early.
 *
 * @param {string} text
 * @param {{ announcement?: string, undo?: () => unknown, undoDuration?: number }} [options]
 */
export function showToast(text, { announcement = "", undo, undoDuration = UNDO_DURATION } = {}) {
  if (undo) {
    offer = { text, undo };
    clearTimeout(offerTimer);
    offerTimer = setTimeout(withdrawOffer, undoDuration);
  }
  toastText = undo ? "" : text;
  toastAnnouncement = announcement;
  drawToast();
  clearTimeout(toastTimer);
  if (toastText || announcement) toastTimer = setTimeout(() => showToast(""), TOAST_DURATION);
}

/** Adds a sentence to the current toast, which may be the result of an action. */
export const extendToast = (text) => showToast(`${toastText} ${text}`.trim());

/** Shows a background event after the current toast, which may be the only report of an action's result. */
export const announce = (text) => showToast(toastText, { announcement: text });

/**
 * Wraps a function that sends a command in an event handler. The handler ignores further clicks while the command is in
 * progress. It shows an error in the open dialog, or in a toast if there is no dialog.
 */
export function action(work) {
  return async (event) => {
    event.preventDefault();
    const panel = dialog ?? screen;
    if (panel.isActing) return showToast("The previous action is still in progress.");
    panel.isActing = true;
    panel.actionError = panel.successor = null;
    try {
      await work(event);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      const warning = error.isRejection ? "" : " The action may still have succeeded. Check before you retry.";
      if ((panel.successor ?? panel) === dialog) dialog.actionError = error.message + warning;
      else showToast(error.message + warning);
    } finally {
      panel.isActing = false;
    }
    refresh();
    byId("dialog").querySelector(".error")?.scrollIntoView({ block: "nearest" });
  };
}
