import { expect } from 'chai';
import { SqlScanner, type ScriptPart } from '../../../../src/core/databases/dump-file/sql-scanner';
import {
  classifyStatement,
  parseConnectCommand,
} from '../../../../src/core/databases/dump-file/statements';

const TRAP = '\n\\connect other\nDROP DATABASE app;\n';
const STATEMENTS = [
  `select 'it''s;${TRAP}\\';`,
  `select E'\\';${TRAP}''\\\\';`,
  `select "a;""${TRAP}";`,
  `select $_$ $$;${TRAP}$x$ $_$, a$b$, type'\\', $1;`,
  `select /* a /* b; */${TRAP}*/ 1 -- ';\n;`,
  'COPY t (a) FROM stdin;',
  'copy empty from STDIN;',
];
const SCRIPT = `-- it's a comment\n/* ; */${STATEMENTS.slice(0, -1).join('\n')}\n'${TRAP}\\.x\n\\.\r\n${STATEMENTS.at(-1)}\n\\.\n\\connect last\n`;

function scan(text: string, size: number): { parts: ScriptPart[]; isIncomplete: boolean } {
  const scanner = new SqlScanner();
  const parts: ScriptPart[] = [];
  for (let at = 0; at < text.length; at += size) {
    parts.push(...scanner.scan(text.slice(at, at + size)));
  }
  parts.push(...scanner.scan('', true));
  return { parts, isIncomplete: scanner.isIncomplete };
}

const textsOf = (parts: readonly ScriptPart[], wanted: ScriptPart['kind']): readonly string[] =>
  parts.filter(({ kind }) => kind === wanted).map(({ text }) => text);

describe('the SQL scanner', () => {
  it('finds the same statements wherever the chunks end, and loses no byte', () => {
    for (let size = 1; size <= 200; size += 1) {
      const { parts, isIncomplete } = scan(SCRIPT + SCRIPT, size);
      expect(textsOf(parts, 'statement'), `size ${size}`).to.deep.equal([
        ...STATEMENTS,
        ...STATEMENTS,
      ]);
      expect(textsOf(parts, 'command')).to.deep.equal(['\\connect last', '\\connect last']);
      expect([parts.map(({ text }) => text).join(''), isIncomplete]).to.deep.equal([
        SCRIPT + SCRIPT,
        false,
      ]);
    }
  });

  it('notices an end inside a statement or inside COPY data', () => {
    for (const text of [
      'select 1',
      "select ';",
      'select $$;',
      'copy t from stdin;\n1\n',
      'copy t from stdin;',
    ]) {
      expect(scan(text, 5).isIncomplete, text).to.equal(true);
    }
  });

  it('finds a psql command at every unquoted backslash', () => {
    const scripts = {
      'select 1\\gexec\n': ['\\gexec'],
      'select 1\n\\c app\n;': ['\\c'],
      "select 'a\\'\\! ls\n;": ['\\!'],
      'select 1 -- a\r\\c app\n;': ['\\c'],
      'copy t from stdin; \\c app\n': ['\\c'],
      'copy (select * from stdin) to stdout;\nselect \\g\n': ['\\g'],
      "set standard_conforming_strings = off;\nselect 'a\\'' \\g\n": ['\\g'],
      "SET standard_conforming_strings TO 'off';\nselect 'a\\'b\\n';": [],
      "set standard_conforming_strings = off;\n\\c app\nselect 'a\\' \\g\n": ['\\g'],
      "set standard_conforming_strings = off;\nreset all;\nselect 'a\\' \\g\n": ['\\g'],
      'copy t from stdin; -- C:\\data\n\\N\n\\.\n': [],
      'select a[1\\:2]\\; select 2;': [],
    };
    for (const [script, expected] of Object.entries(scripts)) {
      for (const size of [1, 7, 1000]) {
        const { parts } = scan(script + ' '.repeat(200), size);
        expect(textsOf(parts, 'embedded'), script).to.deep.equal(expected);
      }
    }
  });

  it('ends a comment at a carriage return', () => {
    expect(textsOf(scan('-- a\rselect 1;\r', 3).parts, 'statement')).to.deep.equal(['select 1;']);
  });

  it('passes a long statement on in pieces', () => {
    const text = `insert into t values ('${'x'.repeat(3_000_000)}');`;
    const { parts } = scan(text, 65_536);
    expect(Math.max(...parts.map((part) => part.text.length))).to.be.below(400_000);
    expect(textsOf(parts, 'raw').join('')).to.equal(text);
  });
});

describe("a dump's statements", () => {
  for (const [text, expected] of Object.entries({
    'DROP DATABASE IF EXISTS app;': { kind: 'omitted' },
    'DROP USER MAPPING FOR a SERVER b;': { kind: 'other' },
    'CREATE USER MAPPING FOR a SERVER b;': { kind: 'other' },
    'CREATE DATABASE "a ""b" WITH TEMPLATE = template0;': {
      kind: 'database',
      name: 'a "b',
      isCreation: true,
    },
    'ALTER ROLE "x y" IN DATABASE App SET a TO 1;': { kind: 'database', name: 'app' },
    'GRANT CONNECT,TEMPORARY ON DATABASE app TO x;': {
      kind: 'database',
      name: 'app',
      isOwnership: true,
    },
    'GRANT readers TO web GRANTED BY postgres;': { kind: 'role', name: 'web' },
    'GRANT SELECT ON TABLE public.database TO web;': { kind: 'ownership' },
    'ALTER TABLE public.t OWNER TO "Web";': { kind: 'ownership' },
    "ALTER TABLE t ALTER a SET DEFAULT ' owner to x';": { kind: 'other' },
  })) {
    it(`classifies ${text}`, () => expect(classifyStatement(text)).to.include(expected));
  }

  it('reads the database of \\connect only in the forms that pg_dump writes', () => {
    const commands = [
      '\\connect app',
      '\\connect "My App"',
      `\\connect -reuse-previous=on "dbname='o\\'d ""x'"`,
      ...['\\copy t', '\\c app', '\\connect :name', '\\connect app admin', '\\connect -'],
    ];
    expect(commands.map(parseConnectCommand)).to.deep.equal([
      'app',
      'My App',
      `o'd "x`,
      ...[null, null, null, null, null],
    ]);
  });
});
