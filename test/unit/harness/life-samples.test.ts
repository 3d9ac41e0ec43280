import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { type Option } from 'commander';
import { buildProgram } from '../../../src/cli/program';
import { withBackup, withDrop, withLostCommit, withPosition } from '../../life/model/client-log';
import { differences, EMPTY, type Contents } from '../../life/model/contents';
import { drawDumpOptions, parseDump, selectDumped } from '../../life/model/dumps';
import { withMark } from '../../life/model/marks';
import { heldBy, rememberedPoint, type Model } from '../../life/model/model';
import {
  drawDropSample,
  drawSample,
  wordsOf,
  type Choices,
  type Options,
  type Sample,
} from '../../life/model/samples';
import { Random } from '../../sim/kernel/random';
import { portsOf, recordingOutput } from '../../support/cli-ports';
import { MemoryStore } from '../../support/memory-store';

const SCHEMA = join(__dirname, '../../../crds/postgrescluster.schema.json');

interface Schema {
  readonly properties: Readonly<Record<string, Schema>>;
}

const table = (isUnlogged: boolean) => ({ rows: {}, tablespace: null, indexes: [], isUnlogged });

/** Commits row N with transaction N, whose records lie between 0/N00 and 0/N90. */
function commit(model: Model, n: number): Model {
  const after = { ...model, contents: withMark(model.contents, n, `p${n}`) };
  return rememberedPoint(after, {
    ...{ name: `p${n}`, isNamed: true, isNameReused: true, xid: String(n), held: heldBy(after) },
    ...{ lsn: `0/${n}90`, time: `2026-01-01T00:0${n}:30.000000Z` },
    commit: { fromLsn: `0/${n}00`, lsn: `0/${n}50`, time: `2026-01-01T00:0${n}:00.000000Z` },
  });
}

/** Row 1, backup a, row 2, a failover that loses row 9, row 3, backup b, a drop, and row 4. */
function buildChoices(): Choices {
  const contents: Contents = {
    app: { ...EMPTY, tables: { marks: table(false) } },
    shop: { ...EMPTY, tables: { orders: table(false), cache: table(true) } },
  };
  let model: Model = {
    contents,
    prepared: {},
    published: {},
    fresh: 0,
    points: [],
    restored: null,
  };
  model = commit(withBackup(commit(model, 1), 'a'), 2);
  const lost = { ...model, contents: withMark(model.contents, 9, 'm') };
  model = withLostCommit(withPosition(lost, { timeline: 1, history: [] }, '0/2B0'), model.contents);
  model = withBackup(commit(model, 3), 'b');
  const drop = { database: 'shop', table: 'orders', fromLsn: '0/3B0', sinceMs: 0, untilMs: 0 };
  model = commit(withDrop(model, { ...drop, before: heldBy(model) }), 4);
  model = withPosition(
    model,
    { timeline: 2, history: [{ timeline: 1, endLsn: '0/2A0' }] },
    '0/500',
  );
  const backups = [
    { id: 'a', timeline: 1, lsn: '0/1A0', isAvailable: true },
    { id: 'b', timeline: 2, lsn: '0/3A0', isAvailable: true },
  ];
  return { model, backups, isNewestKnown: true };
}

const rowsOf = (contents: Contents): string =>
  Object.keys(contents['app']!.tables['marks']!.rows).join('');

describe('the recovery targets of a hunt', () => {
  const choices = buildChoices();
  const drawMany = (draw: typeof drawSample, length: number): readonly Sample[] =>
    Array.from({ length }, (_, seed) => draw(choices, new Random(seed)));
  const targets = drawMany(drawSample, 20_000);
  const samples = [...drawMany(drawDropSample, 500), ...targets];
  const dumps = samples
    .slice(0, 2000)
    .map((sample, seed) => drawDumpOptions(sample, new Random(seed).fork('dump')));

  function optionsOf(command: string): readonly Option[] {
    const ports = portsOf({ store: new MemoryStore(), situation: null }, recordingOutput());
    return buildProgram(ports, () => undefined).commands.find((each) => each.name() === command)!
      .options;
  }
  const namesIn = (drawn: readonly Options[]): readonly string[] => [
    ...new Set(drawn.flatMap((each) => Object.keys(each))),
  ];

  it('include every option of pgswarm restore', () => {
    // The steps pass these themselves. They select no rows.
    const fixed = ['accept', 'undo', 'preview', 'end-preview', 'server', 'yes', 'wait', 'verbose'];
    const drawn = namesIn(samples.map(({ options }) => options));
    expect([...drawn, ...fixed]).to.have.members(optionsOf('restore').map((each) => each.name()));
  });

  it('include every option of pgswarm dump, and each of its choices', () => {
    const options = optionsOf('dump');
    expect([...namesIn(dumps), 'output', 'wait']).to.have.members(
      options.map((each) => each.name()),
    );
    for (const option of options) {
      expect(dumps.map((each) => each[option.name()])).to.include.members(option.argChoices ?? []);
    }
  });

  it('include every field of a target in a cluster file', () => {
    let schema = JSON.parse(readFileSync(SCHEMA, 'utf8')) as Schema;
    for (const name of ['spec', 'bootstrap', 'restore', 'target']) {
      schema = schema.properties[name]!;
    }
    const fields = Object.keys(schema.properties);
    expect(namesIn(targets.map(({ options }) => options))).to.have.members([...fields, 'backup']);
  });

  it('combine every target with every option that applies to it', () => {
    const drawn = new Set(
      samples.map(({ options: { backup, timeline, exclusive, database: _, ...target } }) =>
        [Object.keys(target), exclusive, backup && true, timeline].join(),
      ),
    );
    const points = [
      ...['time', 'lsn', 'xid', 'name', 'immediate', 'latest', 'before-drop'].map(
        (each) => `${each},`,
      ),
      ...['time', 'lsn', 'xid'].map((each) => `${each},true`),
    ];
    const combinations = points.flatMap((point) =>
      ['', 'true'].flatMap((backup) =>
        ['', '2', 'latest', 'current'].map((timeline) => [point, backup, timeline].join()),
      ),
    );
    expect([...drawn]).to.include.members(combinations);
  });

  for (const [words, expected] of [
    ['--latest', '1234'],
    ['--latest --timeline 1', '12 or 129'],
    ['--latest --timeline current', '1234'],
    ['--latest --backup a --timeline current', '12 or 129'],
    ['--latest --backup b --timeline 1', 'unreachable'],
    ['--immediate', '123'],
    ['--immediate --timeline 1', '1'],
    ['--immediate --backup a', '1'],
    ['--xid 3', '123'],
    ['--xid 3 --exclusive', '12'],
    ['--xid 3 --backup b', 'unreachable'],
    ['--lsn 0/350', '123'],
    ['--lsn 0/350 --exclusive', '12'],
    ['--time 2026-01-01T00:03:00.000000Z', '123'],
    ['--time 2026-01-01 02:03:00.000000+02 --exclusive', '12'],
    ['--name p4', '1234'],
    ['--name p4 --backup b', '123'],
    ['--before-drop orders --database shop', '123'],
  ] as const) {
    it(`expect of ${words}: ${expected}`, () => {
      const results = samples
        .filter(({ options }) => wordsOf(options).join(' ') === words)
        .map(({ isUnreachable, point: { held, orContents } }) =>
          isUnreachable === true
            ? 'unreachable'
            : [held.contents, ...(orContents ? [orContents] : [])].map(rowsOf).join(' or '),
        );
      expect([...new Set(results)]).to.deep.equal([expected]);
    });
  }

  it('are compared with the rows in a dump', () => {
    const sample = targets.find(({ options }) => wordsOf(options).join(' ') === '--xid 2')!;
    const expected = selectDumped(sample.point.held.contents, sample, {});
    const dump = (rows: string): Contents =>
      parseDump(`SET x;\nCOPY public.marks (n, v, pad) FROM stdin;\n${rows}\\.\n\n`);
    expect(differences(expected, dump('1\tp1\tx\n2\tp2\tx\n'))).to.deep.equal([]);
    expect(differences(expected, dump('1\tp1\tx\n'))).to.have.length(1);
    expect(differences(expected, parseDump(''))).to.deep.equal(['the table dump.marks is missing']);
  });
});
