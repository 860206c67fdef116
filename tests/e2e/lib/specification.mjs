// Access to the protocol specifications, which belong to others and are not part of the repository.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./harness.mjs";

const directory = process.env.HOLDFAST_SPECIFICATIONS ?? join(root, "..", "shared", "seeds");

export const readSpecification = (name) => readFileSync(join(directory, name), "utf8");

/** Returns test options that skip the test with a message if the specification is missing. */
export function skipWithout(name) {
  if (existsSync(join(directory, name))) return {};
  return {
    skip: `${join(directory, name)} is missing. Set HOLDFAST_SPECIFICATIONS to the directory that contains it.`,
  };
}
