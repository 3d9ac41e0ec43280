import { expect } from 'chai';
import {
  evaluateRecovery,
  type RecoveryResult,
} from '../../../../src/core/backups/restore/recovery';
import {
  EMPTY_RECOVERY_LOG,
  applyRecoveryLogEntry,
  type RecoveryLog,
  type RecoveryLogEntry,
} from '../../../../src/core/backups/restore/recovery-log';
import {
  parseRecoveryTarget,
  type RecoveryTargetDocument,
} from '../../../../src/core/backups/restore/target';
import { archive, timelineEnd } from './archive-world';

const SEGMENT_BYTES = 16 * 1024 ** 2;

/**
 * Parses a test log line of the form `[source] [LEVEL:] message`. The default source is the startup
 * process.
 */
function entryOf(line: string): RecoveryLogEntry {
  const [, who = 'startup', level = 'LOG', message = line, , detail] =
    /^(?:(client|command|early) )?(?:(LOG|WARNING|FATAL): )?(.*?)(\| DETAIL: (.*))?$/.exec(line) ??
    [];
  if (who === 'command') return { level: 'LOG', message, fields: {} };
  const backend = who === 'client' ? 'client backend' : who;
  return {
    level,
    message,
    fields: {
      pid: '7',
      ...(who === 'early' ? {} : { backend }),
      ...(detail === undefined ? {} : { detail }),
    },
  };
}

const logOf = (lines: readonly string[]): RecoveryLog =>
  lines.map(entryOf).reduce(applyRecoveryLogEntry, EMPTY_RECOVERY_LOG);

interface Row {
  readonly name: string;
  readonly target: RecoveryTargetDocument;
  readonly end?: RecoveryResult['end'];
  readonly log: readonly string[];
  readonly replayedLsn?: string;
  readonly maxLsn?: string;
  readonly expectedLsn?: string;
  readonly is: RecoveryResult['end'];
  readonly reason?: string;
  readonly says: readonly string[];
}

function conclude(row: Row): RecoveryResult {
  const { target, end = 'exited', log, replayedLsn, expectedLsn, maxLsn = '0/9000000' } = row;
  const parsed = parseRecoveryTarget(target);
  if (parsed.kind === 'findings') throw new Error(JSON.stringify(parsed.findings));
  return evaluateRecovery({
    end,
    log: logOf(log),
    target: parsed.target,
    replayed: { lsn: replayedLsn ?? null, at: null, timeline: 1 },
    expected: { timeline: 1, lsn: expectedLsn ?? '0/3000060', maxLsn },
    segmentBytes: SEGMENT_BYTES,
  });
}

const RESTORED = [
  'redo starts at 0/2000028',
  'restored log file "000000010000000000000003" from archive',
  'consistent recovery state reached at 0/2000138',
];
const DONE = [
  'redo done at 0/3000060 system usage: CPU: user: 0.00 s',
  'last completed transaction was at log time 2026-11-21 17:14:59.12345+00',
];
const NOT_REACHED = 'FATAL: recovery ended before configured recovery target was reached';
const CHECKSUM = 'incorrect resource manager data checksum in record at 0/3000060';

describe('a finished recovery', () => {
  const rows: readonly Row[] = [
    {
      name: 'is promoted at its target',
      target: { xid: 731, exclusive: true },
      end: 'promoted',
      log: [
        ...RESTORED,
        'recovery stopping before commit of transaction 731, time 2026-11-21 17:15:00+00',
      ],
      replayedLsn: '0/3000100',
      is: 'promoted',
      says: ['restored to just before transaction 731', '0/3000100'],
    },
    {
      name: 'is promoted at the end of the WAL',
      target: { latest: true },
      end: 'promoted',
      log: [...RESTORED, ...DONE],
      replayedLsn: '0/4000000',
      expectedLsn: '0/4000000',
      is: 'promoted',
      says: ['restored to the end of the WAL', '2026-11-21T17:14:59.12345Z'],
    },
    {
      name: 'was promoted early because a file is missing',
      target: { latest: true },
      end: 'promoted',
      log: [...RESTORED, ...DONE],
      replayedLsn: '0/4000000',
      expectedLsn: '0/6000000',
      is: 'promoted',
      reason: 'WalMissing',
      says: ['000000010000000000000004', '0/4000000'],
    },
    {
      name: 'was promoted early because a file is damaged',
      target: { latest: true },
      end: 'promoted',
      // The last good file is read once more.
      log: [...RESTORED, CHECKSUM, ...DONE, RESTORED[1]!],
      replayedLsn: '0/3000060',
      expectedLsn: '0/3000100',
      is: 'promoted',
      reason: 'WalDamaged',
      says: ['000000010000000000000003', 'checksum', '2026-11-21T17:14:59.12345Z'],
    },
    {
      name: 'ignores a read error that a later file resolves',
      target: { latest: true },
      end: 'promoted',
      log: [CHECKSUM, ...RESTORED, ...DONE],
      replayedLsn: '0/3000100',
      is: 'promoted',
      says: ['restored to the end of the WAL'],
    },
    {
      name: 'fails at zeros within the copy of an open segment',
      target: { latest: true },
      end: 'promoted',
      replayedLsn: '0/3000100',
      expectedLsn: '0/3000108',
      log: [...RESTORED, 'invalid record length at 0/3000100: wanted 24, got 0', ...DONE],
      is: 'promoted',
      reason: 'RestoreIncomplete',
      says: ['ended at 0/3000100, but should have reached 0/3000108', 'To accept the loss'],
    },
    {
      name: 'fails if the end of replay is unknown',
      target: { latest: true },
      end: 'promoted',
      log: [],
      is: 'promoted',
      reason: 'RestoreIncomplete',
      says: ['an unknown position'],
    },
    {
      name: 'fails if replay passes the planned position',
      target: { time: '2026-11-21T18:00:00Z' },
      end: 'promoted',
      log: [],
      replayedLsn: '0/3000068',
      maxLsn: '0/3000060',
      is: 'promoted',
      reason: 'TargetNotReached',
      says: ['should have ended at 0/3000060'],
    },
    ...[{ lsn: '0/3000060' }, { immediate: true }].flatMap((target): Row[] => [
      {
        name: `fails if replay ends before ${JSON.stringify(target)}`,
        ...{ target, end: 'promoted', log: [], replayedLsn: '0/3000028', is: 'promoted' },
        reason: 'RestoreIncomplete',
        says: ['should have reached 0/3000060'],
      },
      {
        name: `fails if replay passes ${JSON.stringify(target)}`,
        ...{ target, end: 'promoted', log: [], replayedLsn: '0/3000100', is: 'promoted' },
        maxLsn: '0/3000060',
        reason: 'TargetNotReached',
        says: ['should have ended at 0/3000060'],
      },
    ]),
    {
      name: 'stops before a commit that follows a page header',
      target: { xid: 731, exclusive: true },
      end: 'promoted',
      log: [...RESTORED, 'redo done at 0/3002018 system usage: CPU: user: 0.00 s'],
      replayedLsn: '0/3002000',
      expectedLsn: '0/3002000',
      maxLsn: '0/3002000',
      is: 'promoted',
      says: ['(LSN 0/3002000)'],
    },
    {
      name: 'treats a partially filled segment as the end of the WAL',
      replayedLsn: '0/3000100',
      expectedLsn: '0/3000100',
      target: { latest: true },
      end: 'promoted',
      log: [...RESTORED, 'invalid record length at 0/3000100: wanted 24, got 0', ...DONE],
      is: 'promoted',
      says: ['restored to the end of the WAL'],
    },
    {
      name: 'recognizes the end-of-WAL message of PostgreSQL 17',
      replayedLsn: '0/3000100',
      target: { latest: true },
      end: 'promoted',
      log: [
        ...RESTORED,
        'invalid record length at 0/3000100: expected at least 24, got 0',
        ...DONE,
      ],
      is: 'promoted',
      says: ['restored to the end of the WAL'],
    },
    {
      name: 'ends before the target time',
      target: { time: '2026-11-21T18:00:00Z' },
      log: [...RESTORED, ...DONE, NOT_REACHED],
      is: 'exited',
      reason: 'TargetNotReached',
      says: [
        'ended before the recovery target (2026-11-21T18:00:00Z)',
        'up to 2026-11-21T17:14:59.12345Z, or the target "latest"',
      ],
    },
    {
      name: 'does not find the restore point',
      target: { name: 'nowhere' },
      log: [...RESTORED, ...DONE, NOT_REACHED],
      is: 'exited',
      reason: 'TargetNotReached',
      says: [
        'ended before the recovery target (restore point "nowhere")',
        'Check the restore point name',
      ],
    },
    {
      name: 'does not find the transaction',
      target: { xid: 900 },
      log: [...RESTORED, ...DONE, NOT_REACHED],
      is: 'exited',
      reason: 'TargetNotReached',
      says: ['transaction 900', 'before the backup'],
    },
    {
      name: 'lacks a file before the target LSN',
      target: { lsn: '0/5000000' },
      log: [...RESTORED, ...DONE, NOT_REACHED],
      expectedLsn: '0/6000000',
      is: 'exited',
      reason: 'WalMissing',
      says: ['next required file is 000000010000000000000004'],
    },
    {
      name: 'finds damage before the target LSN',
      target: { lsn: '0/5000000' },
      log: [...RESTORED, CHECKSUM, ...DONE, NOT_REACHED],
      expectedLsn: '0/5000000',
      is: 'exited',
      reason: 'WalDamaged',
      says: ['checksum'],
    },
    {
      name: 'has a target before the consistent point',
      target: { lsn: '0/2000040' },
      log: [
        'redo starts at 0/2000028',
        'recovery stopping after WAL location (LSN) "0/2000040"',
        'FATAL: requested recovery stop point is before consistent recovery point',
      ],
      is: 'exited',
      reason: 'TargetTooEarly',
      says: ['earlier backup'],
    },
    {
      name: 'lacks WAL written during the backup',
      target: { immediate: true },
      log: ['redo starts at 0/2000028', 'FATAL: WAL ends before end of online backup'],
      is: 'exited',
      reason: 'WalMissing',
      says: ['written during the backup'],
    },
    {
      name: 'lacks the checkpoint record',
      target: { immediate: true },
      log: ['FATAL: could not locate required checkpoint record'],
      is: 'exited',
      reason: 'WalMissing',
      says: ['at the start of the backup', 'Recovery replayed no WAL'],
    },
    {
      name: 'lacks the checkpoint record on PostgreSQL 17',
      target: { immediate: true },
      log: ['FATAL: could not locate required checkpoint record at 0/2000060'],
      is: 'exited',
      reason: 'WalMissing',
      says: ['at the start of the backup'],
    },
    {
      name: 'is aborted by an unavailable archive',
      target: { latest: true },
      log: [
        ...RESTORED,
        'command LOG: the peers cannot be asked',
        'FATAL: could not restore file "000000010000000000000004" from archive: child process exited with exit code 126',
      ],
      is: 'exited',
      reason: 'ArchiveUnavailable',
      says: ['the peers cannot be asked', 'retry the restore'],
    },
    {
      name: 'receives a truncated file',
      target: { latest: true },
      log: [
        'redo starts at 0/2000028',
        'FATAL: archive file "000000010000000000000003" has wrong size: 100 instead of 16777216',
      ],
      is: 'exited',
      reason: 'WalDamaged',
      says: ['100 instead of 16777216'],
    },
    {
      name: 'has an unreachable target timeline',
      target: { latest: true, timeline: 4 },
      log: [
        "FATAL: requested timeline 4 is not a child of this server's history| DETAIL: Latest checkpoint is at 0/5000060 on timeline 1, but the server forked off from that timeline at 0/4000000.",
      ],
      is: 'exited',
      reason: 'TimelineUnreachable',
      says: ['forked off from that timeline at 0/4000000'],
    },
    {
      name: 'does not mistake a rejected client for the cause of failure',
      target: { latest: true },
      log: [
        'client FATAL: the database system is starting up',
        'early FATAL: data directory "x" has invalid permissions',
      ],
      is: 'exited',
      reason: 'RecoveryFailed',
      says: ['invalid permissions'],
    },
    {
      name: 'is killed',
      target: { latest: true },
      log: RESTORED,
      is: 'exited',
      reason: 'RecoveryFailed',
      says: ['without an error message'],
    },
  ];
  for (const row of rows) {
    it(row.name, () => {
      const { end, problem, message } = conclude(row);
      expect({ end, reason: problem?.reason }).to.deep.equal({ end: row.is, reason: row.reason });
      for (const words of row.says) expect(message).to.include(words);
    });
  }

  it('determines its position from the log alone', () => {
    const { restoredTo } = conclude({
      name: '',
      target: { latest: true },
      log: ['redo in progress, elapsed time: 1.00 s, current LSN: 0/4500000'],
      is: 'exited',
      says: [],
    });
    expect(restoredTo).to.deep.equal({ lsn: '0/4500000', at: null, timeline: 1 });
  });
});

describe('recovery that ends before a timeline switch', () => {
  for (const [reason, damaged, text] of [
    ['WalMissing', archive([3, 7, 7]), 'next required file is 000000030000000000000005'],
    ['WalDamaged', archive([3, 5, 5]), '000000030000000000000005 is damaged'],
  ] as const) {
    it(`names the file of the next timeline for ${reason}`, () => {
      const parsed = parseRecoveryTarget({ latest: true, timeline: 5 });
      if (parsed.kind === 'findings') throw new Error('invalid target');
      const { problem } = evaluateRecovery({
        end: 'promoted',
        log: logOf(['restored log file "000000020000000000000004" from archive']),
        target: parsed.target,
        replayed: { lsn: '0/4DCD0F8', at: null, timeline: 2 },
        expected: { timeline: 5, lsn: '0/A000000', maxLsn: '0/A000000' },
        segmentBytes: SEGMENT_BYTES,
        histories: { 5: [timelineEnd(1, 3.5), timelineEnd(2, 5.1), timelineEnd(3, 8.5)] },
        damaged,
      });
      expect(problem?.reason).to.equal(reason);
      expect(problem?.message).to.include(text);
    });
  }
});
