// Lets a form send only the fields that the user has edited, and never replace a value that the user has not seen.
import { ApiError } from "./api.js";
import { fieldLabel } from "./parts.js";

/** @typedef {Record<string, string | undefined>} Values The texts of a form's fields, by name. */

export const NOT_EDITED = "Nothing was changed.";

/**
 * Returns a function that the form calls directly before it saves. That function takes the submitted values, and returns
 * those that were edited. If one of them has also changed in the cluster, it throws an ApiError with the new value. The
 * user has then seen that value, so the next attempt may replace it.
 *
 * @param {Values} shown The values with which the form opens.
 * @param {() => Promise<Values>} read Returns the current values in the same form.
 * @param {(name: string, current: Values) => string[]} [replacedBy] Returns the fields that an edit of one replaces.
 * @returns {(values: Values, element?: HTMLFormElement) => Promise<Values>}
 */
export function editFinder(shown, read, replacedBy = (name) => [name]) {
  const seen = { ...shown };
  return async (values, element) => {
    const edited = Object.keys(values).filter((name) => values[name] !== seen[name]);
    if (edited.length === 0) return {};
    const current = await read();
    const replaced = new Set(edited.flatMap((name) => replacedBy(name, current)));
    const changed = [...replaced].filter((name) => current[name] !== seen[name] && current[name] !== values[name]);
    if (changed.length === 0) return Object.fromEntries(edited.map((name) => [name, values[name]]));

    for (const name of changed) seen[name] = current[name];
    const news = changed.map((name) => {
      const label = (element && fieldLabel(element, name)) ?? name;
      return `${label} is now ${current[name] ? `'${current[name]}'` : "not set"}`;
    });
    throw new ApiError(
      409,
      `Nothing was saved, because of a change since you opened this form: ${news.join(", and ")}. To replace that, save again.`,
    );
  };
}
