// Formats JSON bodies. The text is indented token by token, because parsing and printing it would round long numbers and
// drop duplicate keys.

const TOKEN = /"(?:[^"\\]|\\.)*"|[{[]\s*[}\]]|[{}[\],:]|[^\s{}[\],:"]+/g;
const MAX_INDENT_LEVELS = 20; // This limits the size of the output for a deeply nested body.

/** Returns the body with indentation, or null if it is not a JSON object or array. */
export function formatJson(body) {
  try {
    if (!(JSON.parse(body) instanceof Object)) return null;
  } catch {
    return null;
  }
  let level = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(level, MAX_INDENT_LEVELS))}`;
  function format(token) {
    if (token === "{" || token === "[") {
      level++;
      return token + newLine();
    }
    if (token === "}" || token === "]") {
      level--;
      return newLine() + token;
    }
    if (token === ",") return token + newLine();
    return token === ":" ? ": " : token;
  }
  return body.match(TOKEN).map(format).join("");
}
