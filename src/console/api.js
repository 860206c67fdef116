// The admin port of the node that served this page (holdfast-admin(7)), and the access key that we use there.
import { SECOND, sentence } from "./format.js";

const STORED_KEY = "holdfast-key";
const REQUEST_TIMEOUT = 15 * SECOND; // longer than a node waits for its leader

export class ApiError extends Error {
  /** status: that of HTTP, or 0 if no answer came. */
  constructor(status, message) {
    super(sentence(message));
    this.status = status;
  }

  /** A refusal has changed nothing. After any other failure the command may have been carried out. */
  get isRefusal() {
    return this.status >= 400 && this.status < 500;
  }
}

// --- The key ---

/** Who is signed in: { id, allow }. */
export let self = null;

// Session storage survives a reload, and ends with the tab.
export const storedKey = () => sessionStorage.getItem(STORED_KEY);
export const storeKey = (id, secret) => sessionStorage.setItem(STORED_KEY, `${id}:${secret}`);

export function forgetKey() {
  sessionStorage.removeItem(STORED_KEY);
  self = null;
}

export async function loadRights(signal) {
  self = await call("key/self", {}, signal);
}

/** Takes "orders*:publish,consume *:inspect" apart. */
export function parseRules(allow) {
  return allow.split(" ").map((rule) => {
    const [pattern, rights = ""] = rule.split(":");
    return { pattern, rights: rights.split(",") };
  });
}

function patternsWith(wanted) {
  return parseRules(self?.allow ?? "")
    .filter(({ rights }) => rights.some((right) => wanted.includes(right)))
    .map(({ pattern }) => pattern);
}

/** Whether our key has one of these rights on a name. This decides what is offered; the server decides what is done. */
export function may(name, ...rights) {
  return patternsWith(rights).some((pattern) =>
    pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern,
  );
}

export const maySee = (name) => may(name, "inspect", "manage", "admin");
export const maySomewhere = (...rights) => patternsWith(rights).length > 0;
export const mayAdministerCluster = () => patternsWith(["admin"]).includes("*");

// --- Requests ---

async function request(path, options) {
  const headers = { Authorization: `Bearer ${storedKey()}`, ...options.headers };
  const response = await fetch(`v1/${path}`, { ...options, headers, cache: "no-store" });
  if (response.ok) return response;
  const answer = await response.json().catch(() => ({}));
  throw new ApiError(response.status, answer.error ?? `the node answered with status ${response.status}`);
}

/** Runs a command, such as call("queue/show", { name }). Throws an ApiError. */
export async function call(command, fields = {}, signal = AbortSignal.timeout(REQUEST_TIMEOUT)) {
  try {
    const headers = { "Content-Type": "application/json" };
    const response = await request(command, { method: "POST", headers, body: JSON.stringify(fields), signal });
    return await response.json();
  } catch (error) {
    throw error instanceof ApiError ? error : new ApiError(0, "the node did not answer");
  }
}

/** What the administrator of a queue may ask: see holdfast-protocol(7). */
export const askQueue = (queue, request) => call("admin/ask", { queue, request });

/** Yields the node's events as { name, data }. EventSource is of no use here: it cannot send our key. */
export async function* watch(signal) {
  const response = await request("watch", { signal });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let unfinished = "";
  let name;
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = (unfinished + chunk.value).split("\n");
    unfinished = lines.pop();
    for (const line of lines) {
      if (line.startsWith("event:")) name = line.slice("event:".length).trim();
      if (line.startsWith("data:")) yield { name, data: JSON.parse(line.slice("data:".length)) };
    }
  }
}
