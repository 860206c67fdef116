// The clients of the suite. Each has a program in the directory of its toolchain.
import { cpSync } from "node:fs";
import { root } from "../e2e/lib/harness.mjs";
import { BUILT } from "./program.mjs";

const python = (file, env) => ({
  toolchain: "python",
  command: ["python/venv/bin/python", `python/${file}.py`],
  env: { PYTHONPATH: `${root}/src/client/python`, ...env },
});
const javascript = (file) => ({ toolchain: "javascript", command: ["node", `javascript/${file}.mjs`] });
const java = (name) => ({
  toolchain: "java",
  command: ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", "java/classes:java/libraries/*", name],
});
// tests/frameworks/install unpacks Debian's packages into php/tools.
const php = (file) => ({
  toolchain: "php",
  command: ["php/tools/usr/bin/php8.2", "-n", "-dextension=php/tools/usr/lib/php/20220829/amqp.so", `php/${file}.php`],
  env: { LD_LIBRARY_PATH: ["x86_64", "aarch64"].map((name) => `php/tools/usr/lib/${name}-linux-gnu`).join(":") },
});

/** `graceSecs` is how long a worker lets its job continue after SIGTERM, according to its documents. */
export const CLIENTS = {
  pika: { protocol: "amqp091", ...python("with_pika") },
  "pika-threaded": { protocol: "amqp091", ...python("with_pika", { THREADED: "1" }) },
  "py-amqp": { protocol: "amqp091", ...python("with_py_amqp") },
  celery: { protocol: "amqp091", graceSecs: Infinity, ...python("with_celery") },
  amqplib: { protocol: "amqp091", ...javascript("with_amqplib") },
  php: { protocol: "amqp091", ...php("with_amqp") },
  spring: { protocol: "amqp091", graceSecs: 5, ...java("WithSpring") },
  jms: { protocol: "amqp", graceSecs: Infinity, ...java("WithJms") },
  boto3: { protocol: "sqs", ...python("with_boto3") },
  plain: { protocol: "base", ...python("with_plain") },
  c: { protocol: "websocket", graceSecs: 20, toolchain: "c", command: [`${root}/build/tests/ordinary/with-library`] },
  go: { protocol: "websocket", graceSecs: 20, toolchain: "go", command: ["go/program"] },
  javascript: { protocol: "websocket", graceSecs: 20, ...javascript("with_library") },
  python: { protocol: "websocket", graceSecs: 20, ...python("with_library") },
};

/** Adds our JavaScript library to the packages that npm has installed. */
export function installJavaScriptLibrary() {
  cpSync(`${root}/src/client/js`, `${BUILT}/javascript/node_modules/holdfast-mq`, { recursive: true });
}
