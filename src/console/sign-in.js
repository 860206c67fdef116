// The sign-in screen, the account dialog and sign-out.
import { checkKey, forgetPerson, loadPermissions, maySomewhere, self } from "./api.js";
import { ruleList } from "./access.js";
import { forgetKey, selectKey, storeKey } from "./credentials.js";
import { h } from "./dom.js";
import { SECOND } from "./format.js";
import { buttonRow, closeButton, field, localButton, section, withCommands } from "./parts.js";
import { draw, openDialog } from "./screen.js";

const STORED_REASON = "holdfast-signed-out";
const WRONG_KEY = "The key id or secret is incorrect, or the key has expired.";
const PROXY_SIGN_OUT = "/oauth2/sign_out";
const RETRY_INTERVAL = 2 * SECOND;

let proxyOutage = null; // the reason why the node behind an authenticating proxy cannot serve anybody
let retryTimer;
let proxyRefusal = null; // the reason why a person behind an authenticating proxy has no access

export function endProxySession(reason) {
  proxyRefusal = reason;
  selectKey("");
  forgetPerson();
}

/** Signs in without a key if an authenticating proxy adds its own. Without such a proxy, the node responds with 401. */
export async function askProxy() {
  const error = await loadPermissions().catch((failure) => failure);
  if (error?.status === 0) return;
  proxyOutage = error?.isUnavailable ? error.message : null;
  if (error && !proxyOutage && error.status !== 401) endProxySession(error.message);
}

function leaveProxy() {
  selectKey("");
  location.assign(PROXY_SIGN_OUT);
}

function switchKey(id) {
  selectKey(id);
  location.reload();
}

const refusalView = () =>
  h(
    "div.sign-in",
    h("h1", "No access"),
    h("p.lead", { role: "alert" }, proxyRefusal),
    buttonRow(
      localButton("Try again", () => location.reload(), { class: "main" }),
      localButton("Sign out", leaveProxy),
    ),
  );

/** Returns a screen that asks the proxy again, and calls onEnd() when the node can serve. */
function outageScreen(onEnd) {
  async function retry() {
    await askProxy();
    if (!proxyOutage) return onEnd();
    clearTimeout(retryTimer);
    retryTimer = setTimeout(retry, RETRY_INTERVAL);
    draw();
  }
  retryTimer = setTimeout(retry, RETRY_INTERVAL);
  const view = () =>
    h(
      "div.sign-in",
      h("h1", "Cluster unavailable"),
      h("p.lead", { role: "alert" }, withCommands(proxyOutage)),
      h("p.soft", "Retrying every few seconds."),
    );
  return { title: "Cluster unavailable", isPublic: true, view };
}

/** Signs in. Returns null on success, and otherwise { message, isTemporary }. */
async function tryKey(id, secret) {
  if (!/^[\w.@-]+$/.test(id) || !/^\P{Cc}+$/u.test(secret)) return { message: WRONG_KEY };
  try {
    await checkKey(id, secret);
  } catch (error) {
    if (error.status === 401) return { message: WRONG_KEY };
    return { message: error.message, isTemporary: error.isUnavailable || error.status === 0 };
  }
  if (!maySomewhere("monitor", "inspect", "manage", "admin"))
    return { message: "This key cannot use the console. It needs the monitor, inspect, manage or admin permission." };
  storeKey(id, secret);
  return null;
}

export function signInScreen(onSignedIn) {
  clearTimeout(retryTimer);
  if (proxyOutage) return outageScreen(onSignedIn);
  if (proxyRefusal) return { title: "No access", isPublic: true, view: refusalView };
  let failure = { message: sessionStorage.getItem(STORED_REASON) };
  let attempts = 0;
  sessionStorage.removeItem(STORED_REASON);

  async function attempt(id, secret) {
    clearTimeout(retryTimer);
    const own = ++attempts;
    const result = await tryKey(id, secret);
    if (!result) return onSignedIn();
    if (own !== attempts) return;
    failure = result;
    if (failure.isTemporary) retryTimer = setTimeout(attempt, RETRY_INTERVAL, id, secret);
    draw();
  }

  function submit(event) {
    event.preventDefault();
    const { key, secret } = event.target.elements;
    attempt(key.value.trim(), secret.value.replace(/^ +| +$/g, ""));
  }

  const view = () =>
    h(
      "div.sign-in",
      h("h1", "Sign in"),
      h("p.lead", "Enter an access key. You stay signed in until you sign out or close the last tab."),
      h(
        "form",
        { onsubmit: submit },
        field("Key id", { name: "key", required: true, autofocus: true, autocomplete: "username" }),
        field("Secret", { name: "secret", type: "password", required: true, autocomplete: "current-password" }),
        failure.message && h("p.error", { role: "alert" }, withCommands(failure.message)),
        failure.isTemporary && h("p.soft", "Retrying every few seconds."),
        buttonRow(h("button.main", "Sign in")),
      ),
      section(
        "No key yet?",
        null,
        h("p", "The quickstart creates a key for its local cluster:"),
        h("pre", "cat ~/.holdfast-local/access-key.json"),
        h("p", "For any other cluster, contact its operator or create a key on a node:"),
        h("pre", "holdfastctl key create NAME \\\n  --allow '*:publish,manage,admin'"),
        h("p.soft", "A key with ", h("code", "*:inspect"), " has read-only access."),
      ),
    );

  return { title: "Sign in", isPublic: true, view };
}

/** Signs out in all tabs and reloads the page, which discards all data that was loaded with the key. */
export function signOut(reason) {
  forgetKey();
  if (reason) sessionStorage.setItem(STORED_REASON, reason);
  location.reload();
}

export function showAccount() {
  openDialog({
    title: self ? `Signed in as ${self.person ?? self.id}` : "Signed in",
    view: () => [
      self?.person && h("p", "You are using the access key ", h("code", self.id), " of one of your groups."),
      self && [
        h("p", "The console shows only the actions that these permissions allow:"),
        h("div.lead", ruleList(self.allow)),
      ],
      buttonRow(
        closeButton("Close", { autofocus: true }),
        self?.keys?.filter((id) => id !== self.id).map((id) => localButton(`Switch to ${id}`, () => switchKey(id))),
        localButton("Sign out", () => (self?.person ? leaveProxy() : signOut())),
      ),
    ],
  });
}
