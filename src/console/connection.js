// The stream of overviews, one a second, and its repair. The state is one of:
//
//   idle       not signed in, or not heard from yet, or the tab is hidden
//   live       overviews arrive from a leader
//   no-leader  the node answers, but no leader does
//   lost       the stream has ended or is silent; we try again after 1, 2, 4 and then every 5 seconds
//   refused    the key is not good (any more)
import { loadRights, watch } from "./api.js";
import { SECOND, setClusterTime } from "./format.js";

const SILENCE_LIMIT = 6 * SECOND;
const LONGEST_PAUSE = 5 * SECOND;

/** refusal: the node's own words, if it has answered but gave no stream. onchange() gets the state before. */
export const connection = { state: "idle", overview: null, refusal: null, onchange: null };
export const isLive = () => connection.state === "live";

let current = null; // the AbortController of the stream
let timer; // for the silence while there is a stream, else for the next attempt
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

function expectNews(stream) {
  clearTimeout(timer);
  timer = setTimeout(() => stream.abort(), SILENCE_LIMIT);
}

async function follow(stream) {
  expectNews(stream);
  await loadRights(stream.signal);
  for await (const { name, data } of watch(stream.signal)) {
    expectNews(stream);
    failures = 0;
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
  const failure = await follow(stream).catch((error) => error);
  if (stream !== current) return;
  stop();
  if (failure?.status === 401) {
    setState("refused");
  } else {
    timer = setTimeout(connect, Math.min(LONGEST_PAUSE, 2 ** failures++ * SECOND));
    connection.refusal = failure?.status ? failure.message : null;
    setState("lost");
  }
}

export function disconnect() {
  stop();
  setState("idle");
}
