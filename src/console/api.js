// The client for the admin API of the node that served this page (see holdfast-admin(7)). This module also checks the
// permissions of the signed-in access key.
import { selectedKey, storedKey } from "./credentials.js";
import { MINUTE, SECOND, sentence, splitHost, splitName, withLocalTimes } from "./format.js";
import { learnNames } from "./names.js";

const REQUEST_TIMEOUT = 15 * SECOND; // longer than a node waits for a reply from the leader
/** A filter makes the leader read the whole backlog. The node replies with an error if that makes no progress. */
const FILTER_TIMEOUT = 30 * MINUTE;
const NAMES_TIMEOUT = 3 * SECOND; // shorter than the idle timeout of the event stream
const EXIT_NO_LEADER = 3;
const EXIT_REFUSED = 7;

export class ApiError extends Error {
  /**
   * status is the HTTP status, or 0 if there was no response. exit and code are the command's exit status and error
   * code, if they are known. outdated and current are the members with those names in the reply.
   */
  constructor(status, message, exit, code, outdated, current) {
    super(sentence(withLocalTimes(message)));
    this.status = status;
    this.exit = exit;
    this.code = code;
    this.outdated = outdated;
    this.current = current;
  }

  /** True if the node, or the proxy in front of it, cannot serve anybody now. The request can succeed later. */
  get isUnavailable() {
    return this.status >= 500;
  }

  /** True if the node or its leader has not answered, so that another attempt can succeed. */
  get isOutage() {
    return this.isUnavailable || (this.status === 0 && (this.exit ?? EXIT_NO_LEADER) === EXIT_NO_LEADER);
  }

  /** True if the server rejected the command, which then had no effect. After other errors it may have run. */
  get isRejection() {
    return (this.status >= 400 && this.status < 500) || this.exit === EXIT_REFUSED;
  }
}

// --- The access key ---

/** The signed-in access key as { id, allow }, or null. Behind an authenticating proxy it also has person and keys. */
export let self = null;

export const isSignedIn = () => Boolean(storedKey() || self?.person);

export function forgetPerson() {
  self = null;
}

export async function loadPermissions(signal) {
  self = await runCommand("key/self", {}, signal);
}

/** Loads the permissions of a key that is not yet signed in. Throws an ApiError if the key is not valid. */
export async function checkKey(id, secret) {
  self = await runCommand("key/self", {}, undefined, `${id}:${secret}`);
}

/** Parses rules such as "orders*:publish,consume *:inspect" into a list of { pattern, permissions }. */
export function parseRules(allow) {
  return allow.split(" ").map((rule) => {
    const [pattern, permissions = ""] = rule.split(":");
    return { pattern, permissions: permissions.split(",") };
  });
}

function patternsWith(wanted) {
  return parseRules(self?.allow ?? "")
    .filter(({ permissions }) => permissions.some((permission) => wanted.includes(permission)))
    .map(({ pattern }) => pattern);
}

/**
 * Returns whether the signed-in key has any of these permissions on the named queue or topic. The result only selects
 * the controls to show. The server enforces the permissions. The name of a topic must come from topicName().
 */
export function may(name, ...permissions) {
  const [[scope], [host, rest]] = [splitName(name), splitHost(name)];
  function covers(pattern) {
    const [ruleHost, own] = splitHost(pattern);
    if (pattern === "*") return true;
    return ruleHost === host && (own.endsWith("*") ? rest.startsWith(own.slice(0, -1)) : rest === own);
  }
  return patternsWith(permissions)
    .map(splitName)
    .some(
      ([only, pattern]) =>
        (!only || only === (scope ?? "queues")) && (name === "*" ? pattern === "*" : covers(pattern)),
    );
}

export const maySee = (name) => may(name, "monitor", "inspect", "manage", "admin");
export const maySomewhere = (...permissions) => patternsWith(permissions).length > 0;
export const mayAdministerCluster = () => patternsWith(["admin"]).includes("*");

// --- Requests ---

/** Returns a string with a character for each byte of the text's UTF-8, which is the form that a header needs. */
const asBytes = (text) => String.fromCharCode(...new TextEncoder().encode(text));

/** Explains the member "unavailable" of a reply. Another node is no help if the cluster has lost its quorum. */
function explainUnavailable({ error, unavailable }) {
  const [, node, reached, peers, cause] = /^node (\d+) reaches (\d+) of (\d+) peers: (.*)$/s.exec(unavailable) ?? [];
  if (!node) return unavailable ?? error;
  if (cause.includes("is a standby"))
    return `Node ${node} is a standby, which accepts no access key. Open the console on another node. If the voters are lost, run 'holdfastctl problems' on this node's machine.`;
  const isAlone = reached === "0" && peers !== "0";
  return [
    sentence(`this node (${node}) reaches ${isAlone ? "none" : reached} of its peers: ${cause}`),
    isAlone && "Either the other nodes are down, or this one is cut off from them.",
    "It accepts no access key until it has a leader again.",
    "On its machine, run 'holdfastctl problems', which uses the control socket and needs no key.",
  ]
    .filter(Boolean)
    .join(" ");
}

async function request(path, options, key = storedKey()) {
  // The Accept header makes oauth2-proxy report an expired session with 401. Other proxies redirect.
  const login = key ? { Authorization: `Bearer ${asBytes(key)}` } : { "Holdfast-Key": selectedKey() };
  const headers = { Accept: "application/json, text/event-stream", ...login, ...options.headers };
  const response = await fetch(`v1/${path}`, { ...options, headers, cache: "no-store", redirect: "manual" });
  if (response.ok) return response;
  if (!key && (response.status === 401 || response.type === "opaqueredirect"))
    throw new ApiError(401, "your session has ended, so you must sign in again");
  const reply = await response.json().catch(() => ({}));
  throw new ApiError(
    response.status,
    explainUnavailable(reply) ?? `the node responded with HTTP status ${response.status}`,
    reply.exit,
    reply.code,
    reply.outdated,
    reply.current,
  );
}

const timeLimit = (fields) =>
  AbortSignal.timeout(fields.filter && (fields["dry-run"] || fields["as-of"]) ? FILTER_TIMEOUT : REQUEST_TIMEOUT);

async function post(path, fields, read, signal = timeLimit(fields), key = storedKey()) {
  try {
    const headers = { "Content-Type": "application/json" };
    return await read(await request(path, { method: "POST", headers, body: JSON.stringify(fields), signal }, key));
  } catch (error) {
    throw error instanceof ApiError ? error : new ApiError(0, "the node did not respond");
  }
}

const lookUpNames = (names) =>
  post("queue/names", { names }, (response) => response.json(), AbortSignal.timeout(NAMES_TIMEOUT));

async function parseReply(text) {
  await learnNames(text, lookUpNames);
  return JSON.parse(text);
}

/** Runs an admin command, such as runCommand("queue/show", { name }), and returns its reply. Throws an ApiError. */
export const runCommand = (command, fields = {}, signal, key) =>
  post(command, fields, async (response) => parseReply(await response.text()), signal, key);

/** Sends a base protocol admin request to a queue. See holdfast-protocol(7). */
export const sendAdminRequest = (queue, request) => runCommand("admin/request", { queue, request });

/** Yields the node's server-sent events as { name, data }. EventSource cannot send an Authorization header. */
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
      if (line.startsWith("data:")) yield { name, data: await parseReply(line.slice("data:".length)) };
    }
  }
}
