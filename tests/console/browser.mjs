// Chromium, a tab of it with the console, and what every screen is examined for.
//
//   CHROMIUM       the browser, if it is not `chromium` on PATH
//   CONSOLE_FULL   all tests and every dialog, in both themes at both widths. Else each screen in two of the four
//   CONSOLE_SHOTS  a folder for a picture of all that is examined
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import axe from "axe-core";
import { chromium } from "playwright-core";
import { until } from "../e2e/lib.mjs";

export const isFull = Boolean(process.env.CONSOLE_FULL);

const PATIENCE_MS = 60000;
const DESK = { width: 1440, height: 900 };
const PHONE = { width: 390, height: 844 };
const SHORT_LOOKS = [
  [PHONE, "dark"],
  [DESK, "light"],
]; // the tests go on with the last one
const LOOKS = isFull ? [[DESK, "dark"], [PHONE, "light"], ...SHORT_LOOKS] : SHORT_LOOKS;

export function launch() {
  const executablePath =
    process.env.CHROMIUM ?? execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--ignore-certificate-errors"] });
}

/** Runs in the page. */
async function findFaults(withAxe) {
  const { violations } = withAxe
    ? await window.axe.run({ resultTypes: ["violations"], preload: false })
    : { violations: [] };
  const tooWide = [...document.querySelectorAll("html, dialog")].filter((box) => box.scrollWidth > box.clientWidth);
  const slips = document.body.innerText.match(/.*(\bundefined\b|\bnull\b|NaN|\[object).*/g) ?? [];
  return [
    ...violations.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`)),
    ...tooWide.map((box) => `${box.localName} scrolls sideways`),
    ...slips,
  ];
}

export class Tab {
  /** Exceptions, violations of the Content-Security-Policy, and whatever else the browser has complained of. */
  errors = [];
  examined = 0;

  static async open(browser, url) {
    const tab = new Tab();
    const context = await browser.newContext({
      viewport: DESK,
      ignoreHTTPSErrors: true,
      timezoneId: "Asia/Kolkata",
      reducedMotion: "reduce",
    });
    context.setDefaultTimeout(PATIENCE_MS);
    tab.page = await context.newPage();
    tab.dialog = tab.page.getByRole("dialog");
    tab.page.on("pageerror", (error) => tab.errors.push(error.stack));
    tab.page.on("console", (message) => {
      // The browser logs each refusal of the API. The console handles those.
      const isOfApi = message.text().startsWith("Failed to load resource") && message.location().url.includes("/v1/");
      if (message.type() === "error" && !isOfApi) tab.errors.push(message.text());
    });
    await tab.page.goto(url);
    return tab;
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

  /** Goes to a screen, and waits until it shows a text. */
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

  /** The dialog if one is open, else the page. */
  get front() {
    return this.page.locator("dialog[open], body:not(:has(dialog[open]))");
  }

  /** Waits for a text or a pattern. Any white space counts as one blank, so "emails 3 0" is a row of a table. */
  sees(wanted) {
    return until(
      async () => {
        const text = (await this.front.innerText()).replace(/\s+/g, " ");
        assert.ok(wanted.test?.(text) ?? text.includes(wanted), `"${wanted}" is not in: ${text}`);
        return true;
      },
      PATIENCE_MS,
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

  /** Presses a button of a dialog that closes when its work is done. */
  async answer(name) {
    await this.dialog.getByRole("button", { name, exact: true }).click();
    await this.dialog.waitFor({ state: "hidden" });
  }

  /** Fills in fields, by the beginning of their labels. */
  async fill(values) {
    for (const [label, value] of Object.entries(values))
      await this.front.getByLabel(new RegExp(`^${label}`)).fill(value);
  }

  hasFocus(locator) {
    return locator.evaluate((element) => element === document.activeElement);
  }

  /** Presses Tab until it has the focus, then Enter. */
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

  /** What is shown has no finding of axe-core, does not scroll sideways, and has no "undefined" in it. */
  async examine(name) {
    const { page } = this;
    if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
    // In the short form the looks take turns at axe-core, which costs most.
    const turn = this.examined++ % LOOKS.length;
    for (const [index, [size, colorScheme]] of LOOKS.entries()) {
      const look = `${name}-${size.width}-${colorScheme}`;
      await page.setViewportSize(size);
      await page.emulateMedia({ colorScheme });
      if (process.env.CONSOLE_SHOTS) {
        const path = join(process.env.CONSOLE_SHOTS, `${look}.png`);
        await page.screenshot({ path, fullPage: !(await this.dialog.isVisible()), caret: "initial" });
      }
      assert.deepEqual({ [look]: await page.evaluate(findFaults, isFull || index === turn) }, { [look]: [] });
    }
  }
}
