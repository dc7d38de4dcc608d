// Signs people in through a proxy, as in docs/guides/single-sign-on.md. Run by TestSingleSignOn in test/e2e, which runs
// each question of this script as a rota command.
import {ask, check, clickAndLoad, pressEnterAndLoad, start} from "./browser.mjs";

const {ORIGIN: origin, TOKEN: token} = process.env;
const cluster = origin + "/cluster";
const browser = await start();

const logIn = async (user, extraHTTPHeaders = {}) => {
  const context = await browser.newContext({ignoreHTTPSErrors: true, extraHTTPHeaders});
  context.setDefaultTimeout(120_000);
  const page = await context.newPage();
  await page.goto(cluster);
  await page.getByLabel("Company login").fill(user);
  await pressEnterAndLoad(page);
  return page;
};
const button = (page, name) => page.getByRole("button", {name, exact: true});
const shows = async (page, text) => {
  await page.getByText(text).first().waitFor();
  await page.waitForLoadState();
};

// A person without a role learns why, and can still use a token.
const sales = await logIn("sales@example.org");
await shows(sales, "You are signed in as sales@example.org, but none of your groups (<b>sales</b>) has a role");
await sales.getByLabel("Token").fill(token);
await clickAndLoad(button(sales, "Sign in"));
await shows(sales, "ops, operator");
await sales.close();

// Headers that the browser sets give no rights, even if the login service has no groups to replace them with.
const guest = await logIn("guest@example.org", {"Remote-User": "oncall@example.org", "Remote-Groups": "sre"});
await shows(guest, "You are signed in as guest@example.org, but the proxy sent no groups");
await guest.close();

const viewer = await logIn("support@example.org");
await shows(viewer, "support@example.org, viewer");
check(await button(viewer, "Freeze").count() == 0, "a viewer is offered a freeze");
await viewer.close();

// An operator arrives at the page that they asked for, and changes something under their own name.
const page = await logIn("oncall@example.org");
await shows(page, "oncall@example.org, operator");
check(page.url() == cluster, `signing in leads to ${page.url()}`);
check(await button(page, "Sign out").count() == 0, "the page offers to end the proxy's session");
await page.locator("#freeze input[name=reason]").fill("network repair");
await clickAndLoad(button(page, "Freeze"));
await shows(page, /by oncall@example.org/);

// A page on another port gets the proxy's cookie sent along, but can use neither a form nor the API.
const other = await page.context().newPage();
for (const [action, fields] of [[cluster, "<input name=do value=thaw>"], [origin + "/api/v1/probes?match=www.lb.test", ""]]) {
  await other.goto(origin + ":8443/");
  await other.setContent(`<form method=post action="${action}">${fields}<button>Send</button></form>`);
  const [response] = await clickAndLoad(button(other, "Send"));
  check(response.status() == 403, `another site's form for ${action} gets ${response.status()}`);
}
await other.close();

// The same login works for the API from rota's own origin, and the page follows the change.
const status = await page.evaluate(async () => (await fetch("api/v1/freeze", {method: "DELETE"})).status);
check(status == 200, `ending the freeze gets ${status}`);
await button(page, "Freeze").waitFor();

// When the proxy's session is over, an open page leads to the login instead of claiming that rota is down.
await page.context().clearCookies();
await ask("freeze --reason again");
await page.getByLabel("Company login").waitFor();

await browser.close();
console.log("DONE");
process.exit(0);
