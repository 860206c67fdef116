// Validates the options of connect(), and fills in the defaults from the environment.
"use strict";
const { readFile } = require("node:fs/promises");
const { hostname } = require("node:os");
const { ControlPool } = require("./control.js");
const { Code, HoldfastError, check, checkNoOthers, checkPositive } = require("./errors.js");
const { loadTelemetry } = require("./telemetry.js");
const { Tls } = require("./tls.js");

const LIBRARY = "holdfast-javascript/0.1.0";

const NUMBER_DEFAULTS = {
  connectTimeoutSecs: 15,
  outageTimeoutSecs: Infinity,
  gracePeriodSecs: 20,
  closeTimeoutSecs: 10,
  maxPending: 1000,
  heartbeatSecs: 2,
};

// All levels go to standard error, so that the library never mixes its records with the program's output.
const DEFAULT_LOGGER = {
  info: (text) => console.warn(text),
  warn: (text) => console.warn(text),
  error: (text) => console.error(text),
};

/** Returns the configuration that all parts of a client share. Throws an error with the code INVALID. */
async function readOptions(given) {
  check(typeof given === "object" && !Array.isArray(given), "connect takes an object, such as { urls, accessKey }");
  const {
    urls = process.env.HOLDFAST_URL,
    accessKey = process.env.HOLDFAST_ACCESS_KEY,
    ca = process.env.HOLDFAST_CA,
    name = `${hostname()}:${process.pid}`,
    logger = DEFAULT_LOGGER,
    listener,
    telemetry = true,
    ...numbers
  } = given;
  return {
    ...readNumbers(numbers),
    urls: readUrls(urls),
    login: { ...readAccessKey(accessKey), clientname: name, clientlibrary: LIBRARY },
    tls: new Tls(await readCa(ca)),
    controlPool: new ControlPool(),
    lastSuccess: { attempt: Math.floor(Math.random() * 2 ** 16) }, // Selects the first address of a new connection.
    telemetry: loadTelemetry(telemetry),
    // The application's callbacks are deferred, so that they can safely throw or call the library.
    log: (level, text) => queueMicrotask(() => logger[level](`holdfast: ${text}`)),
    emit: (event) => listener && queueMicrotask(() => listener(event)),
  };
}

function readNumbers(given) {
  const numbers = { ...NUMBER_DEFAULTS };
  for (const name in numbers) {
    const value = (numbers[name] = given[name] ?? numbers[name]);
    if (value !== 0 || name !== "gracePeriodSecs") checkPositive(name, value);
    delete given[name];
  }
  checkNoOthers(given, "connect", Object.keys(numbers));
  return numbers;
}

function readUrls(urls) {
  check(urls, 'no address: pass urls or set HOLDFAST_URL (for a local cluster: eval "$(deploy/local-cluster env)")');
  const addresses = String(urls)
    .trim()
    .split(/\s*,\s*/);
  return addresses.map((address) => {
    const invalid = `"${address}" is not an address of the form wss://HOST:PORT (client.queue() selects the queue)`;
    check(/^wss:\/\/[^/?#]+\/?$/.test(address), invalid);
    try {
      return new URL(address).origin;
    } catch {
      throw new HoldfastError(Code.INVALID, invalid);
    }
  });
}

function readAccessKey(accessKey) {
  check(accessKey, "no access key: pass accessKey or set HOLDFAST_ACCESS_KEY");
  const [id, secret] = typeof accessKey === "string" ? accessKey.split(/:(.*)/) : [accessKey.id, accessKey.secret];
  check(id && secret, "the access key must have the form ID:SECRET");
  return { username: id, password: secret };
}

async function readCa(ca) {
  if (typeof ca !== "string" || ca.includes("-----BEGIN")) return ca;
  if (ca === "") return undefined;
  return readFile(ca).catch((cause) => {
    throw new HoldfastError(Code.INVALID, `cannot read the CA certificate: ${cause.message}`, { cause });
  });
}

module.exports = { readOptions };
