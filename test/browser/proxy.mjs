// Uses the pages below a path of a proxy, by plain HTTP. Run by TestPagesBehindProxies in test/e2e.
import {accessible, ask, check, clickAndLoad, pressEnterAndLoad, start} from "./browser.mjs";

const {BASE: base, NEIGHBOUR: neighbour, TOKEN: token} = process.env, service = base + "services/www.lb.test";
const browser = await start();

const signIn = async page => {
  await page.getByLabel("Token").fill(token);
  await clickAndLoad(page.getByRole("button", {name: "Sign in"}));
  await page.getByRole("button", {name: "Sign out"}).waitFor();
};
const open = async (options, address) => {
  const page = await (await browser.newContext(options)).newPage();
  page.setDefaultTimeout(120_000);
  page.on("response", r => check(r.status() != 404 || r.url().startsWith(neighbour), `${r.url()} is not there`));
  await page.goto(address);
  await signIn(page);
  return page;
};
const drain = async page => {
  await page.getByRole("button", {name: "Drain"}).first().waitFor();
  await clickAndLoad(page.getByRole("button", {name: "Drain"}).first());
  await page.getByLabel("Reason, for the event log").fill("kernel update");
  await clickAndLoad(page.getByRole("button", {name: "Drain it"}));
  await page.getByRole("button", {name: "Bring it back"}).waitFor();
};

// A page that was opened by a bookmark changes something, and another one shows it without being loaded again.
const page = await open({}, base);
await page.evaluate(() => { window.sameDocument = true; });
const second = await page.context().newPage();
second.setDefaultTimeout(120_000);
await second.goto(service, {waitUntil: "commit"});
await drain(second);
await page.getByText("kernel update").first().waitFor();
check(await page.evaluate(() => window.sameDocument), "the page was loaded again");
await clickAndLoad(second.getByRole("button", {name: "Bring it back"}));
await second.getByRole("button", {name: "Bring it back"}).waitFor({state: "detached"});

// A link leads to another port of the host.
await second.evaluate(to => { location.href = to; }, neighbour);
await second.waitForURL(neighbour);
await ask("see what the other port got");
await second.close();

// Without script a bookmark only looks, and the filter keeps the session's rights.
const plain = await open({javaScriptEnabled: false}, base);
await plain.goto(base);
await clickAndLoad(plain.getByRole("link", {name: "Sign in again"}));
await signIn(plain);
await plain.getByLabel("Filter").fill("www");
await pressEnterAndLoad(plain);
await clickAndLoad(plain.locator("#services").getByRole("link", {name: "www.lb.test"}));
await drain(plain);
await clickAndLoad(plain.getByRole("button", {name: "Sign out"}));
await plain.getByLabel("Token").waitFor();

// While rota is away the proxy answers with errors. Afterwards the page asks to sign in again, and leads back.
await page.evaluate(() => localStorage.clear());
await page.goto(service);
await accessible(page, "a page that only reads");
await ask("stop rota");
await page.getByText("rota does not answer").waitFor();
await ask("start rota");
await signIn(page);
check(page.url().startsWith(service + "?"), `signing in leads to ${page.url()}`);

await browser.close();
console.log("DONE");
process.exit(0);
