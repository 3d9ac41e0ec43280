import { expect } from 'chai';
import { type Contents } from '../../life/model/contents';
import { differences, EMPTY } from '../../life/model/contents';
import {
  accepted,
  restoredTo,
  undone,
  withPrepared,
  type Model,
  type Point,
  type Prepared,
} from '../../life/model/model';
import { WRITES, type WriteName } from '../../life/model/writes';
import { listPromisedBackups } from '../../life/checks/retention';
import { drawLayout, layoutText, parseLayout, type Layout } from '../../life/layout';
import { nextStep, ORDINARY_VERBS, parseSteps, stepText, VERBS } from '../../life/steps/verbs';
import { drawLayoutFor, listStages, themeOf } from '../../life/themes';
import { Random } from '../../sim/kernel/random';

const table = (rows: Readonly<Record<string, string>>, isUnlogged = false): Contents => ({
  app: { ...EMPTY, tables: { t: { rows, tablespace: null, indexes: ['t_pkey'], isUnlogged } } },
});

const point = (name: string, contents: Contents): Point => ({
  ...{
    name,
    isNamed: true,
    held: { contents, prepared: {} },
    lsn: '0/5000000',
    xid: '731',
    time: '2026-01-01T00:00:00.000000Z',
  },
});

describe('comparing cluster contents', () => {
  it('finds no difference between equal contents', () => {
    expect(differences(table({ 1: 'a' }), table({ 1: 'a' }))).to.deep.equal([]);
  });

  it('detects missing, changed and unexpected rows', () => {
    const [complaint, ...others] = differences(
      table({ 1: 'a', 2: 'b' }),
      table({ 2: 'c', 3: 'd' }),
    );
    expect(others).to.deep.equal([]);
    expect(complaint).to.equal(
      'app.t has 2 rows, expected 2; 3 differ (1: missing instead of a; 2: c instead of b; 3: d instead of none)',
    );
  });

  it('detects missing databases and unexpected tables', () => {
    expect(differences({ ...table({}), d1: EMPTY }, table({}))).to.deep.equal([
      'the database d1 is missing',
    ]);
    expect(differences({ app: EMPTY }, table({}))).to.deep.equal(['the table app.t is unexpected']);
  });

  it('allows an unlogged table to be empty, but not partially filled', () => {
    const both = { 1: 'a', 2: 'b' };
    expect(differences(table(both, true), table({}, true))).to.deep.equal([]);
    expect(differences(table(both, true), table({ 1: 'a' }, true))).to.have.length(1);
  });

  it('optionally allows sequences to be ahead, but never behind', () => {
    const at = (last: number): Contents => ({ app: { ...EMPTY, sequences: { s: last } } });
    const leniency = { mayHaveLaterSequences: true };
    expect(differences(at(5), at(6))).to.have.length(1);
    expect(differences(at(5), at(6), leniency)).to.deep.equal([]);
    expect(differences(at(5), at(4), leniency)).to.have.length(1);
  });
});

describe('the lifecycle model', () => {
  const [early, late] = [table({ 1: 'a' }), table({ 1: 'a', 2: 'b' })];
  const now = table({ 3: 'c' });
  const model: Model = {
    ...{ fresh: 3, contents: now, prepared: {}, everPrepared: {}, published: {}, restored: null },
    points: [point('p1', early), point('p2', late)],
  };

  it('returns to the original data on undo, regardless of the targets tried', () => {
    const tried = restoredTo(restoredTo(model, model.points[1]!, true), model.points[0]!, true);
    expect(tried.contents).to.equal(early);
    expect(undone(tried)).to.deep.equal(model);
  });

  it('discards the restore points after an accepted recovery target', () => {
    const after = accepted(restoredTo(model, model.points[0]!, true));
    expect(after.contents).to.equal(early);
    expect(after.points.map(({ name }) => name)).to.deep.equal(['p1']);
  });

  it('allows transactions that were prepared just after a time-based recovery target', () => {
    const x5: Prepared = { table: 't5', contents: late['app']!.tables['t']! };
    const later: Model = { ...model, prepared: { x5 }, everPrepared: { x5 } };
    const byTime = accepted(restoredTo(later, model.points[0]!, true));
    expect(withPrepared(byTime, ['x5'])?.prepared).to.deep.equal({ x5 });
    expect(withPrepared(byTime, [])?.prepared).to.deep.equal({});
    expect(withPrepared(byTime, ['x6'])).to.equal(null);
    const byName = accepted(restoredTo(later, model.points[0]!, false));
    expect(withPrepared(byName, ['x5'])).to.equal(null);
    expect(withPrepared(later, []), 'a prepared transaction is missing').to.equal(null);
  });

  it('generates deterministic writes and predicts their results', () => {
    for (const name of Object.keys(WRITES) as WriteName[]) {
      const write = () => WRITES[name](late, new Random(4), 9);
      expect(write(), name).to.deep.equal(write());
      if (name === 'drop-database') continue;
      expect(write()?.statements, name).to.not.be.empty;
    }
    const dropped = WRITES['drop-table'](late, new Random(4));
    expect(dropped?.after['app']?.tables).to.deep.equal({});
  });

  it('chooses only valid steps and serializes them reversibly', () => {
    const random = new Random(1);
    const steps = Array.from({ length: 200 }, () => nextStep(ORDINARY_VERBS, model, random));
    const verbs = new Set(steps.map(({ verb }) => verb));
    expect(verbs).to.include('restore').and.not.include('undo');
    expect(parseSteps(steps.map(stepText).join(' '))).to.deep.equal(steps);
    expect(() => parseSteps('dance.1')).to.throw('invalid step "dance.1"');
  });

  it('offers a hunt only the steps that its layout allows, and each of them in some life', () => {
    const lives = Array.from({ length: 500 }, (_, seed) => {
      const theme = themeOf(seed);
      const layout = drawLayoutFor(theme, seed);
      return { layout, verbs: listStages({ theme, layout, without: [] }, seed).flat() };
    });
    const layoutsWith = (verb: string): readonly Layout[] =>
      lives.flatMap(({ layout, verbs }) => (verbs.includes(verb) ? [layout] : []));
    expect(new Set(layoutsWith('switchover').map(({ servers }) => servers))).to.have.keys([2, 3]);
    expect(new Set(layoutsWith('upgrade').map(({ version }) => version))).to.have.keys([17]);
    const hunted = Object.keys(VERBS).filter((verb) => !ORDINARY_VERBS.includes(verb));
    expect(lives.flatMap(({ verbs }) => verbs)).to.include.members(hunted);
  });

  it('reads the text of every layout', () => {
    const layouts = Array.from({ length: 200 }, (_, seed) => drawLayout(seed));
    expect(layouts.map(layoutText).map(parseLayout)).to.deep.equal(layouts);
    expect(() => parseLayout('4,17')).to.throw('invalid layout "4,17"');
  });

  it('promises only the backups that the policy certainly keeps', () => {
    const seen = [
      { id: 'a', method: 'base', offSite: true },
      { id: 'b', method: 'dump' },
      { id: 'c', method: 'base', offSite: true },
      { id: 'd', method: 'base' },
    ] as const;
    const promised = (changes: Partial<Layout>): readonly string[] =>
      listPromisedBackups({ ...drawLayout(1), ...changes }, seen).map(([id]) => id);
    expect(promised({ retention: 'max-age' })).to.have.members(['a', 'b', 'c', 'd']);
    expect(promised({ retention: 'keep-1', store: 'plain' })).to.have.members(['b', 'd']);
    expect(promised({ retention: 'keep-1', store: 'tiers' })).to.have.members(['a', 'b', 'd']);
  });
});
