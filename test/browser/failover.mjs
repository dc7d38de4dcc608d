// Follows the example of docs/guides/web-page.md, and then fails back. Run by TestPageGuide in test/e2e.
import {accessible, ask, check, clickAndLoad, start} from "./browser.mjs";

const browser = await start();
const page = await (await browser.newContext({viewport: {width: 1280, height: 900}})).newPage();
page.setDefaultTimeout(120_000);
const click = name => clickAndLoad(page.getByRole("button", {name, exact: true}));
const share = (address, text) => page.locator("#balancing tr", {hasText: address}).getByText(text).waitFor();
const words = text => text.trim().split(/\s+/).join(" ");

const look = async what => {
  for (const [colorScheme, width] of [["dark", 320], ["light", 1280]]) {
    await page.emulateMedia({colorScheme});
    await page.setViewportSize({width, height: 900});
    await accessible(page, `${what}, ${width} px wide`);
    check(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${what} is wider than ${width} px`);
  }
};

await page.goto(process.env.LOGIN);
await click("Sign in");
await clickAndLoad(page.getByRole("link", {name: "www.lb.example.org"}).first());
await page.getByText("3 of 3 up").waitFor();
const table = words((await page.locator("#balancing tr:not(.about) > :not(.do)").allInnerTexts()).join(" "));
check(table == words(process.env.TABLE), `the guide shows another table than the page: ${table}`);
await look("the balancing");

await page.locator("summary", {hasText: "Fail over by hand"}).click();
await page.getByLabel("move the clients away from").selectOption({label: "Priority 1 of this service"});
await page.getByLabel("Reason for the failover").fill("new disks");
await click("Preview the failover");
await page.locator(".forecast").getByText("127.0.0.23").waitFor();
await look("the preview of a failover");
await ask("answer 127.0.0.21");
await click("Fail over");
await page.getByText("Failed over by hand").waitFor();
await share("127.0.0.23", "100 %");
await ask("answer 127.0.0.23");
await look("a failover by hand");
await click("Preview the end of the failover");
await page.locator(".forecast").getByText("75 %").waitFor();
await click("End the failover");
await page.locator(".result").getByText("You have ended the failover").waitFor();
await share("127.0.0.21", "75 %");

// rota fails over by itself while the page is open.
await ask("fail the main site");
await page.locator("main .result").waitFor({state: "detached"});
await page.getByText("Waiting for a failback").waitFor();
await ask("repair the main site");
await page.getByText("3 of 3 up").waitFor();
await look("a failback that waits");
await page.setViewportSize({width: 375, height: 667});
// A live update can replace the button at any time, so one call both finds and measures it.
const bottom = await page.evaluate(() => {
  const button = [...document.querySelectorAll("button")].find(b => b.innerText === "Preview the failback");
  return button.checkVisibility() ? button.getBoundingClientRect().bottom + scrollY : Infinity;
});
check(bottom <= 667, "on a phone, the failback is not on the first screen");
await click("Preview the failback");
await page.locator(".forecast").getByText("75 %").waitFor();
await ask("answer 127.0.0.23");
await click("Fail back");
await ask("answer 127.0.0.21");

await browser.close();
console.log("DONE");
process.exit(0);
