// The sign-in screen, the account dialog and sign-out.
import { checkKey, forgetPerson, loadPermissions, maySomewhere, self } from "./api.js";
import { ruleList } from "./access.js";
import { forgetKey, selectKey, storeKey } from "./credentials.js";
import { h } from "./dom.js";
import { buttonRow, closeButton, field, localButton, section } from "./parts.js";
import { draw, openDialog } from "./screen.js";

const STORED_REASON = "holdfast-signed-out";
const WRONG_KEY = "The key id or secret is incorrect, or the key has expired.";
const PROXY_SIGN_OUT = "/oauth2/sign_out";

let proxyRefusal = null; // the reason why a person behind an authenticating proxy has no access

export function endProxySession(reason) {
  proxyRefusal = reason;
  selectKey("");
  forgetPerson();
}

/** Signs in without a key if an authenticating proxy adds its own. Without such a proxy, the node responds with 401. */
export async function askProxy() {
  await loadPermissions().catch((error) => [0, 401].includes(error.status) || endProxySession(error.message));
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

/** Signs in. Returns an error message, or null on success. */
async function tryKey(id, secret) {
  if (!/^[\w-]+$/.test(id) || !/^\P{Cc}+$/u.test(secret)) return WRONG_KEY;
  try {
    await checkKey(id, secret);
  } catch (error) {
    return error.status === 401 ? WRONG_KEY : error.message;
  }
  if (!maySomewhere("monitor", "inspect", "manage", "admin"))
    return "This key cannot use the console. It needs the monitor, inspect, manage or admin permission.";
  storeKey(id, secret);
  return null;
}

export function signInScreen(onSignedIn) {
  if (proxyRefusal) return { title: "No access", isPublic: true, view: refusalView };
  let failure = sessionStorage.getItem(STORED_REASON);
  sessionStorage.removeItem(STORED_REASON);

  async function submit(event) {
    event.preventDefault();
    const { key, secret } = event.target.elements;
    failure = await tryKey(key.value.trim(), secret.value.replace(/^ +| +$/g, ""));
    if (!failure) return onSignedIn();
    draw();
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
        failure && h("p.error", { role: "alert" }, failure),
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
