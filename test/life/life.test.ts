/** Runs fixed lifecycle scenarios. Use `npm run life` for random scenarios. */
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';

const LIVES: readonly (readonly [name: string, options: readonly string[]])[] = [
  // Without a third server, the standby can only repair its archive from the replaced primary.
  ['a rolling update of two servers', ['--steps', 'scale.1 roll.1']],
  ['a bucket that refuses uploads', ['--steps', 'refuse-put.1']],
  ['a bucket that refuses uploads for over a minute', ['--steps', 'alarm.1']],
  ['a state record that missed a failover', ['--steps', 'stale-record.1']],
  ['a primary restored from a snapshot', ['--steps', 'stale-primary.1']],
  ['a key change followed by expired objects', ['--steps', 'rekey.1 expire.1']],
  [
    'a new password, a failover that loses a commit, and delete followed by apply',
    ['--steps', 'password.7 lossy-failover.1 recreate.1 publish.1'],
  ],
  [
    'a preview on an idle cluster, followed by an accepted restore and a restart',
    ['--steps', 'switch.9850 preview.1167 write.3 restore.11 accept.1 switch.1 restart.5 write.4'],
  ],
  [
    'data saved by the first release in the middle of a restore',
    [
      ...['--from', resolve(__dirname, 'versions/1.tar.zst')],
      ...['--steps', 'undo.1 write.7 switchover.1 backup.12 drill.1 restore.3 accept.1'],
    ],
  ],
  [
    'a transaction prepared just after the recovery target time',
    ['--steps', 'remember.7250 prepare.8930 restore.6344 accept.956 finish.1 write.5'],
  ],
  ...['3', '4', '5', '6', '7'].map(
    (seed) => [`random steps from seed ${seed}`, ['--seed', seed]] as const,
  ),
];

/** More concurrent clusters than this starve each other on two CPUs and fail over spontaneously. */
const CONCURRENT_LIVES = 3;

describe('cluster lifecycle', function () {
  this.timeout(900_000);

  const live = async (options: readonly string[]): Promise<string> => {
    const run = promisify(execFile)('bash', [resolve(__dirname, 'run.sh'), '--whole', ...options]);
    const { stdout } = await run.catch((error: unknown) => error as { readonly stdout: string });
    return stdout;
  };
  const outcomes: Promise<string>[] = [];

  before(() => {
    for (const [index, [, options]] of LIVES.entries()) {
      // The first run creates the template cluster, so all others wait for it.
      const predecessor = outcomes[Math.max(0, index - CONCURRENT_LIVES)];
      outcomes.push(Promise.resolve(predecessor).then(async () => await live(options)));
    }
  });

  for (const [index, [name]] of LIVES.entries()) {
    it(`${name}: every server has exactly the expected data`, async () => {
      const outcome = await outcomes[index];
      expect(outcome, outcome).to.match(/: 0 with a difference\n$/);
    });
  }
});
