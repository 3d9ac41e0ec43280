/**
 * The web UI's static files: the unmodified contents of `src/page`, and the runbooks for the
 * conditions shown on the page. These files are loaded once, and no others are served.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { extname, join } from 'node:path';
import { gzipSync } from 'node:zlib';

export interface StaticAsset {
  readonly type: string;
  readonly bytes: Buffer;
  readonly gzipped: Buffer;
  readonly etag: string;
}

const PAGE_DIRECTORY = join(__dirname, '../../../src/page');

const RUNBOOKS = join(__dirname, '../../../docs/runbooks');

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.mjs': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.md': 'text/plain; charset=utf-8',
};

/** Files from the `uplot` package, which draws the lag chart. */
const CHART_FILES = ['uPlot.iife.min.js', 'uPlot.min.css'];

/** Returns the assets keyed by URL path, such as `/page.css`. */
export function readStaticAssets(): ReadonlyMap<string, StaticAsset> {
  const own = readdirSync(PAGE_DIRECTORY)
    .filter((name) => TYPES[extname(name)] !== undefined)
    .map((name) => [name, join(PAGE_DIRECTORY, name)] as const);
  const chart = CHART_FILES.map((name) => [name, require.resolve(`uplot/dist/${name}`)] as const);
  const runbooks = (existsSync(RUNBOOKS) ? readdirSync(RUNBOOKS) : []).map(
    (name) => [`runbooks/${name}`, join(RUNBOOKS, name)] as const,
  );
  return new Map(
    [...own, ...chart, ...runbooks].map(([name, file]) => [`/${name}`, loadAsset(file)]),
  );
}

function loadAsset(file: string): StaticAsset {
  const bytes = readFileSync(file);
  const digest = createHash('sha256').update(bytes).digest('base64url').slice(0, 16);
  return {
    type: TYPES[extname(file)] ?? '',
    bytes,
    gzipped: gzipSync(bytes),
    etag: `W/"${digest}"`,
  };
}
