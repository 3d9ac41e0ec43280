/** The lifecycle scenarios of `npm run test:all`. Use `npm run life` for random scenarios. */
import { resolve } from 'node:path';
import { versionsSince } from '../support/releases';
import { type Situation } from './situations';

export interface FixedLife {
  readonly name: string;
  readonly title: string;
  /** The arguments for bash. */
  readonly command: readonly string[];
  /** The text that the command prints if every server has exactly the expected data. */
  readonly success: string;
  /** What the life must reach. This detects a change in the meaning of its steps' seeds. */
  readonly situations?: readonly Situation[];
}

const life = (name: string, title: string, ...options: readonly string[]): FixedLife => ({
  name,
  title,
  command: [resolve(__dirname, 'run.sh'), '--whole', '--logs', name, ...options],
  success: ': 0 with a difference\n',
});

const steps = (name: string, title: string, text: string): FixedLife =>
  life(name, title, '--steps', text);

const hunt = (name: string, title: string, ...options: readonly string[]): FixedLife => ({
  name: `hunt-${name}`,
  title,
  command: [
    ...[resolve(__dirname, 'major-upgrade/run.sh'), resolve(__dirname, 'main.ts')],
    ...['--hunt', '--whole', '--logs', `hunt-${name}`, ...options],
  ],
  success: ': 0 with a difference\n',
});

/** A short life that has exposed a defect. */
const found = (
  name: string,
  title: string,
  layout: string,
  text: string,
  ...situations: readonly Situation[]
): FixedLife => ({
  ...hunt(name, title, '--layout', layout, '--seed', '1', '--steps', text),
  situations,
});

const SINGLE = '1,18,asynchronous,max-age,plain';

const PAIR = '2,18,asynchronous,none,none';

const HUNTS: readonly FixedLife[] = [
  found(
    'blocked-backup',
    'a backup is requested while replay on the standby is blocked',
    PAIR,
    'blocked-backup.8 sample-in-place.12',
    'the end of a backup, in place',
  ),
  found(
    'timeline-end',
    'the end of a timeline that a failover has ended',
    PAIR,
    'switch.1 commit.1 failover.1 sample-in-place.29',
    'the end of an earlier timeline, in place',
  ),
  found(
    'slow-standby',
    'a target time just before a backup on a standby whose clock is slow',
    PAIR,
    'traffic.1 wrong-clock.2 full.1 sample-in-place.6',
    'a backup on a standby whose clock is wrong',
    'a target time while a clock is wrong',
  ),
  found(
    'before-drop',
    'a table is renamed, dropped, created again, truncated and rewritten, with a failover and backups',
    PAIR,
    'reshape.6 full.1 drop.14 failover.1 reshape.2 before-drop.7 drop.5 full.2 reshape.2 before-drop.2',
    'a renamed table',
    'a rewritten table',
    'a dropped table that is created again',
    'just before a drop, as a dump',
    'just before a drop, in place',
  ),
  found(
    'unmeasured-loss',
    'a former primary returns without WAL',
    '2,18,asynchronous,none,none',
    'commit.1 emptied-failover.1',
  ),
  found(
    'boundary-failover',
    'the primary fails while it sends the padding of a switched segment',
    '2,17,asynchronous,none,none',
    'full.1 commit.1 boundary-failover.1 commit.2 verify.1',
  ),
  found(
    'boundary-failover-of-three',
    'a second standby streams a segment without padding from the new primary',
    '3,18,asynchronous,none,plain',
    'full.1 commit.1 boundary-failover.1 commit.2 verify.1',
  ),
  found(
    'boundary-reconnect',
    'a standby reconnects while it receives the padding of a switched segment',
    '2,18,required,none,plain',
    'full.1 commit.1 boundary-reconnect.1 commit.2 verify.1',
  ),
  found(
    'failed-promotion',
    'a restore ends a promotion whose target cannot start',
    '2,18,required,none,none',
    'full.1 commit.1 failed-promotion.1 commit.2 verify.1',
  ),
  found(
    'lost-tail',
    'crash recovery would miss a commit that is only off site',
    SINGLE,
    'lose-tail.1',
  ),
  found(
    'lost-synchronous-tail',
    'crash recovery would miss a synchronous commit',
    '2,18,required,none,none',
    'lose-tail.2 lose-tail.1 lose-tail.5',
  ),
  found(
    'login-trigger',
    'a login trigger would write during pg_upgrade',
    '2,17,required,none,none',
    'upgrade.1',
  ),
  found(
    'upgrade-and-move',
    'an upgrade with libraries and a monetary locale, and a move to a new server',
    '1,17,asynchronous,none,none',
    'commit.1 upgrade.9378 relocate.1 verify.1',
  ),
  found(
    'blocked-promotion',
    'a query on the standby would block its promotion',
    '2,18,asynchronous,none,none',
    'failover.7 failover.8',
  ),
  found(
    'lost-data',
    'a single server loses its volumes',
    SINGLE,
    'lose-data.1 lose-data.2 lose-data.7',
  ),
  found(
    'lost-directory',
    'only the data directory is lost',
    '1,17,asynchronous,keep-2,tiers,summaries',
    'traffic.3525 increment.1273 lose-data.5401',
  ),
  found(
    'stray-timeline',
    'a standby is promoted by hand',
    '2,18,required,none,none',
    'full.1 commit.1 promote-by-hand.2 commit.2 verify.1',
  ),
  found(
    'stray-timeline-after-failover',
    'the declared primary is promoted by hand after a failover',
    '2,18,preferred,none,none',
    'full.1 commit.1 failover.2599 promote-by-hand.2 commit.2 verify.1',
  ),
  found(
    'stray-timeline-of-three',
    'a third server can take over while the declared primary is rewound',
    '3,18,preferred,none,none',
    'full.1 failover.2599 traffic.5386 promote-by-hand.4170 commit.2 verify.1',
  ),
  found(
    'stray-timeline-after-fencing',
    'a former primary whose lease has expired is promoted by hand',
    '2,17,asynchronous,none,none',
    'full.1 commit.1 switchover.1 verify.1 verify.2 promote-by-hand.1 commit.2 verify.3',
  ),
  found(
    'duplicate-timeline',
    'the cluster takes the timeline ID of a standby that was promoted by hand',
    '3,18,required,none,none',
    'full.1 commit.1 promote-unseen.1 commit.2 verify.1 restore.2 accept.1',
  ),
  found(
    'forced-duplicate',
    'the promotion of such a standby is forced before it has rejoined',
    '3,18,required,none,none',
    'full.1 commit.1 force-unseen.1 commit.2 latest.1',
  ),
  found(
    'forced-identical',
    'the same happens after a crash, so both history files are identical',
    '3,18,required,none,none',
    'full.1 commit.1 force-unseen.2 commit.2 latest.1',
  ),
  found(
    'started-by-hand',
    'a fenced standby runs without standby.signal',
    '2,17,preferred,none,plain',
    'full.1 commit.1 start-by-hand.10 commit.2 failover.1 start-by-hand.1 start-by-hand.2 start-by-hand.3 commit.3 latest.1',
  ),
  found(
    'forced-started',
    'the promotion of such a standby is forced',
    '2,17,preferred,none,plain',
    'full.1 commit.1 force-started.1 commit.2 verify.1 force-started.2 commit.3 verify.2 latest.1',
  ),
  found(
    'forced-former',
    'that standby was the primary before the last switchover',
    '2,18,asynchronous,none,none',
    'commit.1 switchover.1 force-started.1 commit.2',
  ),
  found(
    'forced-diverged',
    'the primary is lost during the reclone of a diverged standby, whose promotion is then forced',
    '3,18,asynchronous,none,none',
    'full.1 commit.1 force-diverged.1 commit.2 force-diverged.2 commit.3 verify.1 latest.1',
  ),
  found(
    'forced-half-rewound',
    'the primary is lost during the rewind of the only other server, whose promotion is then forced',
    '2,18,asynchronous,none,none',
    'full.1 commit.1 force-half-rewound.1 commit.2 force-half-rewound.5 commit.3 verify.1',
  ),
  found(
    'forced-inconsistent',
    'the primary is lost just after the rewind of the only other server, whose promotion is then forced',
    '2,17,asynchronous,none,none',
    'full.1 commit.1 force-inconsistent.1 commit.2 force-inconsistent.5 commit.3 verify.1',
  ),
  found(
    'idle-after-rewind',
    'the primary crashes just after a rewind, and then writes no WAL that would complete it',
    '3,18,required,none,none',
    'full.1 commit.1 force-inconsistent.5 commit.2',
  ),
  found(
    'unmarked-segment',
    'the primary is killed before it has marked a complete segment for archiving',
    SINGLE,
    'full.1 commit.1 kill-unmarked.1 commit.2 verify.1',
  ),
  found(
    'half-rewound-primary',
    'the only server has an interrupted rewind, and is restored in place',
    SINGLE,
    'full.1 commit.1 half-rewound.1 commit.2 half-rewound.7 commit.3 kill.1',
  ),
  found(
    'half-rewound-pair',
    'both servers have an interrupted rewind, and only the archive of the standby has the last commit',
    '2,17,asynchronous,none,none',
    'full.1 commit.1 half-rewound.1 commit.2 half-rewound.8 commit.3',
  ),
  found(
    'fast-clock',
    "the operator's clock is ahead",
    SINGLE,
    'commit.1 clock.5845 sample-store.6',
  ),
  found('lost-pair-data', 'both servers lose their data', '2,18,required,none,none', 'lose-data.7'),
  found('lost-wal', 'the last commit is only off site', SINGLE, 'commit.1 lose-wal.1'),
  found(
    'lost-standby-wal',
    "the last commit is only in a standby's archive",
    '2,18,asynchronous,none,none',
    'commit.1 lose-wal.1',
  ),
  found(
    'open-segment',
    'a restore of a primary that cannot start',
    SINGLE,
    'unstartable.1 latest.1',
  ),
  found(
    'slow-clock',
    'a monthly backup while a clock is behind',
    '1,17,asynchronous,keep-1,tiers',
    'full.6129 clone.4160 full.3840 server-clock.3255',
  ),
  found(
    'abandoned-parent',
    'an incremental backup after a restore to a target within its parent',
    '2,18,required,none,plain,summaries',
    'traffic.6505 full.6656 rewind.4602 extend.7969 verify.4691',
  ),
  found(
    'abandoned-time',
    'a time on an abandoned timeline',
    '1,18,asynchronous,none,none',
    'commit.1 switch.1 restore.1 accept.1 abandoned.1',
  ),
  found('damaged-end', 'damage in the last segment', SINGLE, 'commit.1 damage-wal.1 latest.1'),
  found(
    'damaged-segment',
    'WAL that is damaged before it is archived',
    SINGLE,
    'commit.1 damage-wal.1 switch.1 commit.2',
  ),
  ...[
    ['chains', '2,18,preferred,none,none,summaries'],
    ['timelines', '3,17,required,max-age,plain,delayed'],
    ['upgrades', '1,17,asynchronous,max-age,plain'],
  ].map(([theme = '', layout = '']) =>
    hunt(theme, 'random steps', '--theme', theme, '--layout', layout, '--seed', '1002'),
  ),
];

const majorUpgrade = (scenario: string, title: string): FixedLife => ({
  name: `upgrade-${scenario}`,
  title,
  command: [
    ...['run.sh', 'main.ts'].map((file) => resolve(__dirname, 'major-upgrade', file)),
    scenario,
  ],
  success: `${scenario}: passed`,
});

const overlaps = (name: string, title: string, pairs: string): FixedLife => ({
  name,
  title,
  command: [
    resolve(__dirname, 'major-upgrade/run.sh'),
    ...[resolve(__dirname, 'overlaps/main.ts'), '--pairs', pairs],
  ],
  success: ': 0 with a difference\n',
});

/** The first life creates the template cluster, while the major upgrades, which need none, run. */
export const FIXED_LIVES: readonly FixedLife[] = [
  // Without a third server, the standby can only repair its archive from the replaced primary.
  steps('rolling-update', 'a rolling update of two servers', 'scale.1 roll.1'),
  majorUpgrade('crashes', 'a major upgrade loses no commit if a server is killed in any phase'),
  majorUpgrade(
    'undo-and-repeat',
    'a major upgrade is undone, repeated, failed over and restored from off site',
  ),
  majorUpgrade(
    'obstacles',
    'a major upgrade of a single server reports obstacles, keeps the data after failures, and can be undone',
  ),
  majorUpgrade(
    'delayed-standby',
    'a major upgrade is completed and undone if the only standby is delayed',
  ),
  majorUpgrade(
    'slow-restart',
    'a major upgrade gives way to a failover if the converted primary does not return in time',
  ),
  majorUpgrade(
    'lost-primary',
    'a major upgrade can be undone if the primary is lost before a standby is cloned',
  ),
  majorUpgrade(
    'linked-standbys',
    'linked standbys and tablespaces are intact after a failover and an undo',
  ),
  majorUpgrade(
    'unreplayed-standby',
    'a standby that has not replayed the last WAL is cloned instead of linked',
  ),
  majorUpgrade('aftermath', 'searches, old dumps and off-site restores work after a major upgrade'),
  majorUpgrade('twice', 'a cluster is upgraded to PostgreSQL 18 and 19, and both are restored'),
  majorUpgrade(
    'earlier-copy',
    'a recovered cluster loads and expires the old version in the store',
  ),
  majorUpgrade('stored-damage', 'damage that a preview finds is reported, and expired WAL is not'),
  majorUpgrade('both-policies', 'a restore, a preview and a load use what only the store has kept'),
  majorUpgrade(
    'abandoned-timeline',
    'a recovered cluster keeps and restores an abandoned timeline of the store',
  ),
  majorUpgrade(
    'successor',
    'a recovered site continues its off-site copy, and a test leaves it alone',
  ),
  majorUpgrade('standby-snapshot', 'a synchronous standby from a snapshot is not promoted'),
  majorUpgrade('holder-snapshot', 'a major upgrade is not undone with data from a snapshot'),
  majorUpgrade('restore-delayed', 'a delayed standby does not replay what a restore discarded'),
  majorUpgrade('restore-log-shipping', 'a log-shipping standby is repaired after a restore'),
  ...versionsSince('0.3.0').flatMap((version) => [
    majorUpgrade(
      `undo-${version}`,
      `a major upgrade by ${version} returns to the old rows when it is undone`,
    ),
    majorUpgrade(
      `accept-${version}`,
      `a major upgrade by ${version} is accepted, and its retired archive is restored and expires`,
    ),
    majorUpgrade(
      `cutover-${version}`,
      `an import by ${version} resumes following its source, and cuts over`,
    ),
  ]),
  ...versionsSince('0.4.0').map((version) =>
    majorUpgrade(
      `archive-${version}`,
      `a tier, an incremental chain and the version before an upgrade are restored from the copies of ${version}`,
    ),
  ),
  ...versionsSince('0.5.0').map((version) =>
    majorUpgrade(
      `subscription-${version}`,
      `a subscription of ${version} resumes, and its gap and a jump of the clock are remembered`,
    ),
  ),
  ...['3', '4', '5', '6', '7'].map((seed) => life(`seed-${seed}`, 'random steps', '--seed', seed)),
  ...HUNTS,
  steps('edits', 'edits of several fields', 'backup.1 edit.1 edit.2 restore.3 accept.1'),
  steps('interrupted-load', 'interrupted loads', 'load+switchover.1 load+kill-primary.1'),
  overlaps(
    'reopened-source',
    'a source that is reopened during a cutover',
    'cutover+reopen-source',
  ),
  steps('refused-uploads', 'a bucket that refuses uploads', 'refuse-put.1'),
  steps('upload-alarm', 'a bucket that refuses uploads for over a minute', 'alarm.1'),
  steps('stale-record', 'a state record that missed a failover', 'stale-record.1'),
  steps('stale-primary', 'a primary restored from a snapshot', 'stale-primary.1'),
  steps('key-change', 'a key change followed by expired objects', 'rekey.1 expire.1'),
  steps(
    'recreation',
    'a new password, a failover that loses a commit, and delete followed by apply',
    'password.7 lossy-failover.1 recreate.1 publish.1',
  ),
  steps(
    'idle-preview',
    'a preview on an idle cluster, followed by an accepted restore and a restart',
    'switch.9850 preview.1167 write.3 restore.11 accept.1 switch.1 restart.5 write.4',
  ),
  life(
    'first-release',
    'data saved by the first release in the middle of a restore',
    ...['--from', resolve(__dirname, 'versions/1.tar.zst')],
    ...['--steps', 'undo.1 write.7 switchover.1 backup.12 drill.1 restore.3 accept.1'],
  ),
  steps(
    'prepared-transaction',
    'a transaction prepared just after the recovery target time',
    'remember.7250 prepare.8930 restore.6344 accept.956 finish.1 write.5',
  ),
];
