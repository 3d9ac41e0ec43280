import { expect } from 'chai';
import { type RestoreRequest } from '../../../src/core/backups/archive/choose-backup';
import { OperatingError, errorMessage } from '../../../src/core/base/errors';
import { DRILL_RECOVERY_TARGET } from '../../../src/core/backups/restore/scratch-restore';
import { type Reason } from '../../../src/core/base/reasons';
import {
  planWithRecall,
  planWithReplacedWal,
} from '../../../src/instance/off-site/plan-with-recall';

type Extent = 'nothing' | 'part' | 'all';
type Point = RestoreRequest['target']['point'];

const TIME: Point = { kind: 'time', time: '2026-01-05T14:00:00.000Z' };

/**
 * `outcomes` gives the local planner's result for each extent of the download: an error code, `end` for a plan
 * that replays all WAL, or `found`. Returns the extent from which the restore starts, or the error code.
 */
async function plan(
  point: Point,
  present: Extent,
  outcomes: Partial<Record<Extent, Reason | 'end' | 'found'>>,
): Promise<string> {
  let extent = present;
  const request = { backup: null, target: { ...DRILL_RECOVERY_TARGET, point } };
  return await planWithRecall(request, {
    planLocally: () => {
      const outcome = outcomes[extent] ?? 'TargetUnreachable';
      return outcome === 'end' || outcome === 'found'
        ? Promise.resolve({ backup: 'b1', isBehindAll: outcome === 'end', extent })
        : Promise.reject(new OperatingError('refused', outcome, 'no'));
    },
    download: (stopsAtNextBackup) =>
      Promise.resolve(void (extent = stopsAtNextBackup ? 'part' : 'all')),
    listRecalled: () => Promise.resolve(extent === 'nothing' ? [] : ['b1']),
  }).then(
    (result) => result.extent,
    (error: unknown) => (error as OperatingError).code,
  );
}

describe('planning a restore with the off-site store', () => {
  it('downloads no more than the target needs', async () => {
    expect(await plan(TIME, 'nothing', { nothing: 'end' })).to.equal('nothing');
    expect(await plan(TIME, 'nothing', { part: 'found' })).to.equal('part');
    expect(await plan(TIME, 'nothing', { part: 'WalMissing', all: 'found' })).to.equal('all');
  });

  it('does not take the end of a partial download for the end of WAL', async () => {
    expect(await plan(TIME, 'nothing', { part: 'end', all: 'found' })).to.equal('all');
    expect(await plan(TIME, 'part', { part: 'end', all: 'found' })).to.equal('all');
    expect(await plan({ kind: 'latest' }, 'part', { part: 'found', all: 'found' })).to.equal('all');
  });

  it('continues an earlier download for a later target', async () => {
    expect(await plan(TIME, 'part', { part: 'TargetNotReached', all: 'found' })).to.equal('all');
  });

  it('does not download the store for a target that never existed', async () => {
    const outcomes = {
      nothing: 'TargetNotReached',
      part: 'TargetNotReached',
      all: 'found',
    } as const;
    expect(await plan(TIME, 'nothing', outcomes)).to.equal('TargetNotReached');
    expect(await plan({ kind: 'name', name: 'typo' }, 'part', outcomes)).to.equal(
      'TargetNotReached',
    );
  });
});

describe('a plan that lacks local WAL', () => {
  const plan = (code: Reason, hasDamage: boolean, isStored = true): Promise<string> => {
    let isReplaced = false;
    return planWithReplacedWal({
      planLocally: () =>
        isReplaced
          ? Promise.resolve('planned')
          : Promise.reject(new OperatingError('refused', code, 'refused')),
      hasDamage: () => hasDamage,
      download: () => {
        isReplaced = isStored;
        return isStored ? Promise.resolve() : Promise.reject(new Error('unreachable'));
      },
    }).catch(errorMessage);
  };

  it('takes it from the store, but downloads nothing for a mistyped target', async () => {
    const plans = [
      plan('WalMissing', false),
      plan('TargetNotReached', true),
      plan('TargetNotReached', false),
      plan('WalMissing', true, false),
    ];
    expect(await Promise.all(plans)).to.deep.equal([
      'planned',
      'planned',
      'refused',
      'refused. The off-site copy could not supply this WAL: unreachable',
    ]);
  });
});
