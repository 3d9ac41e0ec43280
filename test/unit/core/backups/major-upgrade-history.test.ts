import { expect } from 'chai';
import {
  addSystemChange,
  chooseSystemByHistory,
  formatSystemChange,
  listSystemChanges,
  parseSystemChanges,
  type ArchivedSystem,
} from '../../../../src/core/backups/earlier-systems/history';
import { RESTORE_TO_LATEST_REQUEST as LATEST } from '../../../../src/core/backups/off-site/listing';
import { running } from '../../../support/world';

const day = (number: number): string => `2026-01-${number}T00:00:00Z`;
const backupOn = (number: number): string => `202601${number}T000000Z`;
const at = (number: number) => ({
  ...LATEST,
  target: { ...LATEST.target, point: { kind: 'time', time: day(number) } as const },
});

describe('the history of major upgrades', () => {
  /** An upgrade, its undo, and a second upgrade. */
  const changes = [
    { from: '1', to: '2', atMs: Date.parse(day(12)) },
    { from: '2', to: '1', atMs: Date.parse(day(14)) },
    { from: '1', to: '3', atMs: Date.parse(day(16)) },
  ].map((change) => ({ ...change, timeline: 2 }));
  const system = (systemIdentifier: string, known: number, backup?: number): ArchivedSystem => ({
    systemIdentifier,
    changes: parseSystemChanges(changes.slice(0, known).map(formatSystemChange)),
    newestBackup: backup === undefined ? undefined : backupOn(backup),
  });
  const all = [system('1', 2, 15), system('2', 1, 13), system('3', 3, 17)];

  it('selects the system that was current at the target', () => {
    expect(
      [at(11), at(13), at(15), at(17), LATEST].map((each) => chooseSystemByHistory(each, all)),
    ).to.deep.equal(['1', '2', '1', '3', '3']);
  });

  it('selects the old system after an undo, although the undone one has the newest backup', () => {
    expect(chooseSystemByHistory(LATEST, [system('1', 2, 11), system('2', 1, 13)])).to.equal('1');
  });

  it('does not fall back to an old system if the current one has no backup', () => {
    expect(chooseSystemByHistory(LATEST, [system('1', 0, 11), system('2', 1)])).to.equal('2');
  });

  it('does not decide if a backup is named, or if a different cluster has used the name', () => {
    expect(chooseSystemByHistory({ ...LATEST, backup: backupOn(13) }, all)).to.equal(null);
    expect(chooseSystemByHistory(LATEST, [...all, system('9', 0, 10)])).to.equal(null);
    expect(chooseSystemByHistory(LATEST, [system('1', 2, 20), system('3', 3, 17)])).to.equal(null);
  });

  it('does not decide if a replaced system has a later timeline', () => {
    const chosen = [2, 3].map((newestTimeline) =>
      chooseSystemByHistory(LATEST, [
        { ...system('1', 2, 15), newestTimeline },
        system('3', 3, 17),
      ]),
    );
    expect(chosen).to.deep.equal(['3', null]);
  });

  it('is derived without times from a record of 0.3.0', () => {
    const retiredSystems = [{ systemIdentifier: '1', at: day(20), hasDumps: false }];
    const derived = listSystemChanges({
      ...running().state!,
      systemIdentifier: '2',
      retiredSystems,
    });
    const systems = [system('1', 0, 11), { ...system('2', 0, 13), changes: derived }];
    expect([LATEST, at(15)].map((each) => chooseSystemByHistory(each, systems))).to.deep.equal([
      '2',
      null,
    ]);
  });

  it('keeps its order if the clock goes back', () => {
    const state = { ...running().state!, systemIdentifier: '3', systemChanges: changes };
    const undone = { ...system('1', 0, 15), changes: addSystemChange(state, '1', day(10)) };
    expect(chooseSystemByHistory(LATEST, [undone])).to.equal('1');
  });
});
