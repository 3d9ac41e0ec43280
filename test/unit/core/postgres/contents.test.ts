import { expect } from 'chai';
import {
  describeUnreplicatedObjects,
  buildCollationRepairSql,
} from '../../../../src/core/postgres/contents';
import {
  type CollationMismatch,
  type DatabaseWarningsReport,
} from '../../../../src/core/postgres/types';
import { decide } from '../../../../src/core/reconcile/decide';
import { planReconciliation } from '../../../../src/core/reconcile/plan/forecast';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import {
  isClusterRunningAsDeclared,
  buildClusterStatus,
} from '../../../../src/core/reporting/status';
import { running, withReport, withSpec } from '../../../support/world';

const NOTHING = { count: 0, names: [] };
const seen = (changes: Partial<CollationMismatch> = {}): CollationMismatch => ({
  database: 'shop',
  changed: [{ collation: null, recorded: '153.14', actual: '153.120' }],
  indexes: { count: 1, names: ['public.item_name_idx'] },
  ...changes,
});
const withCollations = (
  ...collations: readonly CollationMismatch[]
): { contents: DatabaseWarningsReport } => ({
  contents: { collations, unlogged: NOTHING, slots: [] },
});

describe('index repair', () => {
  it('reindexes before refreshing the collation version', () => {
    expect(buildCollationRepairSql(seen())).to.equal(
      'REINDEX INDEX CONCURRENTLY public.item_name_idx; ALTER DATABASE shop REFRESH COLLATION VERSION;',
    );
  });

  it('reindexes the whole database if there are too many indexes, and quotes names', () => {
    const changed = [{ collation: 'public."De"', recorded: '1', actual: '2' }];
    const indexes = { count: 9, names: ['a'] };
    expect(buildCollationRepairSql(seen({ database: 'My shop', changed, indexes }))).to.equal(
      'REINDEX DATABASE CONCURRENTLY "My shop"; ALTER COLLATION public."De" REFRESH VERSION;',
    );
  });
});

describe('collation version mismatches', () => {
  const conditionOf = (situation: Parameters<typeof decide>[0]): string | undefined =>
    decide(situation).findings.find(({ rule }) => rule === 'collations-differ')?.because;

  it('are reported once, with repair statements for the primary', () => {
    const there = withReport(running(), 'pg1', withCollations(seen()));
    const everywhere = withReport(there, 'pg2', withCollations(seen()));
    expect(conditionOf(everywhere)).to.equal(
      'pg1, database shop: the default collation was created with version 153.14, but the image provides version 153.120; ' +
        'index scans may miss rows (public.item_name_idx). To fix this, connect to the affected database and run: ' +
        'REINDEX INDEX CONCURRENTLY public.item_name_idx; ALTER DATABASE shop REFRESH COLLATION VERSION;',
    );
  });

  it("suggest the primary's image if only a standby is affected", () => {
    const situation = withReport(running(), 'pg2', withCollations(seen()));
    expect(conditionOf(situation)).to.match(/^pg2, .* Run pg2 with the same image as pg1$/);
  });

  it('are not reported if the versions match', () => {
    expect(conditionOf(withReport(running(), 'pg1', withCollations()))).to.equal(undefined);
    expect(conditionOf(running())).to.equal(undefined);
  });
});

describe('a cluster whose database does not exist yet', () => {
  it('is not reported as ready', () => {
    const situation = running();
    const { postgres } = situation.observation.reports['pg1']?.report ?? {};
    if (postgres?.state !== 'primary') throw new Error('pg1 is not a primary');
    const readyWith = (isProvided: boolean): boolean => {
      const seen = withReport(situation, 'pg1', { postgres: { ...postgres, isProvided } });
      const state = seen.state;
      if (state === null) throw new Error('there is no state');
      return isClusterRunningAsDeclared(
        buildClusterStatus(buildClusterView(seen, state), decide(seen)),
      );
    };
    expect(readyWith(false)).to.equal(false);
    expect(readyWith(true)).to.equal(true);
  });
});

describe('warnings about unreplicated objects', () => {
  const names = ['app: public.cache', 'app: public.session'];
  const contents: DatabaseWarningsReport = {
    collations: [],
    unlogged: { count: 7, names },
    slots: [],
  };

  it('list unlogged tables', () => {
    expect(describeUnreplicatedObjects(contents)).to.deep.equal([
      'Changing the primary will empty 7 unlogged tables (app: public.cache, app: public.session and 5 more).',
    ]);
    expect(describeUnreplicatedObjects(undefined)).to.deep.equal([]);
  });

  it('list logical slots and the WAL that they retain on a former primary', () => {
    const slot = { name: 'feed', active: false, keptBytes: 3 * 1024 ** 3 };
    const withSlot = { ...contents, unlogged: NOTHING, slots: [slot] };
    expect(describeUnreplicatedObjects(withSlot)).to.deep.equal([
      'Some logical replication slots will not exist on the new primary (feed). Their consumers will fail until the slots are recreated.',
    ]);
    const dataVolume = { sizeBytes: 20 * 1024 ** 3, freeBytes: 15 * 1024 ** 3, fullInMs: null };
    const told = { contents: withSlot, dataVolume: { ...dataVolume, stage: 'ample' as const } };
    const findingsOn = (server: string): readonly string[] =>
      decide(withReport(running(), server, told))
        .findings.filter(({ rule }) => rule === 'slot-left')
        .map(({ because }) => because);
    expect(findingsOn('pg1')).to.deep.equal([]);
    expect(findingsOn('pg2')).to.deep.equal([
      "pg2 is retaining 3GB of WAL for the inactive logical replication slot feed. If the slot is no longer needed, connect to pg2 and run: select pg_drop_replication_slot('feed');",
    ]);
  });

  it('appear only in plans that change the primary', () => {
    const situation = withReport(running(), 'pg1', { contents });
    expect(planReconciliation(withSpec(situation, { primary: 'pg2' })).leftBehind).to.have.length(
      1,
    );
    expect(planReconciliation(situation).leftBehind).to.deep.equal([]);
  });
});
