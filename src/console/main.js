// The console's entry point. It maps URLs to screens and draws the header and the connection banner.
import { accessScreen } from "./access.js";
import { isSignedIn, mayAdministerCluster, maySee, self } from "./api.js";
import { auditScreen } from "./audit.js";
import { connect, connection, disconnect, isLive } from "./connection.js";
import { restoreKey } from "./credentials.js";
import { byId, fill, h } from "./dom.js";
import { findScreen } from "./find-screen.js";
import { SECOND, clock, now, route } from "./format.js";
import { startKeyboard } from "./keyboard.js";
import { messageScreen } from "./message.js";
import { failedNodes, nodesScreen } from "./nodes.js";
import { overviewScreen } from "./overview.js";
import { breakable, localButton, mark, withCommands } from "./parts.js";
import { policyScreen } from "./policies.js";
import { announceProblems } from "./problems.js";
import { queueScreen } from "./queue.js";
import { queuesScreen } from "./queues.js";
import { scheduleScreen, schedulesScreen } from "./schedules.js";
import { tasksScreen } from "./tasks.js";
import { extendToast, refresh, scheduleUpdate, showToast, showScreen, shownAt } from "./screen.js";
import { startSearch } from "./search.js";
import { askProxy, endProxySession, showAccount, signInScreen, signOut } from "./sign-in.js";
import { sourcesScreen } from "./subscriptions.js";
import { subscriptionsScreen, topicScreen, topicsScreen } from "./topics.js";
import { binScreen, trashScreen } from "./trash.js";

// "#/queue/emails" maps to queueScreen("emails"). Routes with a title appear in the navigation bar. For the other
// routes, "under" names the navigation entry to highlight.
const ROUTES = [
  { path: "", screen: overviewScreen, title: "Overview", shortcut: "o" },
  { path: "overview", screen: overviewScreen, under: "" },
  { path: "queues", screen: queuesScreen, title: "Queues", shortcut: "q" },
  { path: "queue", screen: queueScreen, under: "queues" },
  { path: "message", screen: messageScreen, under: "queues" },
  { path: "policy", screen: policyScreen, under: "queues" },
  { path: "find", screen: findScreen, under: "queues" },
  { path: "topics", screen: topicsScreen, title: "Topics", shortcut: "t" },
  { path: "topic", screen: topicScreen, under: "topics" },
  { path: "subscriptions", screen: subscriptionsScreen, under: "topics" },
  { path: "sources", screen: sourcesScreen, under: "topics" },
  { path: "schedules", screen: schedulesScreen, title: "Schedules", shortcut: "s" },
  { path: "schedule", screen: scheduleScreen, under: "schedules" },
  { path: "tasks", screen: tasksScreen, title: "Tasks", shortcut: "r" },
  { path: "trash", screen: trashScreen, title: "Trash", shortcut: "b" },
  { path: "bin", screen: binScreen, under: "trash" },
  { path: "nodes", screen: nodesScreen, title: "Nodes", shortcut: "n", isOffered: () => maySee("*") },
  { path: "access", screen: accessScreen, title: "Access", shortcut: "a", isOffered: mayAdministerCluster },
  { path: "audit", screen: auditScreen, title: "Audit", shortcut: "l" },
];

const pages = () => ROUTES.filter((page) => page.title && (page.isOffered?.() ?? true));

/** Returns the route for the current URL, or the overview if none matches. Its arguments are not decoded. */
function currentRoute() {
  const [, path, ...args] = location.hash.split("/");
  const found = ROUTES.find((entry) => entry.path === path && (entry.title || args[0]));
  return { ...(found ?? ROUTES[0]), args };
}

function banner() {
  const age = shownAt() && `The data is from ${clock(shownAt())}. `;
  if (connection.state === "lost") {
    const advice = "Retrying every few seconds. If this node is down, open the console on another node.";
    return [
      h(
        "p",
        mark("critical"),
        h("b", connection.rejection ? " This node cannot serve the console. " : " Connection lost. "),
        age,
        connection.rejection ? [withCommands(connection.rejection), " Retrying every few seconds."] : advice,
      ),
      localButton("Retry now", connect),
      connection.rejection && failedNodes(), // A node rejects all keys after some time without a leader.
    ];
  }
  if (connection.state === "no-leader") {
    const advice = "The last known data is shown. You cannot make changes until a leader is elected.";
    return [h("p", mark("critical"), h("b", " This node cannot reach a leader. "), advice), failedNodes()];
  }
  return failedNodes() ?? [];
}

function drawFrame() {
  const here = currentRoute();
  const link = ({ path, title }) =>
    h("a", { href: route(path), "aria-current": path === (here.under ?? here.path) && "page" }, title);
  document.body.classList.toggle("signed-out", !isSignedIn());
  document.body.classList.toggle("stale", isSignedIn() && !isLive());
  fill("pages", pages().map(link));
  fill("account", h("span.unseen", "Signed in as "), self?.person ?? self?.id ?? "…");
  fill("live-status", isLive() ? [h("span", "Live"), h("time.wide", clock(connection.overview.at_ms))] : "Not live");
  fill("cluster", breakable(connection.overview?.cluster_name ?? "Holdfast"));
  fill("connection", banner());
}

function navigate() {
  const { screen, args } = currentRoute();
  showScreen(isSignedIn() ? screen(...args) : signInScreen(start));
  drawFrame();
}

function start() {
  navigate();
  if (isSignedIn() && !document.hidden) connect();
}

/** The node does not say why it rejects a key. The console's estimate of cluster time can be a little behind. */
const refusalReason = () =>
  self?.expires_ms <= now() + 2 * SECOND
    ? "The key has expired."
    : "The key has expired or was revoked, or its secret was rotated.";

connection.onchange = (before) => {
  if (connection.state === "refused" && self?.person) {
    endProxySession(connection.rejection);
    return navigate();
  }
  if (connection.state === "refused") return signOut(refusalReason());
  if (!isLive() && before === "live") showToast("");
  if (isLive() && before === "lost") extendToast("Reconnected.");
  if (isLive() && before === "no-leader") extendToast(`Node ${connection.overview.leader} is now the leader.`);
  if (isLive()) announceProblems(connection.overview);
  drawFrame();
  if (isLive() && before === "live") scheduleUpdate();
  else refresh();
};

// A reload discards all data that was loaded with the previous key.
await restoreKey(() => location.reload());
if (!isSignedIn()) await askProxy();

addEventListener("hashchange", () => {
  navigate();
  scrollTo(0, 0);
  byId("main").focus({ preventScroll: true });
});

// Hidden tabs close their stream. A browser opens at most six connections to a node, so streams in six tabs would block
// all requests.
document.addEventListener("visibilitychange", () => {
  if (document.hidden) disconnect();
  else if (isSignedIn()) connect();
});

byId("skip").onclick = (event) => {
  event.preventDefault();
  byId("main").focus();
};
byId("account").onclick = showAccount;
startKeyboard(pages);
startSearch(pages);
start();
