// Uses the pages of a cluster of three as people do. Run by TestPages in test/e2e.
import {accessible, ask, check, clickAndLoad, pressEnterAndLoad, start} from "./browser.mjs";

const nodes = process.env.NODES.split(" "), token = process.env.TOKEN, patience = 120_000;
const service = "/services/www.lb.test";
const browser = await start();

const open = async (options, path = "/", node = 0) => {
  const page = await (await browser.newContext({viewport: {width: 1440, height: 900}, ...options})).newPage();
  page.setDefaultTimeout(patience);
  page.on("dialog", () => { throw new Error("a dialog opened: text of a user ran as a script"); });
  await page.goto(nodes[node] + path);
  return page;
};

const signIn = async page => {
  await clickAndLoad(page.getByRole("link", {name: "Sign in"}));
  await page.getByLabel("Token").fill(token);
  await clickAndLoad(page.getByRole("button", {name: "Sign in"}));
  await page.getByRole("button", {name: "Sign out"}).waitFor();
};

// An endpoint fails while somebody looks at the page.
const page = await open();
await page.getByRole("heading", {name: / works$/}).waitFor();
await accessible(page, "the overview when all is well");
await page.evaluate(() => { window.sameDocument = true; });
await page.locator("#q").focus(); // a cursor in the filter must not keep the page from changing
const failed = await ask("stop the first endpoint");
const before = Date.now();
await page.locator("#problems").getByText(failed).first().waitFor();
console.log(`the page shows a failure after ${Date.now() - before} ms`);
check(await page.evaluate(() => window.sameDocument), "the page was loaded again");
check(/refused|connect/.test(await page.locator("#problems").innerText()), "the page does not say why");
await page.locator(".slab.warn").getByRole("heading", {name: /works?; .* is down$/}).waitFor();

const looker = await open({});
await signIn(looker);
const tab = new URL(looker.url()).searchParams.get("tab");
for (const path of ["/", service, "/hosts", "/hosts/" + failed, "/cluster", "/events", "/login", "/services/none.example", "/?q=health:none"]) {
  const to = new URL(nodes[0] + path);
  to.searchParams.set("tab", tab);
  await looker.goto(to.href);
  for (const colorScheme of ["light", "dark"]) {
    for (const width of [320, 1440]) {
      await looker.emulateMedia({colorScheme});
      await looker.setViewportSize({width, height: 800});
      const what = `${path}, ${colorScheme}, ${width} px wide`;
      await accessible(looker, what);
      check(await looker.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${what}: it is wider than the window`);
      const broken = await looker.evaluate(() => [...document.querySelectorAll("a.m, h1 .m, th .m")].find(name => {
        const text = document.createRange();
        text.selectNodeContents(name);
        return text.getClientRects().length > 1;
      })?.textContent);
      check(!broken, `${what}: ${broken} is on two lines`);
    }
  }
}
await looker.context().close();
await ask("start the first endpoint");
await page.getByRole("heading", {name: / works$/}).waitFor();

// Somebody drains an endpoint and brings it back, with a reason that tries to be more than text.
const evil = `"><script>alert(1)</script><img src=x onerror=alert(2)> ‮gnirts`;
await page.goto(nodes[0] + service);
await signIn(page);
check(new URL(page.url()).pathname == service, "signing in does not lead back to the page");
const drained = await ask("name the second endpoint");
await clickAndLoad(page.getByRole("button", {name: "Drain " + drained}));
await accessible(page, "the preview of a drain");
const command = page.locator(".preview pre");
await command.filter({hasText: "--for 365d --reason TEXT"}).waitFor();
await page.locator("select[name=for]").selectOption("24h");
await page.getByLabel("Reason, for the event log").fill("it's $HOME");
const typed = String.raw`--for 24h --reason 'it'\''s $HOME'`;
await command.filter({hasText: typed}).waitFor();
for (const [name, verb] of [["Maintenance…", "rota maint"], ["Drain…", "rota drain"]]) {
  await clickAndLoad(page.locator(".instead").getByRole("button", {name}));
  await command.filter({hasText: verb}).filter({hasText: typed}).waitFor();
}
await page.getByLabel("Reason, for the event log").fill(evil);
await page.getByRole("heading", {name: "What clients will get"}).waitFor();
await ask("wait until all answer all endpoints"); // nothing has changed yet
await clickAndLoad(page.getByRole("button", {name: "Drain it"}));
await page.locator("#balancing").getByText("alert(1)").first().waitFor();
await ask("wait until all answer without the second endpoint");
await clickAndLoad(page.getByRole("button", {name: "Bring it back"}));
await page.getByRole("button", {name: "Bring it back"}).waitFor({state: "detached"});
await ask("wait until all answer all endpoints");

// The reason of a refused form also survives the updates of the page.
const refused = await open({}, "/cluster");
await signIn(refused);
const freezeReason = refused.locator("#freeze [name=reason]");
await freezeReason.fill("new router");
await refused.locator("#freeze [name=form]").evaluate(field => { field.value = "old"; });
await clickAndLoad(refused.getByRole("button", {name: "Freeze"}));
const clockBefore = await refused.locator("#at").elementHandle();

// On a phone, three taps drain a host, and none of them needs scrolling.
const phone = await open({viewport: {width: 375, height: 667}, hasTouch: true, isMobile: true, timezoneId: "Asia/Tokyo"}, "/hosts/" + drained);
await signIn(phone);
const tap = async element => {
  const box = await element.boundingBox();
  check(box.y >= 0 && box.y + box.height <= 667, `${element} is not on the screen`);
  await element.tap();
};
const tapAndLoad = name => Promise.all([phone.waitForNavigation(), tap(phone.getByRole("button", {name}))]);
await tapAndLoad("Drain this host everywhere");
await tap(phone.getByLabel("Reason, for the event log"));
await phone.keyboard.type("new disk");
await tapAndLoad("Drain it");
await ask("wait until all answer without the second endpoint");
await clickAndLoad(phone.getByRole("button", {name: "Use Asia/Tokyo"}));
await phone.locator("#actions").getByText("JST").waitFor();
await tapAndLoad("Bring this host back");
await tapAndLoad("Bring it back");
await ask("wait until all answer all endpoints");
await phone.context().close();

await clockBefore.waitForElementState("hidden"); // the drain has updated the page
check(await freezeReason.inputValue() == "new router", "a refused form has lost its reason");
await refused.context().close();

// A drain without script, and by the keyboard alone.
const plain = await open({javaScriptEnabled: false}, service);
const to = async name => {
  for (let i = 0; i < 200; i++) {
    await plain.keyboard.press("Tab");
    if (await plain.locator(":focus").and(name).count()) return;
  }
  throw new Error(`the keyboard does not reach ${name}`);
};
await to(plain.getByRole("link", {name: "Sign in"}));
await pressEnterAndLoad(plain);
await to(plain.getByLabel("Token"));
await plain.keyboard.type(token);
await pressEnterAndLoad(plain);
await plain.getByRole("button", {name: "Sign out"}).waitFor();
await to(plain.getByRole("button", {name: "Drain " + drained}));
await pressEnterAndLoad(plain);
await to(plain.getByLabel("Reason, for the event log"));
await plain.keyboard.type("kernel update");
await to(plain.getByRole("button", {name: "Drain it"}));
await pressEnterAndLoad(plain);
await ask("wait until all answer without the second endpoint");
await to(plain.getByRole("button", {name: "Bring it back"}));
await pressEnterAndLoad(plain);
await ask("wait until all answer all endpoints");

await to(plain.getByRole("link", {name: "Cluster", exact: true}));
await pressEnterAndLoad(plain);
await to(plain.locator("#freeze input[name=reason]"));
await plain.keyboard.type("the network is being moved");
await pressEnterAndLoad(plain);
await to(plain.getByRole("button", {name: "End the freeze"}));
await pressEnterAndLoad(plain);
await plain.getByRole("button", {name: "Freeze"}).waitFor();

// The leader dies, and the page of another node goes on.
const other = Number(await ask("name a node that does not lead"));
const rest = await open({}, "/", other);
await rest.getByRole("heading", {name: / works$/}).waitFor();
await ask("kill the leader");
await ask("stop the first endpoint");
await rest.locator("#problems").getByText(failed).first().waitFor();

await browser.close();
console.log("DONE");
process.exit(0);
