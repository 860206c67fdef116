// Validates the options of a client, and fills in the defaults from the environment.
"use strict";
const { readFileSync } = require("node:fs");
const { hostname } = require("node:os");
const { ControlPool } = require("./control.js");
const { DialLimit } = require("./dials.js");
const { Code, HoldfastError, check, checkNoOthers, checkPositive } = require("./errors.js");
const { loadTelemetry } = require("./telemetry.js");
const { Tls } = require("./tls.js");

const LIBRARY = "holdfast-javascript/0.1.0";

const NUMBER_DEFAULTS = {
  connectTimeoutSecs: 15,
  publishTimeoutSecs: 10,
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

/**
 * Checks all options except the addresses and credentials, and returns a function that completes the configuration
 * which all parts of a client share. Both throw errors with the code INVALID.
 */
function readOptions(given) {
  const isObject = typeof given === "object" && given !== null && !Array.isArray(given);
  check(isObject, "a client takes an object, such as { urls, accessKey }");
  const { urls, accessKey, ca, name, logger = DEFAULT_LOGGER, listener, telemetry = true, ...others } = given;
  const numbers = readNumbers(others);
  return () => ({
    ...numbers,
    urls: readUrls(urls ?? process.env.HOLDFAST_URL),
    login: {
      ...readAccessKey(accessKey ?? process.env.HOLDFAST_ACCESS_KEY),
      clientname: name ?? `${hostname()}:${process.pid}`,
      clientlibrary: LIBRARY,
    },
    tls: new Tls(readCa(ca ?? process.env.HOLDFAST_CA)),
    controlPool: new ControlPool(),
    // Consumers have their own limit, so that no session expires behind a burst of publishers.
    publisherDials: new DialLimit(),
    consumerDials: new DialLimit(),
    // `attempt` selects the first address of a new connection.
    lastSuccess: { attempt: Math.floor(Math.random() * 2 ** 16), hasLoggedIn: false },
    telemetry: loadTelemetry(telemetry),
    // The application's callbacks are deferred, so that they can safely throw or call the library.
    log: (level, text) => queueMicrotask(() => logger[level](`holdfast: ${text}`)),
    emit: (event) => listener && queueMicrotask(() => listener(event)),
  });
}

function readNumbers(given) {
  const numbers = { ...NUMBER_DEFAULTS };
  for (const name in numbers) {
    const value = (numbers[name] = given[name] ?? numbers[name]);
    if (value !== 0 || name !== "gracePeriodSecs") checkPositive(name, value);
    delete given[name];
  }
  checkNoOthers(given, "the client", Object.keys(numbers));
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
  const text = typeof accessKey === "string" && accessKey.replace(/^\ufeff?[ \t\r\n]*|[ \t\r\n]+$/g, "");
  const [id, secret] = text === false ? [accessKey.id, accessKey.secret] : text.split(/:(.*)/);
  check(id && secret, "the access key must have the form ID:SECRET");
  return { username: id, password: secret };
}

function readCa(ca) {
  if (typeof ca !== "string" || ca.includes("-----BEGIN")) return ca;
  if (ca === "") return undefined;
  let pem;
  try {
    pem = readFileSync(ca);
  } catch (cause) {
    throw new HoldfastError(Code.INVALID, `cannot read the CA certificate: ${cause.message}`, { cause });
  }
  const remedy = "convert DER or PKCS#12, and save the file as UTF-8";
  check(pem.includes("-----BEGIN"), `${ca} contains no certificate in PEM format: ${remedy}`);
  return pem;
}

module.exports = { readOptions };
