// ESLint's recommended rules, with the global names of the place where each file runs.
import js from "@eslint/js";
import globals from "globals";

const browser = ["src/console/**", "deploy/site/**"];

export default [
  js.configs.recommended,
  { ignores: browser, languageOptions: { globals: globals.nodeBuiltin } },
  { files: ["**/*.cjs", "src/client/js/*.js"], languageOptions: { sourceType: "commonjs", globals: globals.node } },
  // The console's tests send functions to the browser.
  { files: [...browser, "tests/console/**"], languageOptions: { globals: globals.browser } },
];
