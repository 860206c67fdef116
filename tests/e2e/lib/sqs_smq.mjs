// SQS and SMQ test clients without an SDK: builders of signed requests, and a connection that sends arbitrary bytes.
import { createHash, createHmac } from "node:crypto";
import net from "node:net";
import tls from "node:tls";

const sha256 = (data) => createHash("sha256").update(data).digest("hex");
const hmac = (key, text) => createHmac("sha256", key).update(text).digest();
const derivedKeys = new Map();

/** Returns the bytes of an HTTP request. Headers with the value undefined are omitted. */
export function httpRequest(method, path, headers = {}, body = "") {
  const all = Object.entries({ host: "localhost", "content-length": Buffer.byteLength(body), ...headers });
  const lines = all.filter(([, value]) => value !== undefined).map(([name, value]) => `${name}: ${value}\r\n`);
  return Buffer.concat([Buffer.from(`${method} ${path} HTTP/1.1\r\n${lines.join("")}\r\n`), Buffer.from(body)]);
}

/** Returns an SQS request with Signature Version 4. `parameters` is an object or the raw body. Without an action, the
 * body is sent as a form. `headers` override the other headers after signing. `service` is the AWS service to sign for. */
export function sqsRequest(
  { id, secret },
  action,
  parameters,
  { at = new Date(), headers = {}, service = "sqs", region = "local" } = {},
) {
  const body = parameters.constructor === Object ? JSON.stringify(parameters) : parameters;
  const date = at.toISOString().replace(/[-:]|\.\d+/g, "");
  const scope = `${date.slice(0, 8)}/${region}/${service}/aws4_request`;
  const type = action ? "application/x-amz-json-1.0" : "application/x-www-form-urlencoded";
  const signed = {
    "content-type": type,
    host: "localhost",
    "x-amz-date": date,
    ...(action && { "x-amz-target": `AmazonSQS.${action}` }),
  };
  const names = Object.keys(signed).join(";");
  const canonical = [
    "POST",
    "/",
    "",
    ...Object.entries(signed).map((pair) => pair.join(":")),
    "",
    names,
    sha256(body),
  ].join("\n");
  if (!derivedKeys.has(secret + scope)) derivedKeys.set(secret + scope, scope.split("/").reduce(hmac, `AWS4${secret}`));
  const signature = hmac(
    derivedKeys.get(secret + scope),
    ["AWS4-HMAC-SHA256", date, scope, sha256(canonical)].join("\n"),
  ).toString("hex");
  const authorization = `AWS4-HMAC-SHA256 Credential=${id}/${scope}, SignedHeaders=${names}, Signature=${signature}`;
  return httpRequest("POST", "/", { ...signed, authorization, ...headers }, body);
}

/** Returns a signed SMQ request. The options are the same as for sqsRequest(). */
export function smqRequest({ id, secret }, method, path, body = "", { at = new Date(), headers = {} } = {}) {
  const signed = { date: at.toUTCString(), "x-mns-version": "2015-06-06", "content-type": "text/xml" };
  const text = [method, "", signed["content-type"], signed.date, `x-mns-version:${signed["x-mns-version"]}`, path].join(
    "\n",
  );
  const authorization = `MNS ${id}:${createHmac("sha1", secret).update(text).digest("base64")}`;
  return httpRequest(method, path, { ...signed, authorization, ...headers }, body);
}

/** Returns the text of every XML element with this name. */
export const elements = (text, name) =>
  [...text.matchAll(new RegExp(`<${name}>([^<]*)<`, "g"))].map((match) => match[1]);

/** Returns the status and any error code of an SQS or SMQ response, such as "403 SignatureDoesNotMatch" or "200". */
export const outcome = ({ status, text }) =>
  [status, ...(/(?:<Code>|"__type":"[^#]*#)([\w.]+)/.exec(text)?.slice(1) ?? [])].join(" ");

export class HttpConnection {
  #chunks = [];
  #size = 0;
  #head; // The parsed header of the response that is being read.
  #waiting = [];

  /** Opens a connection. `options` are socket options such as ca and localAddress. */
  static open(url, options = {}) {
    const { protocol, port } = new URL(url);
    const c = new HttpConnection();
    return new Promise((done, fail) => {
      c.socket = (protocol === "https:" ? tls : net).connect(
        { host: "127.0.0.1", servername: "localhost", port, ...options },
        () => done(c),
      );
      c.socket
        .setNoDelay()
        .on("error", fail)
        .on("data", (data) => c.#take(data));
      c.closed = new Promise((ended) => c.socket.on("close", ended));
      c.closed.then(() => c.#end());
    });
  }

  /** Sends one request on a new connection and returns the response. */
  static async once(url, request, options) {
    const c = await HttpConnection.open(url, options);
    return c.ask(request).finally(() => c.drop());
  }

  /** Sends the bytes and returns the next unclaimed response as { status, text }. The status is 0 if the connection
   * ended. */
  ask(bytes = "") {
    return new Promise((done) => {
      this.#waiting.push(done);
      if (this.socket.destroyed) this.#end();
      else this.socket.write(bytes);
    });
  }

  drop() {
    this.socket.destroy();
  }

  #end() {
    for (const done of this.#waiting.splice(0)) done({ status: 0, text: "" });
  }

  #take(more) {
    this.#chunks.push(more);
    this.#size += more.length;
    if (this.#size < this.#head?.end) return;
    let data = this.#chunks.length === 1 ? more : Buffer.concat(this.#chunks);
    while ((this.#head = readHead(data))?.end <= data.length) {
      const { status, begin, end } = this.#head;
      this.#waiting.shift()?.({ status, text: data.toString("utf8", begin, end) });
      data = data.subarray(end);
    }
    this.#chunks = data.length > 0 ? [data] : [];
    this.#size = data.length;
  }
}

/** Returns the status and the offsets of the body, or undefined if the header is incomplete. */
function readHead(data) {
  const size = data.indexOf("\r\n\r\n");
  if (size < 0) return undefined;
  const head = data.toString("latin1", 0, size);
  return {
    status: Number(head.slice(9, 12)),
    begin: size + 4,
    end: size + 4 + Number(/content-length: (\d+)/i.exec(head)?.[1] ?? 0),
  };
}
