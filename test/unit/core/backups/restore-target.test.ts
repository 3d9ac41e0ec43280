import { expect } from 'chai';
import {
  describeRecoveryTarget,
  parseRecoveryTarget,
  buildRecoveryTargetParameters,
  type RecoveryTargetDocument,
} from '../../../../src/core/backups/restore/target';
import { type RestoreTarget } from '../../../../src/core/model/types/restore';
import { renderParameterLines } from '../../../../src/core/databases/settings';

function targetOf(document: RecoveryTargetDocument): RestoreTarget {
  const parsed = parseRecoveryTarget(document);
  if (parsed.kind === 'target') return parsed.target;
  throw new Error(JSON.stringify(parsed.findings));
}

function messagesOf(document: RecoveryTargetDocument): readonly string[] {
  const parsed = parseRecoveryTarget(document);
  if (parsed.kind === 'target') return [];
  return parsed.findings.map(({ path, message }) => `${path}: ${message}`);
}

const hintsOf = (document: RecoveryTargetDocument): string => {
  const parsed = parseRecoveryTarget(document);
  return parsed.kind === 'target' ? '' : parsed.findings.map(({ hint }) => hint).join('\n');
};

describe('restore target', () => {
  interface Row {
    readonly name: string;
    readonly document: RecoveryTargetDocument;
    readonly parameters: Readonly<Record<string, string>>;
    readonly description: string;
  }
  const rows: readonly Row[] = [
    {
      name: 'a time in UTC',
      document: { time: '2026-11-21T17:14:59Z' },
      parameters: {
        recovery_target_time: '2026-11-21 17:14:59+00',
        recovery_target_inclusive: 'on',
        recovery_target_timeline: 'latest',
        recovery_target_action: 'promote',
      },
      description: '2026-11-21T17:14:59Z',
    },
    {
      name: 'an exclusive time with microseconds and a positive offset',
      document: { time: '2026-11-21 17:14:59.123456+05:30', exclusive: true },
      parameters: {
        recovery_target_time: '2026-11-21 11:44:59.123456+00',
        recovery_target_inclusive: 'off',
        recovery_target_timeline: 'latest',
        recovery_target_action: 'promote',
      },
      description: 'just before 2026-11-21T11:44:59.123456Z',
    },
    {
      name: 'a PostgreSQL-style offset that crosses midnight',
      document: { time: '2026-11-21 23:30-02' },
      parameters: {
        recovery_target_time: '2026-11-22 01:30:00+00',
        recovery_target_inclusive: 'on',
        recovery_target_timeline: 'latest',
        recovery_target_action: 'promote',
      },
      description: '2026-11-22T01:30:00Z',
    },
    {
      name: 'a position on another timeline',
      document: { lsn: '0/03000060', timeline: 2 },
      parameters: {
        recovery_target_lsn: '0/3000060',
        recovery_target_inclusive: 'on',
        recovery_target_timeline: '2',
        recovery_target_action: 'promote',
      },
      description: 'LSN 0/3000060 on timeline 2',
    },
    {
      name: 'a transaction with its epoch, which WAL does not hold',
      document: { xid: '4294968027', exclusive: true },
      parameters: {
        recovery_target_xid: '731',
        recovery_target_inclusive: 'off',
        recovery_target_timeline: 'latest',
        recovery_target_action: 'promote',
      },
      description: 'just before transaction 731',
    },
    {
      name: 'a transaction id that PostgreSQL would read as octal',
      document: { xid: '0731' },
      parameters: {
        recovery_target_xid: '731',
        recovery_target_inclusive: 'on',
        recovery_target_timeline: 'latest',
        recovery_target_action: 'promote',
      },
      description: 'transaction 731',
    },
    {
      name: 'a restore point: inclusive has no meaning',
      document: { name: "before Bob's import", timeline: 'current' },
      parameters: {
        recovery_target_name: "before Bob's import",
        recovery_target_timeline: 'current',
        recovery_target_action: 'promote',
      },
      description: `restore point "before Bob's import"`,
    },
    {
      name: 'the end of the backup',
      document: { immediate: true },
      parameters: {
        recovery_target: 'immediate',
        recovery_target_timeline: 'latest',
        recovery_target_action: 'promote',
      },
      description: 'the end of the backup',
    },
    {
      name: 'the end of the WAL: no target, hence no action',
      document: { latest: true },
      parameters: { recovery_target_timeline: 'latest' },
      description: 'the end of the WAL',
    },
  ];
  for (const { name, document, parameters, description } of rows) {
    it(name, () => {
      const target = targetOf(document);
      expect(buildRecoveryTargetParameters(target)).to.deep.equal(parameters);
      expect(describeRecoveryTarget(target)).to.equal(description);
    });
  }

  it('is escaped for a configuration file', () => {
    expect(
      renderParameterLines(buildRecoveryTargetParameters(targetOf({ name: "a\\b'c\nd" }))),
    ).to.deep.equal([
      "recovery_target_action = 'promote'",
      "recovery_target_name = 'a\\\\b''c\\nd'",
      "recovery_target_timeline = 'latest'",
    ]);
  });

  it('ends in a promotion', () => {
    expect(targetOf({ latest: true }).action).to.equal('promote');
    expect(targetOf({ immediate: true }).action).to.equal('promote');
  });

  interface Refused {
    readonly name: string;
    readonly document: RecoveryTargetDocument;
    readonly messages: readonly string[];
  }
  const refused: readonly Refused[] = [
    {
      name: 'a missing target',
      document: { exclusive: true },
      messages: ['spec.target: no recovery target is specified'],
    },
    {
      name: 'two targets',
      document: { time: '2026-11-21T17:14:59Z', lsn: '0/3000060' },
      messages: ['spec.target: 2 recovery targets are specified: time, lsn'],
    },
    {
      name: 'a time without a zone',
      document: { time: '2026-11-21 17:14:59' },
      messages: [
        'spec.target.time: timestamp "2026-11-21 17:14:59" is ambiguous because it has no time zone',
      ],
    },
    {
      name: 'an invalid date',
      document: { time: '2026-02-29T00:00:00Z' },
      messages: ['spec.target.time: timestamp "2026-02-29T00:00:00Z" is out of range'],
    },
    {
      name: 'an invalid hour',
      document: { time: '2026-02-28T24:00:00Z' },
      messages: ['spec.target.time: timestamp "2026-02-28T24:00:00Z" is out of range'],
    },
    {
      name: 'an invalid UTC offset',
      document: { time: '2026-02-28T00:00:00+16:00' },
      messages: ['spec.target.time: timestamp "2026-02-28T00:00:00+16:00" is out of range'],
    },
    {
      name: 'an ambiguous time zone abbreviation',
      document: { time: '2026-02-28T00:00:00 IST' },
      messages: [
        'spec.target.time: timestamp "2026-02-28T00:00:00 IST" has a time zone abbreviation, which can be ambiguous',
      ],
    },
    {
      name: 'a relative time',
      document: { time: '10m ago' },
      messages: [
        'spec.target.time: the relative time "10m ago" would change whenever the file is read',
      ],
    },
    {
      name: 'a word instead of a time',
      document: { time: 'yesterday' },
      messages: ['spec.target.time: invalid timestamp "yesterday"'],
    },
    {
      name: 'an invalid LSN',
      document: { lsn: '0x3000060' },
      messages: ['spec.target.lsn: invalid LSN "0x3000060"'],
    },
    {
      name: 'a reserved transaction ID',
      document: { xid: 2 },
      messages: ['spec.target.xid: invalid transaction ID "2"'],
    },
    {
      name: 'a transaction ID above 64 bits',
      document: { xid: '18446744073709551616' },
      messages: ['spec.target.xid: invalid transaction ID "18446744073709551616"'],
    },
    {
      name: 'an id that JSON has rounded',
      document: { xid: 2 ** 53 },
      messages: ['spec.target.xid: invalid transaction ID 9007199254740992'],
    },
    {
      name: 'a name that is too long in UTF-8',
      document: { name: 'é'.repeat(32) },
      messages: ['spec.target.name: the restore point name is too long (64 bytes)'],
    },
    {
      name: 'an empty name',
      document: { name: '' },
      messages: ['spec.target.name: the restore point name is empty'],
    },
    {
      name: 'immediate: false',
      document: { immediate: false },
      messages: ['spec.target.immediate: immediate must be true if it is specified'],
    },
    {
      name: 'exclusive with a restore point',
      document: { name: 'a', exclusive: true },
      messages: ['spec.target.exclusive: exclusive cannot be combined with name'],
    },
    {
      name: 'several errors at once',
      document: { lsn: 'x', xid: 'y', timeline: 0 },
      messages: [
        'spec.target: 2 recovery targets are specified: lsn, xid',
        'spec.target.lsn: invalid LSN "x"',
        'spec.target.xid: invalid transaction ID "y"',
        'spec.target.timeline: invalid timeline "0"',
      ],
    },
  ];
  for (const { name, document, messages } of refused) {
    it(`rejects ${name}`, () => expect(messagesOf(document)).to.deep.equal(messages));
  }

  it('suggests how to add a time zone', () => {
    expect(hintsOf({ time: '2026-11-21 17:14:59' })).to.include('2026-11-21T17:14:59+02:00');
  });

  it('reports errors at the given path', () => {
    const parsed = parseRecoveryTarget({}, '--to');
    expect(parsed.kind === 'findings' && parsed.findings[0]?.path).to.equal('--to');
  });
});
