/** Compares the statements that the scanner finds with those that psql sends. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { SqlScanner } from '../../src/core/databases/dump-file/sql-scanner';
import fc from '../support/properties';
import { FileLoader } from './support/file-loader';
import { findBinDirectory, runAs } from './support/instance-process';

const TRAPS = [
  ';',
  '\n',
  '\r\n',
  ' select 0;',
  '\n\\echo 0\n',
  '\n\\.\n',
  '--',
  '$',
  '$b$',
  '"',
  "'",
  '\\',
  '/*',
  '*/',
  'e',
  'ü',
];
const trap = fc.array(fc.constantFrom(...TRAPS), { maxLength: 8 }).map((all) => all.join(''));
const QUOTES: readonly ((text: string) => string)[] = [
  (text) => `'${text.replaceAll("'", "''")}'`,
  (text) => `E'${text.replaceAll(/['\\]/g, '\\$&')}'`,
  (text) => `date'${text.replaceAll("'", "''")}'`,
  (text) => `$a$${text}$a$`,
  (text) => `$$${text.replaceAll('$', '$ ')}$$`,
  (text) => `"x${text.replaceAll('"', '""')}"`,
  (text) => `a$a$ /* /* ${text.replaceAll('*', '* ').replaceAll('/', '/ ')} */ ; */`,
  (text) => `1 --${text.replaceAll(/[\r\n]/g, '')}\n`,
];
const value = fc.tuple(fc.constantFrom(...QUOTES), trap).map(([quote, text]) => quote(text));
const script = fc
  .array(
    fc.tuple(
      fc.array(value, { maxLength: 3 }),
      fc.constantFrom('', '\n', " -- it's;\n", '/* ; " */'),
    ),
    { minLength: 20, maxLength: 40 },
  )
  .map((all) =>
    all
      .map(([values, gap], index) => `select ${[index + 1, ...values].join(', ')};${gap}`)
      .join(''),
  );

describe('the SQL scanner', function () {
  this.timeout(120_000);
  const binDirectory = findBinDirectory();
  let loader: FileLoader;

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    loader = await FileLoader.start(binDirectory);
  });

  after(async () => await (loader as FileLoader | undefined)?.stop());

  it('splits a script as psql does, in chunks of any size', () => {
    const numberOf = (statement: string): string | undefined =>
      /^(?:\/\*.*?\*\/)?select (\d+)/.exec(statement)?.[1];
    fc.assert(
      fc.property(script, fc.integer({ min: 1, max: 300 }), (text, size) => {
        writeFileSync(join(loader.root, 'script'), text);
        loader.dump('rm -f log; psql -X -L log -f script postgres > /dev/null 2>&1');
        const sent = readFileSync(join(loader.root, 'log'), 'utf8')
          .split(/^\/?\*+ QUERY \*+\/?\n/m)
          .slice(1);
        const [scanner, bytes] = [new SqlScanner(), Buffer.from(text).toString('latin1')];
        const chunks = bytes.match(new RegExp(`[^]{1,${size}}`, 'g')) ?? [];
        const parts = [
          ...chunks.flatMap((chunk) => scanner.scan(chunk)),
          ...scanner.scan('', true),
        ];
        const found = parts.filter(({ kind }) => kind !== 'raw' && kind !== 'comment');
        expect(sent.length).to.be.at.least(20);
        expect(found.map((part) => numberOf(part.text))).to.deep.equal(
          sent.filter((query) => query.includes('select')).map(numberOf),
        );
      }),
      { numRuns: 40 },
    );
  });
});
