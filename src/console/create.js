// The dialogs that create and delete queues, topics and subscriptions.
import { runCommand } from "./api.js";
import { connectionCode, loadAddresses } from "./connect.js";
import { h } from "./dom.js";
import { count, route, splitHost } from "./format.js";
import { hostField } from "./hosts.js";
import { buttonRow, confirmAction, button, closeButton, copyButton, detailList, field, form } from "./parts.js";
import { countAndAsk } from "./question.js";
import { action, closeDialogAndVisit, dismissDialog, openDialog } from "./screen.js";
import { subscriptionFields, withoutUnusedScope } from "./subscriptions.js";
import { trashOutlook, undoOf } from "./undo.js";

function showCreated(created) {
  const { queue: name, kind, logins } = created;
  openDialog({
    title: `Created ${name}`,
    hasSecret: Boolean(logins),
    load: loadAddresses,
    view: (addresses) => [
      h("div", addresses && connectionCode(name, kind, addresses)),
      logins && [
        h("h3", "Passwords for the base protocol"),
        h("p.soft", "Clients with an access key do not need these passwords. They are shown only once."),
        detailList(Object.values(logins).map(({ username, password }) => [username, h("code", password)])),
      ],
      buttonRow(
        h(
          "a.main.button",
          { href: route(kind === "topic" ? "topic" : "queue", name), onclick: dismissDialog },
          `Open the ${kind}`,
        ),
        logins && copyButton("Copy the passwords", JSON.stringify(created)),
        closeButton("Close"),
      ),
    ],
  });
}

function openCreateDialog(kind, given = {}, moreFields = () => []) {
  const create = async (values) =>
    showCreated(await runCommand(`${kind}/create`, { ...given, ...withoutUnusedScope(values) }));
  const name = { name: "name", required: true, autofocus: true, maxlength: kind === "topic" ? 256 : 120 };
  openDialog({
    title: `New ${kind}`,
    view: () =>
      form("Create", create, field("Name", name, "Letters, digits, hyphens, underscores and dots."), moreFields()),
  });
}

export const openNewQueueDialog = () => openCreateDialog("queue", {}, hostField);
export const openNewTopicDialog = () => openCreateDialog("topic", {}, hostField);

export function openNewSubscriptionDialog(topic) {
  openCreateDialog("subscription", { topic, vhost: splitHost(topic)[0] }, subscriptionFields);
}

/** Returns a delete button that requires confirmation. contents describes what a topic or exchange loses. */
export function deleteButton(kind, name, contents) {
  function ask(dryRun, answer, outdated) {
    const { messages, lag, exchange_delayed: delayed, sources_note: sources } = dryRun;
    // A busy queue could never be deleted if the second question also excluded new messages.
    const force = outdated === "messages";
    confirmAction({
      title: `Delete the ${kind} ${name}?`,
      text: [
        sources && h("b", `${sources} `),
        kind === "topic" && "Its subscribed queues remain, but lose their lag. ",
        kind === "exchange"
          ? "Its bound queues remain. "
          : "Its credentials are revoked and its clients are disconnected. ",
        delayed > 0 && `Up to ${count(delayed, "delayed message")} will reach no queue, and be deleted when due. `,
        force && "All messages that still arrive are deleted too. ",
        trashOutlook(dryRun),
      ],
      verb: `Delete it with ${contents ?? count(messages + lag, "message") + (force ? " or more" : "")}`,
      async work() {
        const screen = location.hash;
        const reply = await answer({ force });
        closeDialogAndVisit(route(["topic", "exchange"].includes(kind) ? "topics" : "queues"));
        return { text: `Deleted ${name}.`, undo: undoOf(name, reply, screen) };
      },
    });
  }
  const open = action(() => countAndAsk(`${kind}/delete`, { name }, ask));
  return buttonRow(button(`Delete this ${kind}`, open));
}
