// The settings of a queue. Those that differ from their defaults are always shown, and the others on request. Of the
// others, those for protocols that the queue does not use are omitted, unless the user asks for them too.
import { h } from "./dom.js";
import { Edits, NOT_EDITED } from "./edits.js";
import { hostOfTyped } from "./hosts.js";
import {
  button,
  buttonRow,
  closeButton,
  confirmAction,
  field,
  form,
  localButton,
  section,
  selectField,
} from "./parts.js";
import { plainQuantity } from "./quantity.js";
import { closeDialog, draw, openDialog, showToast } from "./screen.js";

/** Recognises the sentences of an explanation that concern a protocol. "AMQP" alone stands for both versions. */
const PROTOCOL_TERMS = {
  websocket: /WebSocket|base protocol|client\s+librar/i,
  sqs: /SQS/,
  smq: /SMQ/,
  amqp: /AMQP(?! 0-9-1)/,
  amqp091: /AMQP(?! 1\.0)/,
};

/** Returns the explanation without the sentences that concern only other protocols. The first one always remains. */
function helpFor(protocols, help) {
  function isRelevant(sentence, index) {
    const named = Object.keys(PROTOCOL_TERMS).filter((protocol) => PROTOCOL_TERMS[protocol].test(sentence));
    return index === 0 || named.length === 0 || named.some((protocol) => protocols.includes(protocol));
  }
  return help
    .split(/(?<=\.) /)
    .filter(isRelevant)
    .join(" ");
}

const shown = ({ text }) => text || "none";

/** Returns the settings in a reply of "queue inspect" that affect the queue's protocols, with explanations for those. */
export const usedSettings = ({ settings, protocols }) =>
  settings
    .filter((setting) => setting.protocols.some((protocol) => protocols.includes(protocol)))
    .map((setting) => ({ ...setting, help: helpFor(protocols, setting.help) }));

/** Returns the input for a setting. The server parses the units and checks the range. */
function valueField({ text, range, words, max_is_unlimited }) {
  const common = { name: "value", autofocus: true };
  if (words) return selectField("Value", common, words, text);
  if (!range) return field("Value", { ...common, value: text });
  const hint = `Enter ${range}${max_is_unlimited ? ', or "unlimited"' : ""}.`;
  return field("Value", { ...common, value: text, required: true }, hint);
}

export function openSettingDialog(queue, setting) {
  const { name } = setting;
  const edits = new Edits({ [name]: setting.text });
  async function save({ value: typed = "" }) {
    if (!(name in edits.among({ [name]: typed }))) {
      closeDialog();
      return showToast(NOT_EDITED);
    }
    const namesQueue = name === "dead-letter-queue";
    const value = namesQueue ? typed : plainQuantity(typed);
    const request = {
      name: queue,
      settings: { [name]: value },
      vhost: namesQueue ? hostOfTyped(value, queue) : undefined,
    };
    /** Saves the value, and returns the text of the toast. A note needs a dialog instead, which stays until it is read. */
    async function work() {
      const { note } = await edits.save("queue/set", request, [name]);
      const outcome = `${name} is now ${value || "none"}. It was ${edits.seen[name] || "none"}.`;
      if (!note) return outcome;
      openDialog({
        title: `Changed ${name} of ${queue}`,
        view: () => [
          h("p", outcome),
          note.split("\n").map((line) => h("p", h("b", "Note: "), `${line}.`)),
          buttonRow(closeButton("Close", { autofocus: true })),
        ],
      });
      return null;
    }
    const { warning } = await edits.save("queue/set", { ...request, "dry-run": true }, [name]);
    if (warning) {
      const title = `Set ${name} of ${queue} to ${value}?`;
      confirmAction({ title, text: `Warning: ${warning}.`, verb: "Change the setting", work });
      return;
    }
    const outcome = await work();
    if (outcome === null) return;
    closeDialog();
    showToast(outcome);
  }
  openDialog({
    title: `Change ${name} of ${queue}`,
    view: () => [
      h("p", setting.help, " The change takes effect immediately."),
      form("Save", save, valueField(setting)),
    ],
  });
}

/** Returns a function that renders a queue's settings. */
export function settingsList(queue) {
  let showsAll = false;
  let showsUnused = false;

  function toggle() {
    showsAll = !showsAll;
    showsUnused = false;
    draw();
  }

  function showUnused() {
    showsUnused = true;
    draw();
  }

  function item(setting) {
    const { name } = setting;
    const change = () => openSettingDialog(queue, setting);
    return h(
      "li.setting",
      { "data-key": name },
      h("span", name),
      setting.may_set
        ? button(shown(setting), change, { "aria-label": `Change ${name}, now ${shown(setting)}` })
        : h("b", shown(setting)),
      h("small", setting.help),
    );
  }

  return (inspected) => {
    // A setting that replaces the value of a policy can have its default.
    const replacing = (inspected.policy_values ?? []).map((value) => value.replaced_by);
    const isChanged = ({ name }) => inspected.changed_settings.includes(name) || replacing.includes(name);
    const used = usedSettings(inspected);
    const all = inspected.settings.map((setting) => used.find(({ name }) => name === setting.name) ?? setting);
    const settings = showsUnused ? inspected.settings : all.filter((one) => isChanged(one) || used.includes(one));
    const unused = inspected.settings.length - settings.length;
    const first = settings.filter(isChanged);
    const others = settings.filter((setting) => !isChanged(setting)).sort((a, b) => a.name.localeCompare(b.name));
    return section(
      "Settings",
      localButton(showsAll ? "Show fewer" : `Show all ${settings.length}`, toggle, {
        class: "link accent",
        "aria-expanded": String(showsAll),
      }),
      first.length === 0 && !showsAll && h("p.soft", "All settings have their defaults."),
      h("ul", first.map(item), showsAll && others.map(item)),
      showsAll &&
        unused > 0 &&
        localButton(`Show ${unused} more for other protocols`, showUnused, { class: "link accent more" }),
    );
  };
}
