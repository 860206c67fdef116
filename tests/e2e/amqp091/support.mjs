// Helpers for tests that use AMQP 0-9-1 through amqplib.
import { once } from "node:events";
import amqplib from "amqplib";
import { REPLY_MS, until } from "../lib/harness.mjs";

const opened = new Set();

/** Records the error that closes a connection or channel in its field `failure`, instead of throwing it. */
function watch(endpoint) {
  endpoint.on("error", (error) => (endpoint.failure = error));
  endpoint.on("close", (error) => (endpoint.failure ??= error));
  return endpoint;
}

/** Connects to a node's `amqp`, `amqp_login` or `amqps` URL. `query` holds amqplib's options, such as `heartbeat`. */
export async function connect(address, { key, vhost = "/", query = {}, ...socketOptions } = {}) {
  const url = new URL(`/${encodeURIComponent(vhost)}?${new URLSearchParams(query)}`, address);
  const login = key && { credentials: amqplib.credentials.plain(key.id, key.secret) };
  const connection = watch(await amqplib.connect(url.href, { noDelay: true, ...login, ...socketOptions }));
  opened.add(connection);
  return connection.on("close", () => opened.delete(connection));
}

/** Closes every connection that connect() has opened. */
export const closeAll = () =>
  Promise.allSettled([...opened].map((connection) => Promise.race([once(connection, "close"), connection.close()])));

/** Opens a channel, by default with publisher confirms. */
export const openChannel = async (connection, { confirms = true } = {}) =>
  watch(await (confirms ? connection.createConfirmChannel() : connection.createChannel()));

/** Publishes a message and waits for its confirm. Rejects if the message is nacked or the channel closes. */
export const publish = (channel, exchange, routingKey, body, options = {}) =>
  new Promise((done, fail) => {
    channel.publish(exchange, routingKey, Buffer.from(body), options, (error) => (error ? fail(error) : done()));
  });

/** Repeats basic.get until the queue has a message. */
export const get = (channel, queue, options = { noAck: true }) =>
  until(() => channel.get(queue, options), REPLY_MS, 10);

/** Starts a consumer. Its take(count) waits for the next messages. A null among them is a basic.cancel. */
export async function consume(channel, queue, options) {
  const messages = [];
  const { consumerTag } = await channel.consume(queue, (message) => messages.push(message), options);
  const take = (count = 1) => until(() => messages.length >= count && messages.splice(0, count), REPLY_MS, 5);
  return { consumerTag, messages, take };
}

/** Waits until the server closes a channel or connection, and returns the error, which has the reply code in `code`. */
export const failure = (endpoint) => until(() => endpoint.failure, REPLY_MS, 5);
