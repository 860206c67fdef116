// The dialog that shows an access key's usage and changes its quotas.
import { runCommand } from "./api.js";
import { h } from "./dom.js";
import { capitalize, count, number, size } from "./format.js";
import { field, form } from "./parts.js";
import { closeDialog, openDialog, showToast } from "./screen.js";

/** Returns the cell that summarizes a key's usage and quotas in the list of keys. */
export const usageCell = ({ queues, stored_bytes: stored, limits = "", exceeded }) => [
  h("div", `${count(queues, "queue")}, ${size(stored)}`),
  limits
    .split(" ")
    .filter(Boolean)
    .map((limit) => h("small", limit)),
  exceeded && h("div.warn", `Rejected by ${exceeded}`),
];

function quotaField([name, { limit, explicit, usage, rejected, help }]) {
  const used = usage === undefined ? "unknown" : name.includes("bytes") ? size(usage) : number(usage);
  return field(
    name,
    { name, value: explicit ? String(limit) : "", placeholder: String(explicit ? "auto" : limit) },
    `${capitalize(help)}. Usage: ${used}.${rejected > 0 ? ` Rejected ${count(rejected, "time")}.` : ""}`,
  );
}

export async function openQuotaDialog(name) {
  const { quotas, node } = await runCommand("key/show", { name });
  async function save(values) {
    const settings = Object.fromEntries(Object.keys(quotas).map((quota) => [quota, values[quota]?.trim() || "auto"]));
    await runCommand("key/set", { name, settings });
    closeDialog();
    showToast(`Changed the quotas of ${name}.`);
  }
  openDialog({
    title: `Quotas of ${name}`,
    view: () =>
      form(
        "Save",
        save,
        h(
          "p",
          "Enter a number, a size such as 10GiB, or unlimited, or leave a field empty for its default. ",
          "The default auto allows nine tenths of what other keys have left. ",
          `The connections and rejections are those of node ${node} only.`,
        ),
        Object.entries(quotas).map(quotaField),
      ),
  });
}
