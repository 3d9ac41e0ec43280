import {
  type RecoveryTargetOptions,
  parseRecoveryTargetOptions,
} from '../../../src/cli/restore-target';
import { describeOmittedLosses } from '../../../src/cli/text/data-loss-text';
import { type DataLoss } from '../../../src/core/model/state';
import { recordingOutput } from '../../support/cli-ports';
import { expect } from 'chai';

describe('the warning about commits that a failover lost', () => {
  const at = (minute: number): string => new Date(Date.UTC(2026, 0, 1, 0, minute)).toISOString();
  const ports = { now: () => new Date(at(20)), output: recordingOutput() };
  const measured = {
    term: 1,
    timeline: 1,
    fromLsn: '0/100',
    toLsn: '0/200',
    bytes: 256,
    transactions: 2,
    firstCommitAt: at(10),
    lastCommitAt: at(12),
    keptIn: 'diverged/1',
  };
  const loss: DataLoss = { term: 1, server: 'pg1', at: at(15), estimatedBytes: null, measured };
  const cases: readonly (readonly [string, RecoveryTargetOptions, Partial<DataLoss>, number])[] = [
    ['a time before them', { time: at(9) }, {}, 0],
    ['a time at which clients saw them', { time: at(13) }, {}, 1],
    ['a time after the failover', { time: at(16) }, {}, 0],
    ['an earlier time if the loss is not measured', { time: at(9) }, { measured: null }, 1],
    ['the end of their timeline', { latest: true, timeline: '1' }, {}, 1],
    ['the end of the current timeline', { latest: true }, {}, 0],
    ['commits that no standby confirmed', { time: at(13) }, { isUnacknowledged: true }, 1],
    ['commits that a restore discarded', { time: at(13) }, { isDiscarded: true }, 0],
  ];
  for (const [name, options, changes, count] of cases) {
    it(`is ${count > 0 ? 'given' : 'not given'} for ${name}`, () => {
      expect(
        describeOmittedLosses(
          [{ ...loss, ...changes }],
          parseRecoveryTargetOptions(ports, options, 'app'),
        ),
      ).to.have.length(count);
    });
  }
});
