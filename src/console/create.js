// Creating and deleting queues, topics and subscriptions.
import { call } from "./api.js";
import { h } from "./dom.js";
import { route } from "./format.js";
import { answers, askFirst, button, closeButton, copyButton, facts, field, form } from "./parts.js";
import { openDialog } from "./screen.js";

function showLogins(created) {
  const { queue: name, kind, logins } = created;
  openDialog({
    title: `Created ${name}`,
    view: () => [
      h("p", "Programs log in with these names and passwords, which are shown only this once."),
      facts(Object.values(logins).map(({ username, password }) => [username, h("code", password)])),
      answers(
        copyButton("Copy as a login file", JSON.stringify(created), { class: "main", autofocus: true }),
        closeButton("Close"),
        h("a", { href: route(kind === "topic" ? "topic" : "queue", name) }, `Open the ${kind}`),
      ),
    ],
  });
}

function askNew(kind, given = {}, moreFields = () => []) {
  const create = async (values) => showLogins(await call(`${kind}/create`, { ...given, ...values }));
  const name = { name: "name", required: true, autofocus: true, maxlength: 120 };
  openDialog({
    title: `New ${kind}`,
    view: () =>
      form("Create", create, field("Name", name, "Letters, digits, hyphens, underscores and dots."), moreFields()),
  });
}

export const askNewQueue = () => askNew("queue");
export const askNewTopic = () => askNew("topic");

export function askNewSubscription(topic) {
  askNew("subscription", { topic }, () => [
    field("Only these kinds", { name: "kinds" }, "Such as article,photo. Empty: all kinds."),
    field("Only paths that begin with", { name: "prefix" }, "Such as news/sport. Empty: all paths."),
  ]);
}

/** contents: what is lost with it, in words. */
export function deleteButton(kind, name, contents) {
  const question = {
    title: `Delete the ${kind} ${name}?`,
    text: "Its logins end and its clients are disconnected. Nobody can bring it back.",
    verb: `Delete it with ${contents}`,
    async work() {
      await call(`${kind}/delete`, { name });
      location.hash = route(kind === "topic" ? "topics" : "queues");
      return `Deleted ${name}.`;
    },
  };
  return answers(button(`Delete this ${kind}`, () => askFirst(question)));
}
