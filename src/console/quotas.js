// The dialog that shows an access key's usage and changes its quotas.
import { runCommand } from "./api.js";
import { h } from "./dom.js";
import { Edits, NOT_EDITED } from "./edits.js";
import { capitalize, count, exactSize, number, size } from "./format.js";
import { field, form } from "./parts.js";
import { plainQuantity } from "./quantity.js";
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

const mapValues = (object, convert) =>
  Object.fromEntries(Object.entries(object).map(([name, value]) => [name, convert(value, name)]));
const limitText = (limit, name) =>
  name.includes("bytes") && typeof limit === "number" ? exactSize(limit) : `${limit}`;
const quotaText = ({ limit, explicit }, name) => (explicit ? limitText(limit, name) : "");

function quotaField([name, { limit, explicit, usage, rejected, help }]) {
  const used = usage === undefined ? "unknown" : name.includes("bytes") ? size(usage) : number(usage);
  return field(
    name,
    { name, value: quotaText({ limit, explicit }, name), placeholder: explicit ? "auto" : limitText(limit, name) },
    `${capitalize(help)}. Usage: ${used}.${rejected > 0 ? ` Rejected ${count(rejected, "time")}.` : ""}`,
  );
}

export async function openQuotaDialog(name) {
  const { quotas, node } = await runCommand("key/show", { name });
  const expected = mapValues(quotas, ({ limit, explicit }) => (explicit ? String(limit) : "auto"));
  const edits = new Edits(mapValues(quotas, quotaText), expected, (text) => (text === "auto" ? "" : text));
  async function save(values, element) {
    const all = mapValues(quotas, (_, quota) => values[quota] ?? "");
    const settings = mapValues(edits.among(all), (text) => plainQuantity(text) || "auto");
    const edited = Object.keys(settings);
    if (edited.length > 0) await edits.save("key/set", { name, settings }, edited, element);
    closeDialog();
    showToast(edited.length > 0 ? `Changed the quotas of ${name}: ${edited.join(", ")}.` : NOT_EDITED);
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
