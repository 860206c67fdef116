// Signing in with an access key, and out again.
import { forgetKey, loadRights, maySomewhere, self, storeKey } from "./api.js";
import { ruleList } from "./access.js";
import { h } from "./dom.js";
import { answers, closeButton, field, localButton, section } from "./parts.js";
import { draw, openDialog } from "./screen.js";

const STORED_REASON = "holdfast-signed-out";
const WRONG_KEY = "There is no key with this id and secret.";

/** Signs in. Returns why that failed, or null. */
async function tryKey(id, secret) {
  if (!/^[\w-]+$/.test(id + secret)) return WRONG_KEY;
  storeKey(id, secret);
  try {
    await loadRights();
  } catch (error) {
    return error.status === 401 ? WRONG_KEY : error.message;
  }
  return maySomewhere("inspect", "manage", "admin")
    ? null
    : "This key may not look at anything: it needs the right inspect, manage or admin.";
}

export function signInScreen(onSignedIn) {
  let complaint = sessionStorage.getItem(STORED_REASON);
  sessionStorage.removeItem(STORED_REASON);

  async function submit(event) {
    event.preventDefault();
    const { key, secret } = event.target.elements;
    complaint = await tryKey(key.value.trim(), secret.value.trim());
    if (!complaint) return onSignedIn();
    forgetKey();
    draw();
  }

  const view = () =>
    h(
      "div.sign-in",
      h("h1", "Sign in"),
      h("p.lead", "With an access key. It is kept for this tab only."),
      h(
        "form",
        { onsubmit: submit },
        field("Key id", { name: "key", required: true, autofocus: true, autocomplete: "username" }),
        field("Secret", { name: "secret", type: "password", required: true, autocomplete: "current-password" }),
        complaint && h("p.complaint", { role: "alert" }, complaint),
        answers(h("button.main", "Sign in")),
      ),
      section(
        "No key yet?",
        null,
        h("p", "The quickstart has made one for its local cluster:"),
        h("pre", "cat ~/.holdfast-local/access-key.json"),
        h("p", "For any other cluster ask its operator, or make one on a node:"),
        h("pre", "holdfastctl key create NAME \\\n  --allow '*:publish,manage,admin'"),
        h("p.soft", "A key with ", h("code", "*:inspect"), " can look, and change nothing."),
      ),
    );

  return { title: "Sign in", isPublic: true, view };
}

/** Loading the page anew leaves nothing behind of what the key has seen. */
export function signOut(reason) {
  forgetKey();
  if (reason) sessionStorage.setItem(STORED_REASON, reason);
  location.reload();
}

export function showAccount() {
  openDialog({
    title: self ? `Signed in as ${self.id}` : "Signed in",
    view: () => [
      self && [h("p", "The console offers only what this key may do:"), h("div.lead", ruleList(self.allow))],
      answers(
        closeButton("Close", { autofocus: true }),
        localButton("Sign out", () => signOut()),
      ),
    ],
  });
}
