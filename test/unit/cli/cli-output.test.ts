/** Checks that output fits the terminal and is consistent across formats. */
import { load } from 'js-yaml';
import { expect } from 'chai';
import { runCli } from '../../../src/cli/main';
import {
  setTerminalWidth,
  wrapText,
  escapeControlCharacters,
  createCliOutput,
  formatTable,
} from '../../../src/cli/text/output';
import { portsOf, recordingOutput, running, world } from '../../support/cli-ports';
import { spec } from '../../support/world';

const HEAD = ['SERVER', 'STATE', 'ADDRESS'];
const ROWS = [
  ['pg1', 'running', '192.0.2.1:5432'],
  ['pg2', 'cloning from pg1 with pg_basebackup, 12 of 80 GB', '192.0.2.2:5432'],
];

const run = async (line: string): Promise<string> => {
  const output = recordingOutput();
  const code = await runCli(line.split(' '), portsOf(await world(running(spec())), output));
  expect(code, output.text()).to.equal(0);
  return output.text();
};
const longest = (text: string): number => Math.max(...text.split('\n').map(({ length }) => length));

describe('CLI output', () => {
  it('escapes control characters except colours, tabs and line breaks', () => {
    const said =
      '\u001b[31mred\u001b[39m\n\ttab \u001b]0;title\u0007 \u001b[2J back\rhere \u009b1m';
    expect(escapeControlCharacters(said)).to.equal(
      '\u001b[31mred\u001b[39m\n\ttab \\x1b]0;title\\x07 \\x1b[2J back\\x0dhere \\x9b1m',
    );
  });

  afterEach(() => setTerminalWidth(Infinity));

  it('wraps the widest column', () => {
    setTerminalWidth(50);
    expect(longest(formatTable(HEAD, ROWS, 1))).to.be.at.most(50);
  });

  it('prints each row as a paragraph if the table does not fit', () => {
    setTerminalWidth(40);
    expect(formatTable(HEAD, ROWS)).to.equal(
      [
        'pg1',
        '  STATE    running',
        '  ADDRESS  192.0.2.1:5432',
        '',
        'pg2',
        '  STATE    cloning from pg1 with pg_basebackup, 12 of 80 GB',
        '  ADDRESS  192.0.2.2:5432',
      ].join('\n'),
    );
  });

  it('does not wrap tables when output is redirected', () => {
    const wide = formatTable(HEAD, [['pg1', 'x'.repeat(200), 'y']]);
    expect(wide.split('\n')).to.have.length(2);
  });

  it('wraps text at 80 columns, or at the terminal width if smaller', () => {
    const sentence = 'word '.repeat(60).trim();
    setTerminalWidth(200);
    expect(longest(wrapText(sentence, 2))).to.be.within(76, 80);
    setTerminalWidth(40);
    expect(longest(wrapText(sentence, 2))).to.be.within(36, 40);
  });

  for (const columns of [40, 80]) {
    for (const line of ['status orders', 'status', 'why orders', 'simulate orders --lose n1']) {
      it(`pgswarm ${line} fits ${columns} columns`, async () => {
        setTerminalWidth(columns);
        // A command is left for the terminal to wrap, so that it can be copied.
        const text = (await run(line)).replaceAll(/^ *pgswarm( [\w-]+)+$/gm, '');
        expect(longest(text)).to.be.at.most(columns);
      });
    }
  }

  for (const line of ['status orders', 'why orders', 'backups orders', 'events orders']) {
    it(`pgswarm ${line} prints the same data in JSON and YAML`, async () => {
      const notes = /^Showing only recent events .*\n/gm;
      const json: unknown = JSON.parse((await run(`${line} -o json`)).replace(notes, ''));
      const yaml: unknown = load((await run(`${line} -o yaml`)).replace(notes, ''));
      expect(yaml).to.deep.equal(json);
    });
  }

  it('uses colour only on a terminal and respects NO_COLOR', () => {
    const { stdout } = process;
    const before = stdout.isTTY;
    try {
      stdout.isTTY = true;
      expect(createCliOutput({}).paint('good', 'x')).to.equal('\u001b[32mx\u001b[39m');
      expect(createCliOutput({ NO_COLOR: '1' }).paint('good', 'x')).to.equal('x');
      stdout.isTTY = false;
      expect(createCliOutput({}).paint('good', 'x')).to.equal('x');
    } finally {
      stdout.isTTY = before;
    }
  });
});
