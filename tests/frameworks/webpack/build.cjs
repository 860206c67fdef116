// Bundles main.mjs for Node.js, and prints the errors.
require("webpack")({ mode: "production", target: "node", entry: "./main.mjs" }, (error, stats) => {
  for (const { message } of error ? [error] : stats.toJson().errors) console.log(message);
});
