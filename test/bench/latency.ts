/**
 * `npm run bench:latency`: measures operations that must stay quick with large inputs, and the web
 * UI if Chromium is installed. Each is compared with the least work that the same input requires.
 */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Browser, type Page } from 'puppeteer-core';
import { readDocument } from '../../src/adapters/files/documents';
import { checkAllowlists } from '../../src/core/reconcile/cluster-file/allowlists';
import { restrictions } from '../support/restrictions';
import { ArchiveStore } from '../../src/instance/archive/archive-store';
import { findChromium, openBrowser, serveWebUi, stopServing, TOKEN } from '../page/browser';
import { detail, overviewOf } from '../page/sample';
import { summarise } from './statistics';
import { table } from './table';

/** Returns a duration in milliseconds. */
type Measure = () => Promise<number>;

const RUNS = 9;
const rows: string[][] = [];

const timed =
  (work: () => unknown): Measure =>
  async () => {
    const beganAtMs = performance.now();
    await work();
    return performance.now() - beganAtMs;
  };

async function compare(
  what: string,
  measure: Measure,
  baseline: string,
  least: Measure,
): Promise<void> {
  const [own, other]: [number[], number[]] = [[], []];
  for (let run = 0; run < RUNS; run += 1) {
    own.push(await measure());
    other.push(await least());
  }
  const medians = [own, other].map((times) => summarise(times)!.median.toFixed(1));
  rows.push([what, baseline, ...medians]);
}

async function measureInputs(folder: string): Promise<void> {
  const volume = join(folder, 'archive');
  const hex = (number: number): string => number.toString(16).toUpperCase().padStart(8, '0');
  for (let high = 0; high < 20; high += 1) {
    const directory = join(volume, '1', 'wal', `00000001${hex(high)}`);
    mkdirSync(directory, { recursive: true });
    for (let low = 0; low < 250; low += 1) {
      writeFileSync(join(directory, `00000001${hex(high)}${hex(low)}-${'a'.repeat(32)}.zst`), '');
    }
  }
  const open = async (): Promise<void> => {
    const store = new ArchiveStore({
      ...{ volume, systemIdentifier: '1', segmentBytes: 16 * 1024 ** 2, compression: 'none' },
      mayDiffer: () => false,
      onCorrupt: (_, because) => console.error(because),
    });
    await store.open();
    if ([...store.files()].length !== 5000) throw new Error('the archive is incomplete');
  };
  const list = timed(() => readdirSync(volume, { recursive: true }));
  await compare('open an archive of 5,000 files', timed(open), 'list the files', list);

  const large = join(folder, 'large.yaml');
  writeFileSync(large, '#\n'.repeat(5 * 1024 ** 2));
  const [refuse, read] = [timed(() => readDocument(large)), timed(() => readFileSync(large))];
  await compare('refuse a 10 MB cluster file', refuse, 'read the file', read);

  const match = (images: string): Measure =>
    timed(() => checkAllowlists({ image: 'a'.repeat(100_000) }, restrictions({ images })));
  await compare('match 5,000 wildcards', match(`${'a*'.repeat(5000)}b`), 'match one', match('a*b'));
}

async function openPage(browser: Browser): Promise<Page> {
  const page = await browser.newPage();
  // A busy machine should produce a large figure, not an error.
  page.setDefaultTimeout(300_000);
  return page;
}

const firstPaint =
  (page: Page): Measure =>
  async () => {
    await page.bringToFront();
    await page.reload();
    const entry = "performance.getEntriesByName('first-contentful-paint')[0]?.startTime";
    return Number(await (await page.waitForFunction(entry, { polling: 50 })).jsonValue());
  };

async function measureWebUi(chromium: string): Promise<void> {
  let because = '';
  const served = await serveWebUi(() => {
    const decision = { rule: 'failover-wait', because };
    return overviewOf(detail(Date.now(), { phase: 'Failover', decision }), Date.now());
  });
  const browser = await openBrowser(chromium);
  try {
    const page = await openPage(browser);
    const show = timed(async () => {
      because = `change at ${performance.now()}`;
      await page.waitForFunction(`document.body.textContent.includes('${because}')`);
    });
    await page.goto(`${served.url}#token=${TOKEN}`);
    await page.waitForSelector('#connection.live');
    const request = timed(async () => await page.evaluate("fetch('/').then((r) => r.text())"));
    await compare('show a change in the web UI', show, 'one request', request);
    const text = await openPage(browser);
    await text.goto('data:text/html,text');
    await compare(
      'first paint of the web UI',
      firstPaint(page),
      'a page of text',
      firstPaint(text),
    );
  } finally {
    await browser.close();
    stopServing(served);
  }
}

async function main(): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-latency-'));
  try {
    await measureInputs(folder);
  } finally {
    rmSync(folder, { recursive: true });
  }
  const chromium = findChromium();
  if (chromium === null) console.error('Chromium is not installed, so the web UI is not measured.');
  else await measureWebUi(chromium);
  console.log(table(['Operation', 'Baseline', 'Median (ms)', 'Baseline (ms)'], rows));
}

main().catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
