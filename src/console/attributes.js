// The form field for the attributes of a message, which has one NAME=VALUE on each line.
import { ApiError } from "./api.js";
import { textField } from "./parts.js";

export const formatAttributes = (attributes = {}) =>
  Object.entries(attributes)
    .map(([name, value]) => `${name}=${value}`)
    .join("\n");

/** Converts the text of the field to an object. Throws an ApiError if a line is invalid. */
export function parseAttributes(text = "") {
  function parseLine(line) {
    const at = line.indexOf("=");
    if (at < 1) throw new ApiError(400, `Write the attribute "${line}" as NAME=VALUE.`);
    return [line.slice(0, at), line.slice(at + 1)];
  }
  const lines = text.split(/\r?\n/).filter((line) => line.trim() !== "");
  return Object.fromEntries(lines.map(parseLine));
}

/** Returns the field `attributeLines`. The name "attributes" would hide the DOM property of its form. */
export const attributesField = (text = "") =>
  textField(
    "Attributes (optional)",
    { name: "attributeLines", rows: 2, placeholder: "One NAME=VALUE on each line" },
    text,
  );
