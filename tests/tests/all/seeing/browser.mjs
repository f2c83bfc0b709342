// Visits every view in Chromium. Arguments: the page's address, the node that is about to lose its power, a folder for pictures.
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import axe from "axe-core";
import { chromium } from "playwright-core";

const [url, victim, pictures] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath: execSync("command -v chromium").toString().trim() });
const context = await browser.newContext({ ignoreHTTPSErrors: true, viewport: { width: 1000, height: 760 } });
const page = await context.newPage();
const errors = [];
page.on("pageerror", (error) => errors.push(error.message));
page.on("console", (message) => message.type() === "error" && errors.push(message.text()));

// Checks the view by day on a desk, and by night on a telephone.
async function check(name) {
  for (const [colorScheme, width] of [["light", 1000], ["dark", 375]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 760 });
    await page.evaluate(axe.source);
    const { violations } = await page.evaluate("axe.run()");
    const found = violations.map((v) => `${v.impact} ${v.id} ${v.nodes[0].html}`);
    console.log(`${name}, ${colorScheme}: ${found.length} findings of axe`, ...found);
    assert(!violations.some((v) => ["serious", "critical"].includes(v.impact)));
    assert(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
    await page.screenshot({ path: `${pictures}/${name}-${colorScheme}.png`, fullPage: true });
  }
}

// With the keyboard alone.
async function logIn(password) {
  await page.getByLabel("User").focus();
  await page.keyboard.type("ann");
  await page.keyboard.press("Tab");
  await page.keyboard.type(password);
  await Promise.all([page.waitForEvent("load"), page.keyboard.press("Enter")]);
}

const click = (name) => Promise.all([page.waitForEvent("load"), page.getByRole("link", { name, exact: true }).first().click()]);
const shows = (text) => page.getByText(text).filter({ visible: true }).first().waitFor();

await page.goto(url);
await logIn("guess");
await shows("Wrong name or password");
await check("login");
assert.match(errors.splice(0).join(), /^[^,]*403[^,]*$/, "the browser reports the refusal, and nothing else");
await logIn("sesame");

const times = [];
for (let visit = 0; visit < 9; visit++) {
  await page.reload();
  times.push(await page.evaluate(() => performance.getEntriesByType("navigation")[0].responseEnd));
}
const bytes = await page.evaluate(() => performance.getEntries().reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0));
console.log(`first view: ${bytes} bytes, median ${times.sort((a, b) => a - b)[4].toFixed(0)} ms`);
assert(bytes < 50_000);
await check("now");

await click("web");
await shows("systole explain web");
await check("why");
await click("Timeline");
await shows("port eighty is not a number");
await check("timeline");
await Promise.all([page.waitForEvent("load"), page.locator("li", { hasText: "Fence (reboot)" }).locator("a").first().click()]);
await shows("This is the past");
await shows("unclean");
await check("past");
await click("Availability");
await shows("change that went wrong");
await check("availability");
await click("Drills");
await shows("in reality at worst");
await check("drills");

await click("Now");
await shows("192.0.2.100");
await click("Move site…");
await check("move");
await click(`Move to ${victim === "alpha" ? "beta" : "alpha"}…`);
await shows("The cluster will:");
await check("prediction");
await click("Now");
await click("Clean up site…");
await Promise.all([page.waitForEvent("load"), page.locator("#do").click()]);
await shows("The failures are forgotten");
await check("outcome");

await click("Now");
await click(`Put ${victim} into standby…`);
await shows("web (comes here)");
await check("what-if");

await click("Now");
await page.evaluate(() => (window.sameDocument = true));
writeFileSync("/run/node/watching", "");
await page.locator("h3", { hasText: new RegExp(`${victim} (offline|unclean)`) }).waitFor();
const row = page.locator("tr", { hasText: /^web/ });
await row.getByText(new RegExp(`Started on (?!${victim})`)).waitFor();
assert(await page.evaluate(() => window.sameDocument), "the failover was seen without reloading");
await page.waitForFunction(() => /^\d+ problems? · Now · /.test(document.title));
await check("failover");

const next = (await row.textContent()).match(/Started on (\w+)/)[1];
await click(`Put ${next} into standby…`);
await Promise.all([page.waitForEvent("load"), page.locator("#do").click()]);
await shows(`End the standby of ${next}…`);
await page.getByRole("button", { name: "Log out ann" }).click();
await page.getByLabel("Password").waitFor();
assert.deepEqual(errors, []);
await browser.close();
