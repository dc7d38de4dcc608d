// What an update keeps and replaces, a double click, and narrow windows. Run by TestPageStaysCurrent in test/e2e.
import {ask, check, clickAndLoad, start} from "./browser.mjs";
import {startRelay} from "./relay.mjs";

const browser = await start(), relay = await startRelay();
const context = await browser.newContext({viewport: {width: 1440, height: 700}});
context.setDefaultTimeout(60_000);
const open = async path => {
  const page = await context.newPage();
  await page.goto(relay.origin + path);
  return page;
};
const button = name => page.getByRole("button", {name}).first();
// This is a single query, because an update could replace the element between two queries.
const hasFocus = async element => await element.and(page.locator(":focus")).count() == 1;
const name = "s20.lb.example.org";

const embedded = await open("/?embed=1");
await embedded.getByRole("heading", {name: /names work$/}).waitFor();
const page = await open((await ask("login")).replace("http://127.0.0.1:8080", ""));
await clickAndLoad(button("Sign in"));

for (const width of [320, 600, 768, 870, 900, 1199, 1200, 1260, 1440]) {
  await page.setViewportSize({width, height: 700});
  check(await page.locator("#services").getByText("127.0.0.21").first().isVisible(), `${width} px: what clients get is hidden`);
  const fits = await page.locator("#services").evaluate(part => part.scrollWidth <= part.clientWidth);
  check(fits, `${width} px: the table is too wide`);
}

// The ages go on in an embedded page too, which has no header with the time.
const age = await embedded.evaluate(() => new Promise(resolve => {
  const isAge = change => change.target.localName == "time";
  const observer = new MutationObserver(changes => changes.some(isAge) && resolve(changes.find(isAge).target.textContent));
  observer.observe(document.querySelector("#services"), {childList: true, subtree: true});
  setTimeout(resolve, 60_000, "of its first load");
}));
check(/^\d+ (s|min)$/.test(age), `an embedded page shows the age ${age}`);
await embedded.close();

// A dashboard has more frames than the browser has connections to one server.
const dashboard = await context.newPage(), frames = 20;
await dashboard.route("**/dashboard", route => route.fulfill({
  contentType: "text/html", body: `<iframe src="/services/${name}?embed=1"></iframe>`.repeat(frames),
}));
await dashboard.goto(relay.origin + "/dashboard");
const allFramesSay = text => Promise.all(dashboard.mainFrame().childFrames().map(frame => frame.locator("h1", {hasText: text}).waitFor({timeout: 20_000})));
check(dashboard.frames().length == frames + 1, "the dashboard lacks frames");
await allFramesSay(/works$/);

// Setting the time zone keeps a filter that was typed since the page was loaded.
await page.locator("#q").fill("s20");
await page.locator("#zone [name=zone]").fill("Asia/Tokyo");
await clickAndLoad(page.getByRole("button", {name: "Set", exact: true}));
check(await page.locator("#q").inputValue() == "s20", "the time zone has removed the filter");

// A link that has the focus keeps it, and does not keep its row from changing.
const link = page.locator("#services").getByRole("link", {name}), row = page.locator("#services tr", {hasText: name});
await link.focus();
await ask("fail the main server");
await row.getByText("127.0.0.23").waitFor();
check(await hasFocus(link), "a link has lost the focus");
await allFramesSay(/failed over|is down/);
await dashboard.close();

// So does a button. If it is gone, the focus does not move to the button that has taken its place.
await clickAndLoad(link);
await button("Drain 127.0.0.23").focus();
await ask(`drain ${name}/127.0.0.21 --reason first`);
await button("Bring it back").waitFor();
check(await hasFocus(button("Drain 127.0.0.23")), "a button has lost the focus");
await button("Bring it back").focus();
await ask(`ready ${name}/127.0.0.21`);
await button("Drain 127.0.0.21").waitFor();
check(await hasFocus(page.locator("#balancing")), "the focus has not stayed in its section");

// A double click sends one request, and the form works again after the Back button.
relay.pageDelay = 500;
const doubleClick = async element => {
  await element.scrollIntoViewIfNeeded();
  const box = await element.boundingBox(), before = relay.posts;
  await Promise.all([page.waitForNavigation(), page.mouse.dblclick(box.x + 5, box.y + 5, {delay: 60})]);
  check(relay.posts == before + 1, `a double click has sent ${relay.posts - before} requests`);
};
await doubleClick(button("Drain 127.0.0.21"));
await page.goBack();
await doubleClick(button("Drain 127.0.0.21"));
relay.pageDelay = 0;
// Playwright turns off the cache from which browsers restore a page with its state, so its event is imitated.
const submissions = await button("Drain it").evaluate(({form}) => {
  const submit = () => form.dispatchEvent(new Event("submit", {bubbles: true, cancelable: true})); // sends nothing
  const before = [submit(), submit()];
  dispatchEvent(new PageTransitionEvent("pageshow", {persisted: true}));
  return [...before, submit()].join();
});
check(submissions == "true,false,true", `a restored page allows these submissions: ${submissions}`);

// A long reason wraps on a phone, and Back leads from the reply to a page of rota.
await page.reload();
await page.setViewportSize({width: 375, height: 700});
await clickAndLoad(button("Drain 127.0.0.21"));
await page.getByLabel("Reason, for the event log").fill("x".repeat(200));
await clickAndLoad(button("Drain it"));
const wraps = await page.locator("div.result").evaluate(reply => reply.scrollWidth <= reply.clientWidth);
check(wraps, "a long reason runs off the screen");
await page.goBack();
await button("Bring it back").waitFor();
await ask(`ready ${name}/127.0.0.21 --everyone`);
await page.setViewportSize({width: 1440, height: 700});

// Only the section with an edited form waits. The page says so, and catches up when the editing ends.
await clickAndLoad(page.getByRole("link", {name: "Cluster", exact: true}));
const reason = page.locator("#freeze [name=reason]");
await reason.fill("new router");
await reason.blur();
await ask("freeze --reason " + "x".repeat(200));
await page.locator("#note").getByText("while you edit").waitFor();
check(await reason.inputValue() == "new router", "an update has removed what was typed");
await reason.fill("");
await reason.blur();
await button("End the freeze").waitFor({timeout: 20_000}); // sooner than the update of every minute
check(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "a long reason widens the page");
await ask("thaw");

// A restart ends the session. Local callers may still read, so the page stays current.
await reason.fill("new router");
await ask("restart");
await page.locator("#note").getByText("session has ended").waitFor();
check(await button("Sign out").count() == 0, "an ended session can be signed out of");
check(await reason.inputValue() == "new router", "the end of the session has removed what was typed");
await reason.fill("new <b>router</b>");
await clickAndLoad(button("Freeze"));
await page.locator(".result").getByText(/Nothing was changed.*Your reason was: new <b>router<\/b>/).waitFor();

await browser.close();
console.log("DONE");
process.exit(0);
