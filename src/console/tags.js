// The declaration and the tags of a queue or topic, and its arguments and attributes that have no effect.
import { h } from "./dom.js";
import { section } from "./parts.js";

export function tagList({ declaration, tags, attributes_without_effect: stored, ...shown }) {
  const ignored = [...(shown.ignored_arguments ?? []), ...(shown.ignored_consumer_arguments ?? [])];
  const item = ([name, value]) => h("li.setting.tag", h("span", name), h("b", value));
  const entries = Object.entries(tags);
  const text = ([name, value]) => [name, typeof value === "string" && value ? value : JSON.stringify(value)];
  // The type "any" only says that clients may declare either type.
  const isShown = ([name, value]) => name !== "ignored_arguments" && !(name === "x-queue-type" && value === "any");
  const declared = ({ arguments: more, ...fields }) =>
    Object.entries({ ...fields, ...more })
      .filter(isShown)
      .map(text);
  return [
    declaration && section("Declaration", null, h("ul", declared(declaration).map(item))),
    ignored.length > 0 &&
      section(
        "Arguments without effect",
        null,
        h("p.soft", `An AMQP 0-9-1 client has sent ${ignored.join(", ")}, which Holdfast ignores.`),
      ),
    entries.length > 0 && section("Tags", null, h("ul", entries.map(item))),
    stored.length > 0 &&
      section(
        "Attributes without effect",
        null,
        h(
          "p.soft",
          `An AWS client has set ${stored.join(", ")}. `,
          "Only access keys and passwords control access, and Holdfast does not encrypt stored messages.",
        ),
      ),
  ];
}
