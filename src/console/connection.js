// Receives the event stream, which carries one overview per second, and reconnects if it fails. The states are:
//
//   idle       The user is not signed in, no event has arrived yet, or the tab is hidden.
//   live       Overviews are arriving from a leader.
//   no-leader  The node responds but cannot reach a leader.
//   lost       The stream ended or timed out. Retries follow after 1, 2 and 4 seconds, then every 5 seconds.
//   refused    The access key is not valid, or the person behind an authenticating proxy no longer has access.
import { loadPermissions, self, watch } from "./api.js";
import { SECOND, setClusterTime } from "./format.js";

const IDLE_TIMEOUT = 6 * SECOND;
const MAX_BACKOFF = 5 * SECOND;
const PERMISSIONS_INTERVAL = 3 * SECOND;

/**
 * The connection's current state. rejection is the node's error message if the node responded with an error instead of
 * a stream. onchange() receives the previous state.
 */
export const connection = { state: "idle", overview: null, rejection: null, onchange: null };
export const isLive = () => connection.state === "live";
export const isNodeResponding = () => isLive() || connection.state === "no-leader";

/** True if the overview is from a leader that the console no longer hears. A hidden tab can miss a whole failure. */
export const isOutdated = () => !isLive() && connection.overview?.leader > 0;
/** True if the node has reported since that overview that it cannot serve, which contradicts the overview's nodes. */
export const isContradicted = () => isOutdated() && (connection.state === "no-leader" || Boolean(connection.rejection));

let current = null; // the AbortController of the stream
let timer; // the idle timeout while a stream is open, otherwise the reconnect delay
let failures = 0;

function setState(state) {
  const before = connection.state;
  connection.state = state;
  connection.onchange(before);
}

function stop() {
  clearTimeout(timer);
  current?.abort();
  current = null;
}

function resetIdleTimer(stream) {
  clearTimeout(timer);
  timer = setTimeout(() => stream.abort(), IDLE_TIMEOUT);
}

async function follow(stream) {
  resetIdleTimer(stream);
  await loadPermissions(stream.signal);
  let loadedAt = performance.now();
  for await (const { name, data } of watch(stream.signal)) {
    // An administrator can change the key's rules or expiry. If the key is no longer valid, the stream ends.
    if (performance.now() - loadedAt > PERMISSIONS_INTERVAL) {
      loadedAt = performance.now();
      loadPermissions(stream.signal).catch(() => {});
    }
    resetIdleTimer(stream);
    failures = 0;
    connection.rejection = null;
    if (name === "overview") {
      connection.overview = data;
      setClusterTime(data.at_ms);
    }
    setState(data.leader ? "live" : "no-leader");
  }
}

export async function connect() {
  stop();
  const stream = new AbortController();
  current = stream;
  const began = performance.now();
  const failure = await follow(stream).catch((error) => error);
  if (stream !== current) return;
  stop();
  // The node ends a person's stream every minute, so that the proxy checks the session again.
  if (self?.person && !failure && performance.now() - began > MAX_BACKOFF) return connect();
  connection.rejection = failure?.status ? failure.message : null;
  if (failure?.status === 401 || (self?.person && failure?.status === 403)) {
    setState("refused");
  } else {
    timer = setTimeout(connect, Math.min(MAX_BACKOFF, 2 ** failures++ * SECOND));
    setState("lost");
  }
}

export function disconnect() {
  stop();
  setState("idle");
}
