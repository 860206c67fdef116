// The list of policies, and the policies of one queue or exchange. holdfast-policies(7) has the rules.
import { h } from "./dom.js";
import { route } from "./format.js";
import { pager } from "./pager.js";
import { head, section, table } from "./parts.js";

/** Returns a label for each policy of a queue or exchange in a list. */
export const policyBadges = ({ user_policy, operator_policy }) => [
  user_policy && h("span.badge", `Policy ${user_policy}`),
  operator_policy && h("span.badge", `Operator policy ${operator_policy}`),
];

/** Returns the section of a queue or exchange that says which values come from which policy. */
export function policySection(shown) {
  const { user_policy: policy, operator_policy, policy_values: values = [], policy_note: note } = shown;
  const names = [policy && `the policy ${policy}`, operator_policy && `the operator policy ${operator_policy}`];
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
      (policy || operator_policy) && h("p.soft", `It has ${names.filter(Boolean).join(" and ")}.`),
      h("ul", values.map(item)),
      note && h("p.soft", `Note: ${note}.`),
    )
  );
}

export function policiesScreen() {
  const list = pager("policy/list", "policies", { isByHost: true });
  const view = (page) => [
    head(h("h1", "Policies"), list.filter()),
    table({
      label: "Policies",
      columns: [
        { title: "Policy", kind: "name", cell: (row) => [row.name, " ", row.operator && h("span.badge", "Operator")] },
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
