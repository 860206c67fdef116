// Where the console starts: which screen an address means, and the frame around all screens.
import { accessScreen } from "./access.js";
import { mayAdministerCluster, self, storedKey } from "./api.js";
import { auditScreen } from "./audit.js";
import { connect, connection, disconnect, isLive } from "./connection.js";
import { byId, fill, h } from "./dom.js";
import { clock, route } from "./format.js";
import { startKeyboard } from "./keyboard.js";
import { messageScreen } from "./message.js";
import { announceProblems, overviewScreen } from "./overview.js";
import { localButton, mark } from "./parts.js";
import { queueScreen } from "./queue.js";
import { queuesScreen } from "./queues.js";
import { tasksScreen } from "./tasks.js";
import { refresh, say, showScreen, shownAt } from "./screen.js";
import { startSearch } from "./search.js";
import { showAccount, signInScreen, signOut } from "./sign-in.js";
import { topicScreen, topicsScreen } from "./topics.js";

// "#/queue/emails" is queueScreen("emails"). Those with a title are in the navigation; the others are under one there.
const ROUTES = [
  { path: "", screen: overviewScreen, title: "Overview", shortcut: "o" },
  { path: "queues", screen: queuesScreen, title: "Queues", shortcut: "q" },
  { path: "queue", screen: queueScreen, under: "queues" },
  { path: "message", screen: messageScreen, under: "queues" },
  { path: "topics", screen: topicsScreen, title: "Topics", shortcut: "t" },
  { path: "topic", screen: topicScreen, under: "topics" },
  { path: "tasks", screen: tasksScreen, title: "Tasks", shortcut: "r" },
  { path: "access", screen: accessScreen, title: "Access", shortcut: "a", isOffered: mayAdministerCluster },
  { path: "audit", screen: auditScreen, title: "Audit", shortcut: "l" },
];

const pages = () => ROUTES.filter((page) => page.title && (page.isOffered?.() ?? true));

/** Names and ids have no characters that an address would escape. An address that means nothing is the overview. */
function currentRoute() {
  const [, path, ...words] = location.hash.split("/");
  const found = ROUTES.find((entry) => entry.path === path && (entry.title || words[0]));
  return { ...(found ?? ROUTES[0]), words };
}

function banner() {
  const age = shownAt() && `The numbers are from ${clock(shownAt())}. `;
  if (connection.state === "lost") {
    const advice = "Trying again every few seconds. If this node is down, open the console on another one.";
    return [
      h("p", mark("wrong"), h("b", " Connection lost. "), age, connection.refusal ?? advice),
      localButton("Try now", connect),
    ];
  }
  if (connection.state === "no-leader") {
    const advice = "The numbers are the last that were known, and nothing can be changed until a leader is elected.";
    return h("p", mark("wrong"), h("b", " This node reaches no leader. "), advice);
  }
  return [];
}

function drawFrame() {
  const here = currentRoute();
  const link = ({ path, title }) =>
    h("a", { href: route(path), "aria-current": path === (here.under ?? here.path) && "page" }, title);
  document.body.classList.toggle("signed-out", !storedKey());
  document.body.classList.toggle("stale", Boolean(storedKey()) && !isLive());
  fill("pages", pages().map(link));
  fill("account", h("span.unseen", "Signed in as "), self?.id ?? "…");
  fill("pulse", isLive() ? [h("span", "Live"), h("time.wide", clock(connection.overview.at_ms))] : "Not live");
  fill("connection", banner());
}

function navigate() {
  const { screen, words } = currentRoute();
  showScreen(storedKey() ? screen(...words) : signInScreen(start));
  drawFrame();
}

function start() {
  navigate();
  if (storedKey() && !document.hidden) connect();
}

connection.onchange = (before) => {
  if (connection.state === "refused") return signOut("The key was revoked, or has a new secret.");
  if (!isLive() && before === "live") say("");
  if (isLive() && before === "lost") say("Connected again.");
  if (isLive() && before === "no-leader") say(`Node ${connection.overview.leader} leads now.`);
  if (isLive()) announceProblems(connection.overview);
  drawFrame();
  refresh();
};

addEventListener("hashchange", () => {
  navigate();
  scrollTo(0, 0);
  byId("main").focus({ preventScroll: true });
});

// A browser opens six connections to a node at most: with a stream in each of six tabs, no request would get through.
document.addEventListener("visibilitychange", () => {
  if (document.hidden) disconnect();
  else if (storedKey()) connect();
});

byId("skip").onclick = (event) => {
  event.preventDefault();
  byId("main").focus();
};
byId("account").onclick = showAccount;
startKeyboard(pages);
startSearch(pages);
start();
