// The list of policies, one policy, and the policies of one queue or exchange. holdfast-policies(7) has the rules.
import { runCommand } from "./api.js";
import { h } from "./dom.js";
import { decoded, number, route, splitHost } from "./format.js";
import { pager } from "./pager.js";
import { amount, codeBlock, detailList, head, queueLink, section, table } from "./parts.js";

const policyRoute = (name, host, isOperator) => route("policy", name, host, ...(isOperator ? ["operator"] : []));
const policyLink = (name, ...rest) => h("a", { href: policyRoute(name, ...rest) }, name);

/** Returns the policy that a problem's cause names as { href, before, name, after }, or null if it names none. */
export function blamedPolicy({ queue, cause }) {
  const [, before, operator, name, after] = /^(.*? from the (operator )?policy ')(.*)('\.)$/s.exec(cause) ?? [];
  return name ? { href: policyRoute(name, splitHost(queue)[0], operator), before, name, after } : null;
}

/** Returns a label for each policy of a queue or exchange in a list. */
export const policyBadges = ({ user_policy, operator_policy }) => [
  user_policy && h("span.badge", `Policy ${user_policy}`),
  operator_policy && h("span.badge", `Operator policy ${operator_policy}`),
];

/** Returns the section of a queue or exchange that says which values come from which policy. */
export function policySection(shown) {
  const { user_policy: policy, operator_policy, policy_values: values = [], policy_note: note } = shown;
  const host = shown.vhost ?? splitHost(shown.queue ?? shown.topic)[0];
  const names = [
    policy && ["the policy ", policyLink(policy, host)],
    policy && operator_policy && " and ",
    operator_policy && ["the operator policy ", policyLink(operator_policy, host, true)],
  ];
  const item = ({ argument, value, source, replaced_by }) =>
    h(
      "li.setting.tag",
      h("span", `${argument} from ${shown[source]}${replaced_by ? `, replaced by the setting ${replaced_by}` : ""}`),
      h("b", value || '""'),
    );
  return (
    (policy || operator_policy || note) &&
    section(
      "Policy",
      h("a", { href: route("queues", "policies") }, "All policies"),
      (policy || operator_policy) && h("p.soft", "It has ", names, "."),
      h("ul", values.map(item)),
      note && h("p.soft", `Note: ${note}.`),
    )
  );
}

export function policiesScreen() {
  const list = pager("policy/list", "policies", { isByHost: true });
  const nameCell = ({ name, vhost, operator }) => [
    policyLink(name, vhost, operator),
    " ",
    operator && h("span.badge", "Operator"),
  ];
  const view = (page) => [
    head(h("h1", "Policies"), list.filter()),
    table({
      label: "Policies",
      columns: [
        { title: "Policy", kind: "name", cell: nameCell },
        { title: "Virtual host", cell: (row) => row.vhost },
        { title: "Pattern", cell: (row) => h("code", row.pattern) },
        { title: "Applies to", kind: "mid", cell: (row) => row["apply-to"] },
        { title: "Priority", kind: "n mid", cell: (row) => String(row.priority) },
        { title: "Definition", cell: (row) => h("code", JSON.stringify(row.definition)) },
      ],
      rows: page.rows,
      key: (row) => JSON.stringify([row.vhost, row.name, row.operator]),
      empty: list.empty("There are no policies that this key can view. Create one with holdfastctl policy set."),
    }),
    list.buttons(page),
  ];
  return { title: "Policies", load: list.load, view };
}

const shellWord = (text) => (/^[\w./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

/** Returns the command that sets the policy to its current values. */
function setCommand({ name, pattern, definition, vhost, priority, "apply-to": applyTo }, isOperator) {
  const args = [name, pattern, JSON.stringify(definition)];
  const options = [
    ...["--apply-to", applyTo],
    ...(priority !== 0 ? ["--priority", String(priority)] : []),
    ...(vhost !== "/" ? ["--vhost", vhost] : []),
    ...(isOperator ? ["--operator"] : []),
  ];
  const words = args.some((arg) => arg.startsWith("-")) ? [...options, "--", ...args] : [...args, ...options];
  return ["holdfastctl", "policy", "set", ...words].map(shellWord).join(" ");
}

export function policyScreen(encodedName, encodedHost = "/", kind) {
  const [name, vhost, operator] = [decoded(encodedName), decoded(encodedHost), kind === "operator"];

  function effect(match) {
    const applied = operator ? match.operator_policy : match.user_policy;
    if (applied === name) return "Applies";
    return applied ? h("p", "Has ", policyLink(applied, vhost, operator), " instead") : "Does not apply";
  }

  const view = ({ policy, matches, match_count, complete }) => [
    head(
      h("div.title", h("h1", name), h("span.badge", operator ? "Operator policy" : "Policy")),
      h("a", { href: route("queues", "policies") }, "All policies"),
    ),
    detailList([
      ["Virtual host", policy.vhost],
      ["Pattern", h("code", policy.pattern)],
      ["Applies to", policy["apply-to"]],
      ["Priority", String(policy.priority)],
      ["Definition", h("code", JSON.stringify(policy.definition))],
    ]),
    section(
      "Correct the policy",
      null,
      codeBlock("Command", "Change the values in this command, and run it.", setCommand(policy, operator)),
    ),
    section(
      "Matches",
      (match_count > matches.length || !complete) &&
        h("span.soft", `The first ${matches.length} of ${complete ? "" : "at least "}${number(match_count)}`),
      table({
        label: "Matches",
        columns: [
          { title: "Name", kind: "name", cell: (match) => queueLink(match.stored_name, match.name) },
          { title: "Kind", kind: "mid", cell: (match) => match.kind },
          { title: "Policy", cell: effect },
          { title: "Messages", kind: "n", cell: (match) => amount(match.kind === "queue" ? match.messages : null) },
        ],
        rows: matches,
        key: (match) => match.stored_name,
        empty: "The policy matches no queue or exchange.",
      }),
    ),
  ];
  return { title: name, load: () => runCommand("policy/show", { name, vhost, operator }), view };
}
