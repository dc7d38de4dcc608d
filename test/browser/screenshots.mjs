// Takes the pictures of the documentation. With REVIEW, it also takes every page before, during and after an outage, in two
// widths and both color schemes. Run by TestScreenshots in test/e2e.
import {ask, check, clickAndLoad, start} from "./browser.mjs";

const {NODE: node, DIR: dir, REVIEW: review, TOKEN: token, MAIN: main} = process.env;
const browser = await start();
const page = await (await browser.newContext()).newPage();
page.setDefaultTimeout(120_000);
const click = name => clickAndLoad(page.getByRole("button", {name}));

await page.goto(node + "/login");
await page.getByLabel("Token").fill(token);
await click("Sign in");
await page.getByRole("heading", {name: /^All \d+ names work$/}).waitFor();
const tab = new URL(page.url()).searchParams.get("tab");
await page.route("**/rota.js*", script => script.abort()); // so that no page changes while its picture is taken

const open = async (path, height = 800) => {
  const to = new URL(node + path);
  to.searchParams.set("tab", tab);
  await page.emulateMedia({colorScheme: "light"});
  await page.setViewportSize({width: 1280, height});
  await page.goto(to.href);
};

const reviewPage = async name => {
  if (!review) return;
  for (const width of [375, 1366]) {
    await page.setViewportSize({width, height: 700});
    for (const colorScheme of ["dark", "light"]) {
      await page.emulateMedia({colorScheme});
      await page.screenshot({path: `${review}/${name}-${width}-${colorScheme}.png`, fullPage: true});
    }
    check(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is wider than ${width} px`);
  }
};

const paths = {
  overview: "/", bind: "/services/www.example.org", own: "/services/app.example.net?span=2m",
  hosts: "/hosts", host: "/hosts/" + main, site: "/sites/ams", events: "/events", cluster: "/cluster",
};
const reviewAll = async when => {
  if (!review) return;
  for (const [name, path] of Object.entries(paths)) {
    await open(path);
    await reviewPage(`${when}-${name}`);
  }
};

// After a start, rota needs some seconds to query the name servers.
for (let tries = 0; ; tries++) {
  await open(paths.bind);
  if (await page.getByRole("heading", {name: "Failover: ready"}).count()) break;
  if (tries == 30) throw new Error("the failover does not become ready");
  await page.waitForTimeout(2000);
}

await reviewAll("before");
await open(paths.host, 720);
await page.screenshot({path: dir + "/host.png"});
await open(paths.bind, 1226);
await page.screenshot({path: dir + "/service.png"});

await ask("let two of three vantages lose the main server");
await open("/", 822);
await page.screenshot({path: dir + "/overview.png"});
await reviewAll("during");

await ask("repair the network");
await open(paths.own);
await clickAndLoad(page.getByRole("button", {name: "Drain"}).last());
await reviewPage("preview");
await page.getByLabel("Reason, for the event log").fill("kernel update");
await click("Drain it");
await ask("wait");
await open(paths.own);
await page.locator("#history").screenshot({path: dir + "/answers.png"});
await reviewAll("after");

await open("/services/shop.example.org");
await page.locator("summary", {hasText: "Shift clients"}).click();
await page.getByLabel("Send clients to").selectOption("site:fra");
await page.getByLabel("Reason for the shift").fill("rehearsal");
await reviewPage("shift-form");
await click("Preview the shift");
await reviewPage("shift-preview");
await click("Start the shift");
await reviewPage("shift-running");
await click("Stop the shift");
await page.getByText("Clients are shifted").waitFor({state: "detached"});

await open("/what-if?name=api.example.org&if=down+site:ams");
await reviewPage("simulation");
await open(paths.events);
await page.setViewportSize({width: 375, height: 700});
check(await page.locator(".events .by", {hasText: "ops"}).first().isVisible(), "a phone does not show who acted");
await clickAndLoad(page.locator(".incident h3 a").last());
await reviewPage("incident");
await click("Sign out");
await page.goto(node + "/login");
await reviewPage("login");

await browser.close();
console.log("DONE");
process.exit(0);
