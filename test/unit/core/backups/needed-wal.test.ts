import { expect } from 'chai';
import {
  describeTimelineMismatch,
  type BaseBackup,
} from '../../../../src/core/backups/archive/backups';
import { filterSegmentsFrom } from '../../../../src/core/backups/archive/inventory';
import { filterSegmentsByTimelineHistory } from '../../../../src/core/backups/archive/lineage-segments';
import { segmentNumberAtLsn } from '../../../../src/core/backups/archive/wal-files';
import { formatLsn, lsnToBytes } from '../../../../src/core/postgres/lsn';
import {
  findTimelineHistory,
  type TimelineHistoryFiles,
} from '../../../../src/core/postgres/timelines';
import { type TimelineHistoryEntry } from '../../../../src/core/postgres/replication-types';
import { findNeededWal } from '../../../../src/core/backups/retention/needed-wal';
import fc from '../../../support/properties';

const segmentBytes = 1024 ** 2;
const TIMELINES = [1, 2, 3, 4, 5, 6, 7, 8];
const lsnAt = (halves: number): string => formatLsn(BigInt((halves * segmentBytes) / 2));

const backupAt = (timeline: number, start: number, length: number): BaseBackup => ({
  ...{ id: `${timeline}-${start}`, parent: null, timeline, hasOwnWal: true },
  ...{ startLsn: lsnAt(start), stopLsn: lsnAt(start + length), stoppedAtMs: 0 },
});

/** Examines every timeline history separately. */
function bruteForce(backups: readonly BaseBackup[], histories: TimelineHistoryFiles) {
  const needs: Record<number, number> = {};
  for (const backup of backups) {
    const first = segmentNumberAtLsn(backup.startLsn, segmentBytes);
    const lineages = TIMELINES.flatMap((each) => findTimelineHistory(each, histories) ?? []).filter(
      (lineage) => describeTimelineMismatch(backup, lineage) === null,
    );
    const ranges =
      lineages.length === 0
        ? TIMELINES.map((timeline) => ({ timeline, from: first }))
        : lineages.flatMap((each) =>
            filterSegmentsFrom(filterSegmentsByTimelineHistory(each, segmentBytes), first),
          );
    for (const { timeline, from } of ranges) {
      needs[timeline] = Math.min(needs[timeline] ?? Infinity, from);
    }
  }
  return needs;
}

/** A tree of timelines in which some history files are missing and some contradict the others. */
const someHistories = fc
  .array(
    fc.record({
      parent: fc.nat(6),
      length: fc.nat(5),
      file: fc.constantFrom('intact', 'intact', 'intact', 'missing', 'different'),
    }),
    { maxLength: 7, size: 'max' },
  )
  .map((forks) => {
    const all: TimelineHistoryEntry[][] = [[], []];
    const files: Record<number, TimelineHistoryEntry[]> = {};
    for (const { parent, length, file } of forks) {
      const timeline = 1 + (parent % (all.length - 1));
      const above = all[timeline]!;
      const endAt = (halves: number): TimelineHistoryEntry[] => {
        const bytes = lsnToBytes(above.at(-1)?.endLsn ?? '0/0') + lsnToBytes(lsnAt(halves));
        return [...above, { timeline, endLsn: formatLsn(bytes) }];
      };
      if (file !== 'missing') files[all.length] = endAt(file === 'intact' ? length : length + 2);
      all.push(endAt(length));
    }
    return files;
  });

describe('the WAL that backups need', () => {
  it('is the same as if each timeline history were examined separately', () => {
    const backup = fc
      .tuple(fc.integer({ min: 1, max: 8 }), fc.nat(10), fc.nat(4))
      .map((each) => backupAt(...each));
    const property = fc.property(
      someHistories,
      fc.array(backup, { maxLength: 3 }),
      (histories, backups) => {
        const needs = findNeededWal(backups, { histories, segmentBytes, timelines: TIMELINES });
        const found = Object.fromEntries(
          [...needs].map(([timeline, { from }]) => [timeline, from]),
        );
        expect(found).to.deep.equal(bruteForce(backups, histories));
      },
    );
    fc.assert(property, { numRuns: 3000 });
  });
});
