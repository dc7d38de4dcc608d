// What all scripts here share: a Chromium, and questions to the test that started the script.
import {createInterface} from "node:readline";
import {readFileSync} from "node:fs";
import {createRequire} from "node:module";
import {chromium} from "playwright-core";

const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

// The test that runs the script does what it is asked for, and answers with a line.
const answers = createInterface({input: process.stdin})[Symbol.asyncIterator]();
export const ask = async what => {
  console.log("DO " + what);
  return (await answers.next()).value;
};

export const start = () => chromium.launch({
  executablePath: process.env.CHROMIUM,
  args: ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"],
});

export const check = (ok, what) => { if (!ok) throw new Error(what); };

// These lead to another page, and wait until all of it is loaded. Playwright alone does not: it also finds an element that is only half parsed.
export const clickAndLoad = element => Promise.all([element.page().waitForNavigation(), element.click()]);
export const pressEnterAndLoad = page => Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);

// accessible finds what people with bad eyes, or without a mouse, could not read or use.
export const accessible = async (page, what) => {
  if (!await page.evaluate(() => "axe" in window)) await page.evaluate(axe);
  const {violations} = await page.evaluate(() => window.axe.run(document, {runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"]}));
  for (const v of violations) console.log(`axe: ${what}: ${v.id}: ${v.help}: ${v.nodes.map(n => n.target.join(" ") + " " + (n.any[0]?.message ?? "")).slice(0, 3).join(" | ")}`);
  check(!violations.length, `axe finds ${violations.length} mistakes on ${what}`);
};
