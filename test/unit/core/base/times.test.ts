import { expect } from 'chai';
import { parseTimestamp, resolveRelativeTime } from '../../../../src/core/base/times';

describe('times', () => {
  for (const [source, text, value] of [
    ["PostgreSQL's log", '2026-11-21 17:14:59.123 UTC', '2026-11-21T17:14:59.123Z'],
    ["PostgreSQL's log", '2026-11-21 17:14:59.123 GMT', '2026-11-21T17:14:59.123Z'],
    ["PostgreSQL's log", '2026-11-21 14:14:59.123 -03', '2026-11-21T17:14:59.123Z'],
    ['psql', ' 2026-11-21 22:44:59.123456+05:30\n', '2026-11-21T17:14:59.123456Z'],
    ['docker logs -t', '2026-11-21T17:14:59.999999999Z', '2026-11-21T17:14:59.999999Z'],
    ['date', 'Sat Nov 21 17:14:59 UTC 2026', '2026-11-21T17:14:59Z'],
    ['date', 'Sun Nov  1 07:14:59 UTC 2026', '2026-11-01T07:14:59Z'],
    ['date', 'Sat Nov 21 05:14:59 PM UTC 2026', '2026-11-21T17:14:59Z'],
    ['date', 'Sat Nov 21 12:14:59 AM UTC 2026', '2026-11-21T00:14:59Z'],
    ['date', 'Sat 21 Nov 2026 12:14:59 PM UTC', '2026-11-21T12:14:59Z'],
    ['date', 'Sun  1 Nov 17:14:59 GMT 2026', '2026-11-01T17:14:59Z'],
    ['date -R', 'Sat, 21 Nov 2026 18:14:59 +0100', '2026-11-21T17:14:59Z'],
    ['date -Ins', '2026-11-21T17:14:59,123456789+00:00', '2026-11-21T17:14:59.123456Z'],
    ['a backup ID', '20261121T171459Z', '2026-11-21T17:14:59Z'],
    ['a backup ID', '20261121T171459Z-2', '2026-11-21T17:14:59Z'],
  ] as const) {
    it(`reads ${JSON.stringify(text)} from ${source}`, () => {
      expect(parseTimestamp(text)).to.deep.equal({ kind: 'value', value });
    });
  }

  for (const [text, says] of [
    ['2026-11-21 17:14:59.123', /no time zone: add Z for UTC/],
    ['2026-11-21 17:14:59.123 CST', /replace CST with its UTC offset, as in 2026-11-21T17:14:59\+/],
    ['Sat Nov 21 17:14:59 IST 2026', /replace IST with its UTC offset/],
    ['Sat Nov 21 17:14:59 2026', /^invalid timestamp/],
    ['Sat 21 Nov 2026 05:14:59 PM', /^timestamp .* can be ambiguous/],
    ['2026-11-21 17:14:59 GMT+2', /^invalid timestamp/],
    ['Mon Feb 30 17:14:59 UTC 2026', /out of range/],
    ['Sam Okt 21 17:14:59 UTC 2026', /out of range/],
    ['20261321T171459Z', /out of range/],
  ] as const) {
    it(`refuses ${text}`, () => {
      const parsed = parseTimestamp(text);
      expect(parsed.kind === 'problem' && `${parsed.message}: ${parsed.hint}`).to.match(says);
    });
  }

  for (const [text, time] of [
    ['10m ago', '2026-11-21T17:04:59.000Z'],
    ['10 minutes ago', '2026-11-21T17:04:59.000Z'],
    ['1h30m', '2026-11-21T15:44:59.000Z'],
    ['3M ago', null],
    ['10 ago', null],
    ['100000001w ago', null],
    ['20261121T171459Z', null],
  ] as const) {
    it(`resolves ${text} to ${time}`, () => {
      expect(resolveRelativeTime(text, new Date('2026-11-21T17:14:59Z'))).to.equal(time);
    });
  }
});
