// Tries in Chromium what people do to the page by accident. Its argument is the address of the page on alpha.
// Every story is played, whether an earlier one has failed or not.
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";

const [url] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath: execSync("command -v chromium").toString().trim() });
const context = await browser.newContext({ ignoreHTTPSErrors: true, baseURL: url });
context.setDefaultTimeout(15_000);
const page = await context.newPage();

// The test runs this command on a node.
async function on(node, command) {
  writeFileSync("/run/node/next", `${node} ${command}`);
  renameSync("/run/node/next", "/run/node/order");
  while (!existsSync("/run/node/answer")) await sleep(20);
  const answer = readFileSync("/run/node/answer", "utf8");
  rmSync("/run/node/answer");
  return answer;
}

const run = (command) => on("alpha", `${command}; crm_resource --wait`);
const shows = (text) => page.getByText(text).filter({ visible: true }).first().waitFor();
const starts = async () => (await run("systole history")).split("web started on").length;
const server = async () => (await run("crm_resource -r web --locate")).match(/on: (\w+)/)[1];
const others = (node) => ["alpha", "beta", "gamma"].filter((other) => other !== node);

const stories = {
  async "a form that is sent again restarts once"() {
    const before = await starts();
    await page.goto("/action?change=restart&resource=site");
    const form = await page.locator("#do").evaluate((button) => Object.fromEntries(new FormData(button.form)));
    await page.locator("#do").click();
    await shows("site was restarted");
    await page.request.post("/action", { form, headers: { origin: url } });
    assert.equal(await starts(), before + 1);
  },

  async "a double click reports no failure"() {
    const before = await starts();
    await page.goto("/action?change=restart&resource=site");
    const form = await page.locator("#do").evaluate((button) => Object.fromEntries(new FormData(button.form)));
    // The second click arrives while the restart of the first waits for the server's start.
    await run("touch /run/lab/hold-start");
    const first = page.request.post("/action", { form, headers: { origin: url } });
    try {
      await on("alpha", "timeout 10 sh -c 'while crm_resource -r web --locate | grep -q on:; do sleep 0.1; done'");
      await page.locator("#do").click({ noWaitAfter: true });
      await sleep(1000);
    } finally {
      await run("rm /run/lab/hold-start");
      await first;
    }
    await shows("Done: Restart site");
    assert.equal(await starts(), before + 1);
  },

  async "the history names the tool of a restart"() {
    await page.goto("/timeline");
    await shows("with crm_resource --restart");
  },

  async "a prediction that is out of date is made anew"() {
    const node = await server();
    await page.goto(`/what-if?change=standby&node=${node}`);
    await run(others(node).map((other) => `crm_standby -N ${other} -v on`).join("; "));
    try {
      await page.locator("#do").click();
      await shows("the cluster has changed");
      await shows("web would run nowhere");
      assert.equal(await server(), node);
    } finally {
      await run("for node in alpha beta gamma; do crm_standby -N $node -D; done");
    }
  },

  async "a slow move shows its progress and then its result"() {
    await page.goto(`/action?change=move&resource=site&node=${others(await server())[0]}`);
    await run("touch /run/lab/hold-start");
    try {
      await page.locator("#do").click({ noWaitAfter: true });
      await shows("Under way: Move site");
      await shows(/web.*\.\.\./);
    } finally {
      await run("rm /run/lab/hold-start");
    }
    await shows("Done: Move site");
    await run("crm_resource --clear -r site");
  },

  async "a click outlasts an update of the overview"() {
    await page.goto("/");
    await sleep(1000);
    await page.locator("#why-web").hover();
    await page.mouse.down();
    await page.evaluate(() => source.onmessage({ data: glance.innerHTML }));
    await page.mouse.up();
    await shows("systole explain web");
  },

  async "a telephone shows the destination of a move"() {
    await page.setViewportSize({ width: 320, height: 640 });
    await page.goto(`/action?change=move&resource=site&node=${others(await server())[0]}`);
    const isWhole = await page.locator("pre").evaluate((text) => text.scrollWidth <= text.clientWidth);
    await page.setViewportSize({ width: 1000, height: 760 });
    assert(isWhole);
  },

  async "a wrong time or address has a way back"() {
    for (const path of ["/?at=teatime", "/nowhere", "/action?change=explode"]) {
      await page.goto(path);
      await page.getByRole("link", { name: "Back to now" }).waitFor();
    }
  },

  async "the command that the drills suggest works"() {
    await page.goto("/drills");
    const command = await page.locator("code", { hasText: "--live" }).textContent();
    assert.match(await run(`${command.replace("RESOURCE", "site")} --dry-run`), /The cluster would/);
  },

  async "a drill that has failed on another node is shown with its reason"() {
    await on("beta", "systole drill --live move site --yes --hold 0 --max-downtime 1ms");
    await page.goto("/");
    await shows(/The drill 'move site.*FAILED/);
    assert.equal(await page.locator("h1.good").count(), 0);
    await page.goto("/drills");
    await shows("Some expectations failed");
    await page.locator("li", { hasText: "web: " }).first().waitFor();
  },

  async "a card marks the primary, and a reason names only its node"() {
    await run(`cibadmin --create -o resources -X '<clone id="db"><meta_attributes id="db-meta">
      <nvpair id="db-promotable" name="promotable" value="true"/></meta_attributes>
      <primitive id="copy" class="ocf" provider="systole" type="Stateful"/></clone>'`);
    await run(`cibadmin --create -o constraints -X
      '<rsc_colocation id="beside" rsc="site" with-rsc="db" with-rsc-role="Promoted" score="INFINITY"/>'`.replace("\n", ""));
    await page.goto("/resource?resource=address");
    assert.doesNotMatch(await page.locator("pre").textContent(), /Promoted, which will be on \w+, \w+/);
    await page.goto("/");
    await shows("db (primary)");
  },

  async "a user who may write everything keeps every view"() {
    await run(`cibadmin --create -o configuration -X '<acls><acl_role id="all"><acl_permission id="writes" kind="write" xpath="/cib"/></acl_role>
      <acl_target id="ann"><role id="all"/></acl_target></acls>' && crm_attribute -n enable-acl -v true`);
    for (const [path, text] of [["/availability", "What cost most"], ["/drills", "Some expectations failed"], ["/timeline", "ann changed"]]) {
      await page.goto(path);
      await shows(text);
    }
    await page.goto("/action?change=cleanup&resource=site");
    await page.locator("#do").click();
    await shows("Done: Clean up site");
    await page.goto("/");
    assert.doesNotMatch(await run("systole history"), /REFUSED/);
  },
};

await page.goto("/");
await page.getByLabel("User").fill("ann");
await page.getByLabel("Password").fill("sesame");
await page.getByRole("button", { name: "Log in" }).click();
await shows("Latest events");
for (const [name, story] of Object.entries(stories)) {
  try {
    await story();
    console.log(`passed: ${name}`);
  } catch (error) {
    console.log(`FAILED: ${name}: ${error.message}\n${await page.locator("body").innerText()}`);
    process.exitCode = 1;
  }
}
await browser.close();
