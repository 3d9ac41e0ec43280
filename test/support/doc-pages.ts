/** Extracts the commands from the documentation's shell code blocks. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = join(__dirname, '../..');

export const readPage = (page: string): string => readFileSync(join(ROOT, page), 'utf8');

/** Returns the lines of all shell code blocks, without comments. */
export const shellLines = (text: string): readonly string[] =>
  [...text.matchAll(/^```sh\n(.*?)^```/gms)]
    .flatMap(([, code]) => code!.split('\n'))
    .map((line) => line.replace(/\s+# .*$/, '').trim())
    .filter((line) => line !== '' && !line.startsWith('#'));
