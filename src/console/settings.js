// The settings of a queue. The most important settings are always shown, and the others on request.
import { runCommand } from "./api.js";
import { h } from "./dom.js";
import { button, confirmAction, field, form, localButton, section, selectField } from "./parts.js";
import { closeDialog, draw, openDialog, showToast } from "./screen.js";

/** The settings that are always shown. The server supplies the explanation of every setting. */
const MAIN_SETTINGS = [
  "max-deliveries",
  "retry-delay-secs",
  "ack-timeout-secs",
  "delivery-rate",
  "max-messages",
  "key-mode",
];

const shown = ({ text }) => text || "none";

/** Returns the input for a setting. The server parses the units and checks the range. */
function valueField({ text, range, words, max_is_unlimited }) {
  const common = { name: "value", autofocus: true };
  if (words) return selectField("Value", common, words, text);
  if (!range) return field("Value", { ...common, value: text });
  const hint = `Enter ${range}${max_is_unlimited ? ', or "unlimited"' : ""}.`;
  return field("Value", { ...common, value: text, required: true }, hint);
}

function openSettingDialog(queue, setting) {
  const { name } = setting;
  async function save({ value = "" }) {
    const request = { name: queue, settings: { [name]: value } };
    async function work() {
      await runCommand("queue/set", request);
      return `${name} is now ${value || "none"}. It was ${shown(setting)}.`;
    }
    const { warning } = await runCommand("queue/set", { ...request, "dry-run": true });
    if (warning) {
      const title = `Set ${name} of ${queue} to ${value}?`;
      confirmAction({ title, text: `Warning: ${warning}.`, verb: "Change the setting", work });
      return;
    }
    const outcome = await work();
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

  function toggle() {
    showsAll = !showsAll;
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

  return ({ settings }) => {
    const first = MAIN_SETTINGS.flatMap((main) => settings.filter(({ name }) => name === main));
    const others = settings
      .filter(({ name }) => !MAIN_SETTINGS.includes(name))
      .sort((a, b) => a.name.localeCompare(b.name));
    return section(
      "Settings",
      localButton(showsAll ? "Show fewer" : `Show all ${settings.length}`, toggle, {
        class: "link accent",
        "aria-expanded": String(showsAll),
      }),
      h("ul", first.map(item), showsAll && others.map(item)),
    );
  };
}
