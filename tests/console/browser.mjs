// Helpers that launch Chromium, operate the console in a tab, and check each screen for accessibility and layout
// errors.
//
//   CHROMIUM       the path of the browser (default: `chromium` on PATH)
//   CONSOLE_FULL   if set, runs all tests and checks all four combinations of theme and width instead of two
//   CONSOLE_SHOTS  a directory that receives a screenshot of every checked screen
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import axe from "axe-core";
import { chromium } from "playwright-core";
import { until } from "../e2e/lib/harness.mjs";

export const isFull = Boolean(process.env.CONSOLE_FULL);

export const WAIT_MS = 60000;
/** What every visitor of a node without a quorum must read. */
export const NO_QUORUM =
  /This node \(\d\) reaches none of its peers.* run holdfastctl problems, which uses the control socket/;
export const DESKTOP = { width: 1440, height: 900 };
export const PHONE = { width: 390, height: 844 };
const SHORT_VARIANTS = [
  [PHONE, "dark"],
  [DESKTOP, "light"],
]; // The tests continue with the last variant.
const VARIANTS = isFull ? [[DESKTOP, "dark"], [PHONE, "light"], ...SHORT_VARIANTS] : SHORT_VARIANTS;

export function launch() {
  const executablePath =
    process.env.CHROMIUM ?? execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--ignore-certificate-errors"] });
}

/** Returns the accessibility errors that axe-core finds on the current screen of a page. */
export async function findViolations(page) {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  return page.evaluate(async () => {
    const { violations } = await window.axe.run({ resultTypes: ["violations"], preload: false });
    return violations.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`));
  });
}

/** Returns the layout and formatting errors of the current screen. Runs inside the page. */
function findFaults() {
  const tooWide = [...document.querySelectorAll("html, dialog")].filter((box) => box.scrollWidth > box.clientWidth);
  const badTexts = document.body.innerText.match(/.*(\bundefined\b|\bnull\b|NaN|\[object).*/g) ?? [];
  return [...tooWide.map((box) => `${box.localName} scrolls sideways`), ...badTexts];
}

export class Tab {
  /** Uncaught exceptions, Content-Security-Policy violations and other errors that the browser has logged. */
  errors = [];
  examined = 0;

  static async open(browser, url, timezoneId = "Asia/Kolkata") {
    const tab = new Tab();
    const context = await browser.newContext({
      viewport: DESKTOP,
      ignoreHTTPSErrors: true,
      timezoneId,
      reducedMotion: "reduce",
    });
    context.setDefaultTimeout(WAIT_MS);
    await tab.#load(context, url);
    return tab;
  }

  /** Opens another tab of the same browser profile. Its errors are added to those of this tab. */
  async openSibling(url) {
    const tab = new Tab();
    tab.errors = this.errors;
    await tab.#load(this.page.context(), url);
    return tab;
  }

  async #load(context, url) {
    this.page = await context.newPage();
    this.dialog = this.page.getByRole("dialog");
    this.page.on("pageerror", (error) => this.errors.push(error.stack));
    this.page.on("console", (message) => {
      const [text, source] = [message.text(), message.location().url];
      // The browser logs every failed API request as an error. The console handles those, so they are ignored.
      const isOfApi = text.startsWith("Failed to load resource") && source.includes("/v1/");
      // Chromium fetches the tab's icon again for every screen, also while the node is down.
      const isOfIcon = text.endsWith("ERR_CONNECTION_REFUSED") && source.endsWith("/icon.svg");
      if (message.type() === "error" && !isOfApi && !isOfIcon) this.errors.push(`${text} (${source})`);
    });
    await this.page.goto(url);
  }

  async submitKey({ id, secret }) {
    await this.fill({ "Key id": id, Secret: secret });
    await this.click("Sign in");
  }

  async signIn(key) {
    await this.submitKey(key);
    await this.isLive();
  }

  async switchKey(key) {
    await this.click(/^Signed in as/);
    await this.click("Sign out");
    await this.signIn(key);
  }

  isLive() {
    return this.page.getByRole("banner").getByText("Live", { exact: true }).waitFor();
  }

  /** Navigates to a screen and waits until it shows the text. */
  async visit(path, text) {
    await this.page.evaluate(
      (hash) =>
        new Promise((done) => {
          addEventListener("hashchange", () => done(), { once: true });
          history.replaceState(null, "", "#");
          location.hash = hash;
        }),
      `#/${path}`,
    );
    await this.sees(text);
  }

  /** Returns the open dialog, or the page if no dialog is open. */
  get front() {
    return this.page.locator("dialog[open], body:not(:has(dialog[open]))");
  }

  /** Returns the visible text. White space is collapsed, so "emails 3 0" matches a table row. */
  async text() {
    return (await this.front.innerText()).replace(/\s+/g, " ");
  }

  /** Waits for a text or a pattern. */
  sees(wanted) {
    return until(
      async () => {
        const text = await this.text();
        assert.ok(wanted.test?.(text) ?? text.includes(wanted), `"${wanted}" is not in: ${text}`);
        return true;
      },
      WAIT_MS,
      150,
    );
  }

  button(name) {
    return this.front.getByRole("button", { name, exact: true });
  }

  link(name) {
    return this.front.getByRole("link", { name, exact: true }).first();
  }

  click(name) {
    return this.button(name).click();
  }

  /** Clicks a button in the dialog and waits until the dialog closes. */
  async answer(name) {
    await this.dialog.getByRole("button", { name, exact: true }).click();
    await this.dialog.waitFor({ state: "hidden" });
  }

  /** Fills in fields, which are identified by the start of their labels. */
  async fill(values) {
    for (const [label, value] of Object.entries(values))
      await this.front.getByLabel(new RegExp(`^${label}`)).fill(value);
  }

  /** Enters a text in the header's search field, and opens the first result. */
  async search(text) {
    await this.page.getByRole("banner").getByRole("combobox").fill(text);
    await this.page.keyboard.press("Enter");
  }

  hasFocus(locator) {
    return locator.evaluate((element) => element === document.activeElement);
  }

  /** Presses Tab until the element has the focus, and then presses Enter. */
  async reachAndEnter(locator) {
    for (let presses = 0; !(await this.hasFocus(locator)); presses++) {
      assert.ok(presses < 100, `Tab does not reach ${locator}`);
      await this.page.keyboard.press("Tab");
    }
    await this.page.keyboard.press("Enter");
  }

  async examineIfFull(name) {
    if (isFull) await this.examine(name);
  }

  /** Asserts that the screen passes axe-core, does not scroll horizontally, and shows no text such as "undefined". */
  async examine(name) {
    const { page } = this;
    // axe-core is the slowest check, so the short form runs it on only one variant per screen.
    const axeIndex = this.examined++ % VARIANTS.length;
    for (const [index, [size, colorScheme]] of VARIANTS.entries()) {
      const variant = `${name}-${size.width}-${colorScheme}`;
      await page.setViewportSize(size);
      await page.emulateMedia({ colorScheme });
      if (process.env.CONSOLE_SHOTS) {
        const path = join(process.env.CONSOLE_SHOTS, `${variant}.png`);
        await page.screenshot({ path, fullPage: !(await this.dialog.isVisible()), caret: "initial" });
      }
      const violations = isFull || index === axeIndex ? await findViolations(page) : [];
      assert.deepEqual({ [variant]: [...violations, ...(await page.evaluate(findFaults))] }, { [variant]: [] });
    }
  }
}
