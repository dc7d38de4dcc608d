// Takes the pictures of the documentation. Run by TestScreenshots in test/e2e.
import {ask, start} from "./browser.mjs";

const browser = await start();
const page = await (await browser.newContext({viewport: {width: 1280, height: 640}})).newPage();
page.setDefaultTimeout(120_000);
await page.goto(process.env.NODE);
await page.getByRole("heading", {name: /^All names work$/}).waitFor();
const address = await ask("let two of three vantages lose an endpoint");
await page.locator("#problems").getByText(address).first().waitFor();
await ask("wait until all is quiet");
await page.reload();
await page.screenshot({path: process.env.DIR + "/overview.png"});
await page.setViewportSize({width: 1280, height: 1240});
await page.goto(process.env.NODE + "/services/www.example.org");
await page.screenshot({path: process.env.DIR + "/service.png"});
await browser.close();
console.log("DONE");
process.exit(0);
