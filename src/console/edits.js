// Lets a form send only the fields that the user has edited, and never replace a value that the user has not seen.
import { ApiError, runCommand } from "./api.js";
import { fieldLabel } from "./parts.js";

/** @typedef {Record<string, string | undefined>} Values The texts of a form's fields, by name. */

export const NOT_EDITED = "Nothing was changed.";

/** The values of a form as the user has last seen them. The leader compares them with its own when it gets a change. */
export class Edits {
  /**
   * @param {Values} shown The values with which the form opens.
   * @param {Values} [expected] The same values as the request field `expect` needs them, if they differ.
   * @param {(text: string, name: string) => string} [show] Converts one of those to the text of the form.
   */
  constructor(shown, expected = {}, show = (text) => text) {
    this.seen = { ...shown };
    this.expected = { ...shown, ...expected };
    this.show = show;
  }

  /**
   * Returns the submitted values that were edited.
   *
   * @param {Values} values
   * @returns {Values}
   */
  among(values) {
    return Object.fromEntries(Object.entries(values).filter(([name, text]) => text !== this.seen[name]));
  }

  /**
   * Runs a command that replaces the named values, and returns its reply. If one of them has changed in the cluster,
   * throws an ApiError with the new value. The user has then seen that value, so the next attempt may replace it.
   *
   * @param {string} command
   * @param {{ expect?: Values } & Record<string, unknown>} fields
   * @param {string[]} names
   * @param {HTMLFormElement} [element]
   * @returns {Promise<any>}
   */
  async save(command, fields, names, element) {
    const expect = Object.fromEntries(names.map((name) => [name, this.expected[name] ?? ""]));
    try {
      return await runCommand(command, { ...fields, expect: { ...expect, ...fields.expect } });
    } catch (/** @type {any} */ error) {
      const changed = Object.keys(error.current ?? {});
      if (changed.length === 0 || !changed.every((name) => names.includes(name))) throw error;
      const news = changed.map((name) => {
        this.expected[name] = error.current[name];
        const text = (this.seen[name] = this.show(error.current[name], name));
        return `${(element && fieldLabel(element, name)) ?? name} is now ${text ? `'${text}'` : "not set"}`;
      });
      throw new ApiError(
        409,
        `Nothing was saved, because of a change since you opened this form: ${news.join(", and ")}. To replace that, save again.`,
      );
    }
  }
}
