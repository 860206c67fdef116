// Builds the documentation site with deploy/build-docs, and uses it in a browser. If CONSOLE_SHOTS names a directory,
// it receives screenshots.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { dirname, extname, join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { root, until } from "../e2e/lib/harness.mjs";
import { DESKTOP, PHONE, Tab, WAIT_MS, findViolations, launch } from "./browser.mjs";

const CONTENT_TYPES = { ".css": "text/css", ".html": "text/html", ".js": "text/javascript", ".svg": "image/svg+xml" };

// An edit of any page can change the order of results, unless the query is a heading that only one section can have.
const LOOSE_RANK = 3;

let server, site, browser, tab, page;
const foreignRequests = [];

async function serveFile(request, response) {
  const { pathname } = new URL(request.url, site);
  const body = await readFile(join(root, "build/site", pathname)).catch(() => undefined);
  response.writeHead(body ? 200 : 404, { "Content-Type": CONTENT_TYPES[extname(pathname)] ?? "text/plain" }).end(body);
}

before(async () => {
  execFileSync(`${root}/deploy/build-docs`, { encoding: "utf8", stdio: "pipe" });
  server = createServer(serveFile).listen(0, "127.0.0.1");
  await once(server, "listening");
  site = `http://127.0.0.1:${server.address().port}/`;
  browser = await launch();
  tab = await Tab.open(browser, "about:blank");
  page = tab.page;
  page.context().on("request", (request) => request.url().startsWith(site) || foreignRequests.push(request.url()));
});
afterEach(() => assert.deepEqual([...foreignRequests, ...tab.errors], []));
after(async () => {
  await browser?.close();
  server?.close();
});

async function screenshot(name) {
  const directory = process.env.CONSOLE_SHOTS;
  if (directory) await page.screenshot({ path: join(directory, `site-${name}-${page.viewportSize().width}.png`) });
}

/** Types a query, waits until a result of at least the rank leads to the address, and returns its link. */
async function search(query, address, rank = 1) {
  const field = page.getByRole("textbox", { name: "Search" });
  // Each result has a link to its page, and one to the best section of that page.
  const links = page.locator(`.md-search-result__item:nth-child(-n + ${rank}) > a`);
  const [path, anchor] = address.split("#");
  const link = links.and(page.locator(`[href^="${site}${path}"][href$="#${anchor}"]`));
  await field.fill(query);
  // The theme reacts only to keys.
  await field.press("End");
  await until(async () => {
    const found = await links.evaluateAll((all) => all.map(({ href }) => href));
    assert.ok(await link.isVisible(), `"${query}" does not find ${address}, but ${found.join(" ")}`);
    return true;
  }, WAIT_MS);
  return link;
}

/** Waits until the browser shows the address, with the element of its anchor in view and not below the header. */
async function arrivesAt(address) {
  await page.waitForURL((url) => url.origin + url.pathname + url.hash === site + address);
  await page.waitForFunction(() => {
    const { top } = document.querySelector(":target").getBoundingClientRect();
    return top >= document.querySelector("header").offsetHeight && top < innerHeight;
  });
}

test("the search answers each common question with the section to which the question links", async () => {
  await page.goto(`${site}contents.html`);
  const questions = await page
    .locator("#common-questions + ul a")
    .evaluateAll((links) => links.map((link) => [link.innerText, link.getAttribute("href")]));
  assert.ok(questions.length >= 6);
  for (const [question, address] of questions) await search(question, address);
  await search("max-deliveries", "man/holdfastctl.8.html#max-deliveries");
  await search("how often are failed jobs retried", questions[0][1], LOOSE_RANK);
  await screenshot("search");
});

test("the search leads to a command, a setting or a configuration key in a man page", async () => {
  await page.goto(`${site}index.html`);
  await search("resident-bytes", "man/holdfast.conf.5.html#resident-bytes");
  await search("--json", "man/holdfastctl.8.html#json", LOOSE_RANK);
  await (await search("queue create", "man/holdfastctl.8.html#queue-create")).click();
  await arrivesAt("man/holdfastctl.8.html#queue-create");
});

test("links lead from a Markdown page into a man page, and on to another", async () => {
  await page.goto(`${site}reference/settings.html`);
  await page.locator("article").getByRole("link", { name: "max-deliveries", exact: true }).first().click();
  await arrivesAt("man/holdfastctl.8.html#max-deliveries");
  await page.locator("article").getByRole("link", { name: "holdfast-retries(7)" }).first().click();
  await page.getByRole("heading", { level: 1, name: "holdfast-retries(7)" }).waitFor();
});

test("the site has the sources that a guide links to, and not those of the contributors' pages", () => {
  const hasPage = (path) => existsSync(join(root, "build/site/source", path));
  assert.ok(hasPage("deploy/haproxy/haproxy.cfg.html") && hasPage("src/client/examples/worker.c.html"));
  assert.ok(!hasPage("deploy/install-deps.html") && !hasPage("src/broker/index.html"));
});

test("pages fit a desktop and a phone", async () => {
  const pages = {
    home: "index.html",
    lesson: "tutorial/3-retries.html",
    guarantees: "guarantees.html",
    settings: "reference/settings.html",
    man: "man/holdfastctl.8.html#queue-create",
    diagrams: "internals/architecture.html",
  };
  for (const [name, address] of Object.entries(pages))
    for (const size of [DESKTOP, PHONE]) {
      await page.setViewportSize(size);
      await page.goto("about:blank");
      await page.goto(site + address);
      await screenshot(name);
      const overflow = await page.locator("html").evaluate((html) => html.scrollWidth - html.clientWidth);
      assert.equal(overflow, 0, `${address} scrolls sideways at a width of ${size.width}`);
    }
});

test("pages and the open search dialog pass axe-core in light and dark mode", async (t) => {
  // The theme stores the mode, so each mode gets a browser profile of its own.
  const shared = page;
  t.after(() => (page = shared));
  const faults = [];
  async function examine(name) {
    await screenshot(name);
    faults.push(...(await findViolations(page)).map((fault) => `${name}: ${fault}`));
  }
  for (const [colorScheme, scheme, phonePages] of [
    ["light", "default", { man: "man/holdfastd.8.html", tables: "internals/tour.html" }],
    ["dark", "slate", { man: "man/holdfast-files.5.html", tables: "operations/sizing.html" }],
  ]) {
    ({ page } = await Tab.open(browser, "about:blank"));
    await page.emulateMedia({ colorScheme });
    await page.goto(`${site}index.html`);
    assert.equal(await page.locator("body").getAttribute("data-md-color-scheme"), scheme);
    await examine(`home-${colorScheme}`);
    await page.goto(`${site}tutorial/3-retries.html`);
    await examine(`lesson-${colorScheme}`);
    await search("msg promote", "man/holdfastctl.8.html#msg-promote");
    await examine(`search-${colorScheme}`);
    await page.setViewportSize(PHONE);
    for (const [name, address] of Object.entries(phonePages)) {
      await page.goto(site + address);
      await examine(`${name}-${colorScheme}`);
    }
    await page.context().close();
  }
  assert.deepEqual(faults, []);
});

test("the home page leads to the tutorial, whose lessons remember the chosen language", async () => {
  await page.setViewportSize(DESKTOP);
  await page.goto(`${site}index.html`);
  const links = page.locator("article .buttons a");
  const names = await links.allInnerTexts();
  for (const name of ["Tutorial", "Install"]) assert.ok(names.includes(name), `${name} is missing`);
  assert.equal(
    names.includes("Repository"),
    /^repo_url:/m.test(readFileSync(`${root}/deploy/site/mkdocs.yml`, "utf8")),
  );
  await links.getByText("Tutorial").click();
  await page.locator("article").getByRole("link", { name: "A first message" }).click();
  await page.locator("article label").getByText("JavaScript").first().click();
  await page.locator("article").getByRole("link", { name: "several workers" }).click();
  await page.getByText("// upload.mjs").waitFor();
  assert.ok(await page.getByText("# upload.py").isHidden());
});

test("the switch in the header changes the mode that the pictures follow", async () => {
  await page.goto(`${site}concepts.html`);
  const picture = page.locator("article img").first();
  const mode = () => picture.evaluate((image) => getComputedStyle(image).colorScheme);
  assert.equal(await mode(), "light");
  await page.getByTitle("Switch to dark mode").click();
  await until(async () => (await mode()) === "dark", WAIT_MS);
  await screenshot("dark");
});

test("the build fails on broken links, links to files that are not sources, and unlisted pages", (t) => {
  const tree = mkdtempSync(join(tmpdir(), "holdfast-site-"));
  t.after(() => rmSync(tree, { recursive: true }));
  const files = {
    "README.md": "# Home\n",
    "docs/README.md": "# Contents\n\n## Pages\n\n- [Guide](guide.md)\n- [Manual](../man/holdfast.7)\n",
    "docs/guide.md": "# Guide\n\n[a](lost.md) [b](#lost) [c](../man/holdfast.7#lost) [d](../man/holdfast.7#name)\n",
    "docs/unlisted.md": "# Unlisted\n\n[a](../.env) [b](../build/node.key)\n",
    "docs/node_modules/ws/README.md": "# Not a page\n",
    ".env": "secret",
    "build/node.key": "secret",
    "man/holdfast.7":
      ".Dd May 1, 2026\n.Dt HOLDFAST 7\n.Os\n.Sh NAME\n.Sx LOST\nand\n.Xr holdfast-lost 7\nand GONE in\n.Xr holdfast 7\n",
  };
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(tree, path)), { recursive: true });
    writeFileSync(join(tree, path), text);
  }
  for (const path of ["deploy/build-docs", "deploy/site", "src/console/page/icon.svg"])
    cpSync(join(root, path), join(tree, path), { recursive: true });
  symlinkSync(join(root, "build/site-tools"), join(tree, "build/site-tools"));

  const { status, stderr } = spawnSync(join(tree, "deploy/build-docs"), { encoding: "utf8" });
  assert.equal(status, 1, stderr);
  const warnings = stderr.split("\n").filter((line) => line.startsWith("WARNING"));
  const faults = ["'lost.md'", "'#lost'", "holdfast.7#lost", "unlisted.md is missing", "LOST", "holdfast-lost(7)"];
  faults.push("to holdfast(7)", "../.env", "node.key");
  for (const fault of faults)
    assert.ok(
      warnings.some((line) => line.includes(fault)),
      `${fault} is not in: ${stderr}`,
    );
  assert.equal(warnings.length, faults.length, stderr);
});
