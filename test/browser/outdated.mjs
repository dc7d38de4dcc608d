// What open pages say when rota hangs, or their connection is bad. Run by TestPageSaysWhenOutdated in test/e2e.
import {setTimeout as sleep} from "node:timers/promises";
import {accessible, ask, check, clickAndLoad, start} from "./browser.mjs";
import {startRelay} from "./relay.mjs";

const browser = await start();
const context = await browser.newContext({viewport: {width: 1280, height: 500}});
context.setDefaultTimeout(90_000);

// Each page has a connection of its own, and notes what its banner has said, and after how many of its own seconds.
// A busy machine delays these seconds as it delays those of the page's script.
const open = async (path = "/", faults = {}) => {
  const relay = Object.assign(await startRelay(), faults), page = await context.newPage();
  await page.goto(relay.origin + path);
  await page.evaluate(() => {
    const banner = document.querySelector("#lost");
    Object.assign(window, {said: [], seconds: 0});
    setInterval(() => window.seconds++, 1000);
    new MutationObserver(() => said.push({text: banner.textContent, seconds})).observe(banner, {childList: true});
    scrollTo(0, 600);
  });
  return Object.assign(page, {relay});
};
const startCounting = (...pages) => Promise.all(pages.map(page => page.evaluate(() => { window.seconds = 0; })));
const hasSaid = (page, text) => page.evaluate(text => said.findLast(x => x.text.includes(text)), text);
const isGray = page => page.locator("main").evaluate(main => getComputedStyle(main).filter == "grayscale(1)");
const warns = async (page, text, what) => {
  const banner = page.locator("#lost").getByText(text);
  await banner.waitFor();
  const {seconds} = await hasSaid(page, text), box = await banner.boundingBox();
  console.log(`${what}: "${text}" after ${seconds} s`);
  check(seconds <= 15, `${what}: the banner is late`);
  check(box.y >= 0 && box.y + box.height <= 500, `${what}: the banner is out of sight`);
  check(await isGray(page), `${what}: the page keeps its colors`);
  check((await page.locator("link[rel=icon]").getAttribute("href")).endsWith("/unknown.svg"), `${what}: the icon stays`);
};
const recovers = async (page, what) => {
  await page.locator("#lost").waitFor({state: "hidden"});
  check(!await isGray(page), `${what}: the page stays gray`);
};
const neverBlamedRota = async (page, what) => check(!await hasSaid(page, noAnswer), `${what}: the page has said "${noAnswer}"`);
// A browser without a screen has no hidden tabs.
const hide = (page, hidden) => page.evaluate(value => {
  Object.defineProperty(document, "hidden", {value, configurable: true});
  document.dispatchEvent(new Event("visibilitychange"));
}, hidden);
const noAnswer = "rota does not answer";

const plain = await open();
await plain.getByRole("heading", {name: /names work$/}).waitFor();
const embedded = await open("/?embed=1"), paused = await open(), hidden = await open(), silent = await open();
const delayed = await open("/", {streamDelay: 2000}), withoutStream = await open("/", {streamStatus: 503});
const buffered = await open("/", {streamDelay: 3_600_000}), silentWithoutStream = await open("/", {streamStatus: 503});
await paused.getByLabel("Live").uncheck();
await paused.locator("#note").getByText("not updated automatically").waitFor();
await hide(hidden, true);

// At rest, only a silent connection is a reason for a banner, and the heartbeat loads no page.
await startCounting(silent, silentWithoutStream);
silent.relay.silent = silentWithoutStream.relay.silent = true;
const updatesBefore = plain.relay.updates;
await sleep(16_000);
await warns(silent, noAnswer, "a silent connection");
await warns(silentWithoutStream, noAnswer, "a silent connection without a stream");
await silentWithoutStream.close();
await accessible(silent, "an outdated page");
check(plain.relay.updates - updatesBefore <= 2, `a page at rest was loaded ${plain.relay.updates - updatesBefore} times`);
silent.relay.silent = false;

// A slow load, a refusal and a proxy's error are three different things. A load is also only slow if a proxy refuses or
// buffers the stream.
const slow = await open(), refused = await open(), failing = await open();
const slowPages = {slow, withoutStream, buffered};
for (const page of Object.values(slowPages)) page.relay.pageDelay = 18_000;
refused.relay.pageStatus = 401;
failing.relay.pageStatus = 502;
await ask("drain 127.0.0.21 --reason test");
await startCounting(...Object.values(slowPages), refused, failing);
const warnsOfSlowLoad = async ([what, page]) => {
  await page.locator("#lost").waitFor();
  await neverBlamedRota(page, `a slow load, ${what}`);
  await warns(page, "takes long", `a slow load, ${what}`);
};
await Promise.all([
  warns(refused, "sign in again", "a refusal"),
  warns(failing, noAnswer, "a proxy's error"),
  ...Object.entries(slowPages).map(warnsOfSlowLoad),
]);
for (const page of Object.values(slowPages)) page.relay.pageDelay = 0;
refused.relay.pageStatus = failing.relay.pageStatus = 0;
for (const [what, page] of Object.entries({...slowPages, refused, failing, silent, delayed})) {
  await page.locator("#services .gets").getByText("127.0.0.23").last().waitFor();
  await recovers(page, what);
}
for (const [what, page] of Object.entries({plain, embedded, paused, hidden, ...slowPages, refused, delayed})) {
  await neverBlamedRota(page, what);
}
await Promise.all([slow, refused, failing, silent, delayed].map(page => page.close()));

buffered.relay.heartbeatStatus = 200; // the proxy's own page is no sign of rota
await ask("stop the process");
const following = {plain, embedded, withoutStream, buffered};
await startCounting(...Object.values(following));
for (const [what, page] of Object.entries(following)) await warns(page, noAnswer, `a stopped process, ${what}`);
await neverBlamedRota(paused, "paused");
await neverBlamedRota(hidden, "hidden");
await plain.getByLabel("Live").uncheck();
check(await isGray(plain), "a pause brings back the colors");
await plain.getByLabel("Live").check();
await startCounting(hidden);
await hide(hidden, false);
await warns(hidden, noAnswer, "a tab that is shown again");
await ask("continue the process");
for (const [what, page] of Object.entries({...following, hidden})) await recovers(page, what);

// If only those who are signed in may read, the end of the session does not take away what somebody has typed.
const editor = await open((await ask("login")).replace("http://127.0.0.1:8080", ""));
await clickAndLoad(editor.getByRole("button", {name: "Sign in"}));
await clickAndLoad(editor.getByRole("link", {name: "Cluster", exact: true}));
await editor.locator("#freeze [name=reason]").fill("new router");
await editor.setExtraHTTPHeaders({"X-Forwarded-For": "192.0.2.1"});
await ask("restart");
await editor.locator("#lost").getByText("sign in again").waitFor();
check(await editor.locator("#freeze [name=reason]").inputValue() == "new router", "what was typed is lost");

await browser.close();
console.log("DONE");
process.exit(0);
