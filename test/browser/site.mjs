// Searches the manual's site, and uses its menu on a phone. Run by TestSite in test/e2e.
import {check, clickAndLoad, start} from "./browser.mjs";

const site = process.env.SITE;
const browser = await start();
const page = await (await browser.newContext({viewport: {width: 1280, height: 900}})).newPage();
page.setDefaultTimeout(120_000);
page.on("request", request => check(request.url().startsWith(site), `the site loads ${request.url()}`));
page.on("response", response => check(response.status() < 400, `the site lacks ${response.url()}`));

// The page is loaded once, because each load builds the index of the search again, which takes seconds.
const field = page.locator(".md-search__input"), results = page.locator(".md-search-result__link");
const type = async words => {
  await field.fill(words);
  await field.press("End"); // the search reacts to keys
};
await page.goto(`${site}/?q=failover`);
await results.first().waitFor();

for (const [words, want] of [
  ["standby", "docs/guides/recipes.html"],
  ["self-signed", "docs/guides/recipes.html"],
  ["Cloudflare", "docs/start/cloudflare.html"],
  ["still gets the dead address", "docs/guides/questions.html"],
  ["backup server", "docs/guides/recipes.html"],
  ["health check", "docs/guides/checks.html"],
  ["round robin", "docs/guides/recipes.html"],
  ["active-passive", "docs/guides/recipes.html"],
  ["GSLB", "docs/guides/sites.html"],
  ["two servers", "docs/start/two-servers.html"],
]) {
  await type("");
  await results.first().waitFor({state: "detached"});
  await type(words);
  const first = await results.first().getAttribute("href");
  check(first.includes(want), `the search for "${words}" leads to ${first}, want ${want}`);
  const pages = await page.locator(".md-search-result__item > .md-search-result__link:first-child").evaluateAll(links => links.map(a => a.href));
  const forContributors = pages.slice(0, 3).find(url => /\/contributing/i.test(url));
  check(!forContributors, `the search for "${words}" has ${forContributors} among its first three pages`);
}

await page.setViewportSize({width: 360, height: 740});
await page.goto(site);
await page.locator(".md-header label[for=__drawer]").click();
await page.locator(".md-nav--primary label.md-nav__link", {hasText: "Start"}).click();
await clickAndLoad(page.locator(".md-nav--primary").getByRole("link", {name: "Failover with your name server"}));
await page.getByText("/etc/bind/named.conf.local", {exact: true}).last().waitFor();
check(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "a page is wider than a phone");
await browser.close();
console.log("DONE");
process.exit(0);
