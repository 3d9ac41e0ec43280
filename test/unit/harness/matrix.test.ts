import { expect } from 'chai';
import { CELLS, cellsNamed, shapeFor, type Cell } from '../../matrix/cells';
import { coveredMs } from '../../matrix/docker-stalls';
import { randomCells } from '../../matrix/random';
import { line, summaryRows } from '../../matrix/report';
import { violations, type Result } from '../../matrix/result';

const [moving] = cellsNamed(['manager-freeze']) as [Cell];
const [frozen] = cellsNamed(['node-freeze']) as [Cell];

/** Builds a successful result with the given overrides. */
const result = (
  changes: Partial<Result> = {},
  judged: Partial<Result['judgement']> = {},
): Result => ({
  cell: moving,
  shape: { servers: 3, sync: 'required' },
  ...{ repetition: 1, from: 'pg1', to: 'pg2', gapMs: 900, healingGapMs: null, backMs: 5000 },
  heldUpMs: 0,
  ...{ ledger: null, problems: [] },
  ...changes,
  judgement: {
    ...{ acknowledged: 1000, unknown: 4, lost: 0, absent: 2, rows: 1002 },
    ...{ lateWrites: 0, newLateWrites: 0, durationMs: 0, sharedTimelines: [] },
    ...judged,
  },
});

const asynchronous = { servers: 2, sync: 'none' } as const;

describe('evaluating a fault matrix run', () => {
  it('finds no violation in a successful run', () => {
    expect(violations(result())).to.deep.equal([]);
    expect(line(result())).to.match(/pg1 → pg2, write downtime 0\.90 s, rejoin time 5\.00 s.*ok$/);
  });

  it('detects a missing or unexpected failover', () => {
    expect(violations(result({ to: 'pg1' }))).to.match(/failover did not occur/);
    const stays = { ...moving, primary: 'stays' } as const;
    expect(violations(result({ cell: stays }))).to.match(/unexpected failover to pg2/);
  });

  it('detects split-brain from write times and timelines', () => {
    expect(violations(result({}, { lateWrites: 3, durationMs: 12 }))).to.match(/12 ms: 3 late/);
    expect(violations(result({}, { sharedTimelines: [4] }))).to.match(/timeline 4/);
  });

  it('briefly tolerates new writes on a thawed server, unless replication is synchronous', () => {
    const late = { lateWrites: 3, newLateWrites: 1, durationMs: 12 };
    expect(violations(result({ cell: frozen, shape: asynchronous }, late))).to.deep.equal([]);
    expect(violations(result({ cell: frozen }, late))).to.have.length(1);
    const long = { ...late, durationMs: 51 };
    expect(violations(result({ cell: frozen, shape: asynchronous }, long))).to.have.length(1);
  });

  it('reports any lost write unless replication is asynchronous', () => {
    for (const sync of ['default', 'preferred', 'required'] as const) {
      const lossy = result({ ledger: 1, shape: { servers: 2, sync } }, { lost: 1 });
      expect(violations(lossy), sync).to.match(/1 acknowledged writes lost/);
    }
    expect(violations(result({ ledger: 1, shape: asynchronous }, { lost: 1 }))).to.deep.equal([]);
  });

  it('detects a recorded loss that disagrees with the write history', () => {
    const wrong = (ledger: number | null): string[] =>
      violations(result({ shape: asynchronous, ledger }, { lost: 100, absent: 20 }));
    expect(wrong(null)).to.match(/no loss was recorded/);
    expect(wrong(89)).to.match(/recorded loss is 89 transactions, expected 100 to 120/);
    expect(wrong(90)).to.deep.equal([]);
    expect(wrong(133)).to.deep.equal([]);
    expect(wrong(134)).to.have.length(1);
  });

  it('detects slow or failed recovery of redundancy', () => {
    expect(violations(result({ healingGapMs: 10_001 }))).to.match(/10\.0 s of write downtime/);
    expect(violations(result({ healingGapMs: 10_000 }))).to.deep.equal([]);
    expect(violations(result({ backMs: 15_001 }))).to.match(/took 15\.0 s, more than 15 s/);
    expect(violations(result({ backMs: 40_000, heldUpMs: 25_000 }))).to.deep.equal([]);
    expect(violations(result({ backMs: null, problems: ['not recovered'] }))).to.deep.equal([
      'not recovered',
    ]);
  });
});

describe('the delay attributed to Docker', () => {
  const span = { fromMs: 100_000, untilMs: 150_000 };
  for (const { ends, coversMs } of [
    { ends: [], coversMs: 0 },
    { ends: [140_000], coversMs: 30_000 },
    { ends: [110_000], coversMs: 10_000 },
    { ends: [160_000], coversMs: 20_000 },
    { ends: [135_000, 130_000, 150_000], coversMs: 50_000 },
    { ends: [100_000, 180_000], coversMs: 0 },
  ]) {
    it(`is ${coversMs} ms for stalls reported at [${ends.join(', ')}]`, () => {
      expect(coveredMs(span, ends)).to.equal(coversMs);
    });
  }
});

describe('matrix cells', () => {
  it('have unique names', () => {
    expect(new Set(CELLS.map(({ name }) => name)).size).to.equal(CELLS.length);
    expect(() => cellsNamed(['typo'])).to.throw(
      /unknown cell "typo"; valid cells: postmaster-kill/,
    );
  });

  it('are skipped for incompatible cluster configurations', () => {
    const [lagging, full] = cellsNamed(['standby-lagging', 'data-full']) as [Cell, Cell];
    expect(shapeFor(lagging, { servers: 3, sync: 'required' })).to.equal(null);
    expect(shapeFor(lagging, { servers: 2, sync: 'default' })).to.deep.equal(asynchronous);
    expect(shapeFor(lagging, asynchronous)).to.deep.equal(asynchronous);
    expect(shapeFor(full, asynchronous)).to.deep.include({ servers: 2, smallVolumeMb: 500 });
  });

  it('are shuffled deterministically by seed', () => {
    expect(randomCells(CELLS, 50, 7)).to.deep.equal(randomCells(CELLS, 50, 7));
    expect(randomCells(CELLS, 50, 7)).to.not.deep.equal(randomCells(CELLS, 50, 8));
    expect(new Set(randomCells(CELLS, 200, 1)).size).to.be.greaterThan(CELLS.length / 2);
  });
});

describe('the summary', () => {
  it('has one row per cell and configuration, with the median', () => {
    const results = [900, 1100, 1000].map((gapMs) => result({ gapMs }));
    const [row, other] = summaryRows([...results, result({ shape: asynchronous })]);
    expect(row?.slice(2, 6)).to.deep.equal(['3', '1.00', '0.90', '1.10']);
    expect(other?.[1]).to.equal('2 servers, asynchronous');
  });
});
