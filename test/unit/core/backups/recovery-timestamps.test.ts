import { expect } from 'chai';
import { postgresTimestampToIso } from '../../../../src/core/backups/restore/recovery-log';

describe('a timestamp in the recovery log', () => {
  const cases = [
    ['2026-01-01 05:00:00.000123+05:30', '2025-12-31T23:30:00.000123Z'],
    ['2026-01-01 05:00:00.1-03', '2026-01-01T08:00:00.1Z'],
    ['2026-01-01 05:00:00 UTC', '2026-01-01T05:00:00Z'],
    ['2026-01-01 05:00:00 CET', null],
  ] as const;
  for (const [text, expected] of cases) {
    it(`is ${expected} for ${text}`, () => expect(postgresTimestampToIso(text)).to.equal(expected));
  }
});
