// Mocks of the chat services, which enforce the rules for their webhooks. They run behind a proxy on the loopback
// interface, which ends every tunnel itself, so a client neither resolves nor reaches the real hosts.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { join } from "node:path";
import { NEW_KEY } from "../lib/harness.mjs";

/**
 * The status of a reply, and the text that the channel shows afterwards, if any.
 * @typedef {{ status: number, text?: string }} Outcome
 * @typedef {(body: any, bytes: number) => Outcome} Service
 */

/** @type {Outcome} */
const REFUSED = { status: 400 };
/** @type {(text: unknown, max: number) => boolean} */
const fits = (text, max) => typeof text === "string" && text !== "" && text.length <= max;

/**
 * Slack and Mattermost would show an attachment as well, and split a long text within its code block.
 * @type {(max: number) => Service}
 */
const slack = (max) => (body) =>
  fits(body.text, max) && !("attachments" in body || "type" in body) ? { status: 200, text: body.text } : REFUSED;

/** @type {Service} */
const googleChat = (body, bytes) =>
  Object.keys(body).join() === "text" && bytes <= 32000 ? { status: 200, text: body.text } : REFUSED;

/** @type {Service} */
const discord = (body) => (fits(body.content, 2000) ? { status: 204, text: body.content } : REFUSED);

/**
 * A workflow replies before it runs, so a body that it cannot post causes no error. Only a TextRun shows its text
 * without interpreting Markdown.
 * @type {Service}
 */
function teams(body, bytes) {
  const { contentType, contentUrl, content: card } = body.attachments?.[0] ?? {};
  const isCard = contentType === "application/vnd.microsoft.card.adaptive" && card.type === "AdaptiveCard";
  if (body.type !== "message" || !isCard || contentUrl !== null || bytes > 28000) return { status: 202 };
  /** @type {{ type: string, text: string }[]} */
  const runs = card.body.flatMap((/** @type {any} */ block) => (block.type === "RichTextBlock" ? block.inlines : []));
  const lines = runs.filter(({ type }) => type === "TextRun").map(({ text }) => text);
  return { status: 202, text: [...lines, card.actions?.[0].url].join("\n") };
}

const FLOW = "workflows/1/triggers/manual/paths/invoke?api-version=1&sig=secret";
/** @type {[string, Service][]} */
const SERVICES = [
  ["https://hooks.slack.com/services/T0/B0/secret", slack(4000)],
  ["https://mattermost.example.net/hooks/secret", slack(16383)],
  ["https://notdiscord.com/hooks/discord.com", slack(4000)],
  [`https://default0.00.environment.api.powerplatform.com:443/powerautomate/automations/direct/${FLOW}`, teams],
  [`https://prod-00.westeurope.logic.azure.com:443/${FLOW}`, teams],
  ["https://chat.googleapis.com/v1/spaces/A/messages?key=secret&token=secret%3D", googleChat],
  ["https://discord.com/api/webhooks/1/secret", discord],
  ["https://Canary.DiscordApp.com/api/webhooks/1/slack-secret?thread_id=1", discord],
  ["https://discord.com/api/webhooks/1/secret/slack", slack(2000)],
];

/** The URLs that the mocks serve. */
export const CHAT_URLS = SERVICES.map(([url]) => url);

/**
 * Starts the mocks, and returns the variables with which holdfastctl uses them.
 * @param {string} dir An empty directory for the certificate.
 * @param {(post: { text: string }) => void} show Receives each message that a channel shows.
 * @returns {Promise<{ env: Record<string, string>, close: () => void }>}
 */
export async function startChatServices(dir, show) {
  const [cert, key] = [join(dir, "chat.pem"), join(dir, "chat.key")];
  const names = `subjectAltName=${CHAT_URLS.map((url) => `DNS:${new URL(url).hostname}`).join()}`;
  const request = ["req", "-x509", ...NEW_KEY, "-subj", "/CN=chat", "-addext", names, "-keyout", key, "-out", cert];
  execFileSync("openssl", request, { stdio: "pipe" });
  const server = https.createServer({ cert: readFileSync(cert), key: readFileSync(key) }, async (post, response) => {
    const body = Buffer.concat(await post.toArray());
    const { href } = new URL(`https://${post.headers.host}${post.url}`);
    const service = SERVICES.find(([url]) => new URL(url).href === href)?.[1];
    const isJson = post.headers["content-type"] === "application/json";
    const { status, text } = service && isJson ? service(JSON.parse(body.toString()), body.length) : REFUSED;
    if (text !== undefined) show({ text });
    response.writeHead(status).end();
  });
  const proxy = http.createServer().on("connect", (_, socket) => {
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    server.emit("connection", socket);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (proxy.address());
  return {
    env: { https_proxy: `http://127.0.0.1:${port}`, no_proxy: "localhost,127.0.0.1", HOLDFAST_NOTIFY_CA: cert },
    close: () => void proxy.close(),
  };
}
