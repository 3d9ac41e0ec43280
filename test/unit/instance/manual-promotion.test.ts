/** The archiver and a crash can meet a promotion after any of its steps (xlog.c, `StartupXLOG`). */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { type ControlData } from '../../../src/core/model/protocol';
import { timelineHistoryFileName } from '../../../src/core/postgres/timelines';
import { ManualPromotionGuard } from '../../../src/instance/manual-runs/manual-promotion';
import { readManualPromotion } from '../../../src/instance/manual-runs/manual-timeline';

const STEPS = [
  'creating the first segment',
  'removing standby.signal',
  'writing the history file',
  'writing the end-of-recovery record',
  'leaving recovery',
] as const;

/** The standby's timeline, and those of its control file and of its last noted position. */
const STANDBYS = [1, 2].flatMap((timeline) =>
  [...new Set([1, timeline])].flatMap((controlTimeline) =>
    [...new Set([null, 1, timeline])].map((noted) => ({ timeline, controlTimeline, noted })),
  ),
);

describe('the detection of a manual promotion', () => {
  let volume: string;
  let walDirectory: string;
  let control: ControlData;
  let guard: ManualPromotionGuard;

  const signalPath = (): string => join(volume, 'pgdata/standby.signal');
  const createSegment = (timeline: number): void =>
    writeFileSync(join(walDirectory, `0000000${timeline}0000000000000005`), '');
  const createHistory = (timeline: number): void =>
    writeFileSync(
      join(walDirectory, timelineHistoryFileName(timeline)),
      ['1\t0/5000100\tx\n', '2\t0/5000200\tx\n'].slice(0, timeline - 1).join(''),
    );

  async function runStandby(standby: (typeof STANDBYS)[number]): Promise<void> {
    writeFileSync(signalPath(), '');
    createSegment(standby.timeline);
    if (standby.timeline > 1) createHistory(standby.timeline);
    control = {
      systemIdentifier: '1',
      timeline: standby.controlTimeline,
      clusterState: 'in archive recovery',
      checkpointLsn: '0/5000028',
      endLsn: '0/5000100',
    };
    await guard.expectRole('standby');
    if (standby.noted === null) return;
    await guard.noteReplayed({ timeline: standby.noted, lsn: '0/5000100' });
  }

  function promote(timeline: number, lastStep: (typeof STEPS)[number]): void {
    const effects: Record<(typeof STEPS)[number], () => void> = {
      'creating the first segment': () => createSegment(timeline),
      'removing standby.signal': () => rmSync(signalPath()),
      'writing the history file': () => createHistory(timeline),
      'writing the end-of-recovery record': () => {
        control = { ...control, timeline };
      },
      'leaving recovery': () => {
        control = { ...control, clusterState: 'in production' };
      },
    };
    for (const step of STEPS.slice(0, STEPS.indexOf(lastStep) + 1)) effects[step]();
  }

  beforeEach(() => {
    volume = mkdtempSync(join(tmpdir(), 'pgswarm-promotion-'));
    walDirectory = join(volume, 'pgdata/pg_wal');
    mkdirSync(walDirectory, { recursive: true });
    guard = new ManualPromotionGuard({
      walDirectory,
      readControl: () => Promise.resolve(control),
      log: createLogger({ silent: true }),
    });
  });

  afterEach(() => rmSync(volume, { recursive: true }));

  for (const standby of STANDBYS) {
    describe(`of the standby ${JSON.stringify(standby)}`, () => {
      for (const step of STEPS) {
        for (const state of ['running', 'crashed'] as const) {
          // Until the signal is gone, the server has no WAL of its own.
          const expected =
            step === 'creating the first segment' ? null : { timeline: standby.timeline + 1 };
          it(`finds ${expected === null ? 'nothing' : 'the timeline'} if it is ${state} after ${step}`, async () => {
            await runStandby(standby);
            promote(standby.timeline + 1, step);
            if (state === 'running') expect(await guard.detect()).to.equal(expected !== null);
            else await guard.inspectStopped(control);
            expect(await readManualPromotion(walDirectory)).to.deep.equal(expected);
          });
        }
      }
    });
  }

  for (const timeline of [1, 2]) {
    it(`finds nothing if a standby on timeline ${timeline} has only lost its signal`, async () => {
      await runStandby({ timeline, controlTimeline: timeline, noted: timeline });
      rmSync(signalPath());
      expect(await guard.detect()).to.equal(false);
      expect(await guard.inspectStopped(control)).to.equal(null);
    });
  }
});
