// The settings of a queue. The most important settings are shown with help text, and the others on request.
import { runCommand } from "./api.js";
import { h } from "./dom.js";
import { number } from "./format.js";
import { button, field, form, localButton, section } from "./parts.js";
import { closeDialog, draw, openDialog, showToast } from "./screen.js";

const HELP = {
  "max-messages": "Maximum number of messages in the queue",
  "max-deliveries": "Maximum deliveries per message (0: unlimited)",
  "retry-delay-secs": "Delay before a requeued message is redelivered",
  "retention-secs": "How long messages are retained (0: forever)",
  "dlq-retention-secs": "How long dead letters are retained (0: forever)",
  "key-mode": "How message keys affect delivery",
};

/** Returns the text for a setting's current value, or for another value of that setting. */
function shown(setting, value = setting.value) {
  if (setting.max_is_unlimited && value >= setting.max) return "unlimited";
  return typeof value === "number" ? number(value) : value || "none";
}

function valueField({ value, min, max, words, max_is_unlimited }) {
  const common = { name: "value", autofocus: true };
  if (words)
    return h(
      "label.field",
      "Value",
      h(
        "select",
        common,
        words.map((word) => h("option", { selected: word === value }, word)),
      ),
    );
  if (typeof value !== "number") return field("Value", { ...common, value });
  if (max_is_unlimited)
    return field(
      "Value",
      { ...common, value: value >= max ? "unlimited" : value, required: true },
      `A number from ${number(min)}, or "unlimited".`,
    );
  return field(
    "Value",
    { ...common, value, type: "number", min, max, required: true },
    `From ${number(min)} to ${number(max)}.`,
  );
}

function openSettingDialog(queue, setting) {
  const { name } = setting;
  async function save({ value = "" }) {
    const { settings, before } = await runCommand("queue/set", { name: queue, settings: { [name]: value } });
    closeDialog();
    showToast(`${name} is now ${shown(setting, settings[name])}. It was ${shown(setting, before[name])}.`);
  }
  openDialog({
    title: `Change ${name} of ${queue}`,
    view: () => [
      h("p", HELP[name] && `${HELP[name]}. `, "The change takes effect immediately."),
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
      h("span", name, h("small", HELP[name])),
      setting.may_set
        ? button(shown(setting), change, { "aria-label": `Change ${name}, now ${shown(setting)}` })
        : h("b", shown(setting)),
    );
  }

  return ({ settings }) => {
    const first = settings.filter(({ name }) => HELP[name]);
    const others = settings.filter(({ name }) => !HELP[name]).sort((a, b) => a.name.localeCompare(b.name));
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
