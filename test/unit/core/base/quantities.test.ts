import { expect } from 'chai';
import {
  formatDuration,
  formatSize,
  parseDuration,
  parseSize,
  type ParsedQuantity,
} from '../../../../src/core/base/quantities';
import fc from '../../../support/properties';

const valueOf = (parsed: ParsedQuantity): number | null =>
  parsed.kind === 'value' ? parsed.value : null;
const messageOf = (parsed: ParsedQuantity): string | null =>
  parsed.kind === 'problem' ? parsed.message : null;

describe('quantities', () => {
  for (const [text, ms] of [
    ['500ms', 500],
    ['5s', 5000],
    ['2m', 120_000],
    ['1h', 3_600_000],
    ['14d', 1_209_600_000],
    ['0s', 0],
    ['1.5s', 1500],
    ['1.001s', 1001],
    ['5 s', 5000],
    ['1m30s', 90_000],
    ['1h 30m', 5_400_000],
    ['1m500ms', 60_500],
    ['5min', 300_000],
    ['1 hour 30 minutes', 5_400_000],
    ['30 days', 2_592_000_000],
    ['4w', 2_419_200_000],
    ['2 weeks', 1_209_600_000],
  ] as const) {
    it(`reads the duration ${text}`, () => expect(valueOf(parseDuration(text))).to.equal(ms));
  }

  for (const [text, bytes] of [
    ['1B', 1],
    ['16kB', 16_384],
    ['16MB', 16_777_216],
    ['1GB', 1_073_741_824],
    ['2TB', 2_199_023_255_552],
    ['1.5kB', 1536],
    ['100b', 100],
    ['64k', 65_536],
    ['64KB', 65_536],
    ['512M', 536_870_912],
    ['512m', 536_870_912],
    ['512mb', 536_870_912],
    ['512Mi', 536_870_912],
    ['4G', 4_294_967_296],
    ['0.5g', 536_870_912],
    ['4 GiB', 4_294_967_296],
  ] as const) {
    it(`reads the size ${text}`, () => expect(valueOf(parseSize(text))).to.equal(bytes));
  }

  for (const { name, parsed, message } of [
    {
      name: 'a size without a unit',
      parsed: parseSize('16'),
      message: 'invalid size "16": the unit is missing',
    },
    {
      name: 'megabits',
      parsed: parseSize('16Mb'),
      message: 'invalid size "16Mb": unknown unit Mb (did you mean MB?)',
    },
    {
      name: 'a time unit in a size',
      parsed: parseSize('16s'),
      message: 'invalid size "16s": unknown unit s',
    },
    {
      name: 'a duration without a unit',
      parsed: parseDuration('10'),
      message: 'invalid duration "10": the unit is missing',
    },
    { name: 'a sign', parsed: parseDuration('-5s'), message: 'invalid duration "-5s"' },
    { name: 'nothing', parsed: parseDuration(''), message: 'invalid duration ""' },
    { name: 'a word', parsed: parseDuration('soon'), message: 'invalid duration "soon"' },
    {
      name: 'a second number without a unit',
      parsed: parseDuration('1h30'),
      message: 'invalid duration "1h30": the unit is missing',
    },
    { name: 'a size in two parts', parsed: parseSize('1G512M'), message: 'invalid size "1G512M"' },
    {
      name: 'months, without suggesting minutes',
      parsed: parseDuration('3M'),
      message: 'invalid duration "3M": months and years vary in length, so specify days',
    },
    { name: 'a line break', parsed: parseDuration('5s\n'), message: 'invalid duration "5s\\n"' },
    {
      name: 'less than the smallest unit',
      parsed: parseDuration('0.5ms'),
      message: 'invalid duration "0.5ms": the value must be a multiple of 1ms',
    },
    {
      name: 'an excessive size',
      parsed: parseSize('99999999TB'),
      message: '"99999999TB" is too large',
    },
  ]) {
    it(`rejects ${name}`, () => expect(messageOf(parsed)).to.equal(message));
  }

  for (const [ms, text] of [
    [3600, '3.6s'],
    [90_000, '90s'],
    [120_000, '2m'],
    [250, '250ms'],
    [1_209_600_000, '14d'],
    [0, '0s'],
  ] as const) {
    it(`writes ${ms} ms as ${text}`, () => expect(formatDuration(ms)).to.equal(text));
  }

  for (const [bytes, text] of [
    [16_777_216, '16MB'],
    [1025, '1025B'],
    [0, '0B'],
  ] as const) {
    it(`writes ${bytes} bytes as ${text}`, () => expect(formatSize(bytes)).to.equal(text));
  }

  it('round-trips every duration and size', () => {
    fc.assert(
      fc.property(fc.nat({ max: 1_000_000_000_000 }), (value) => {
        expect(valueOf(parseDuration(formatDuration(value)))).to.equal(value);
        expect(valueOf(parseSize(formatSize(value)))).to.equal(value);
      }),
    );
  });

  it('agrees with exact integer arithmetic', () => {
    const factors = { ms: 1n, s: 1000n, m: 60_000n, h: 3_600_000n, d: 86_400_000n };
    fc.assert(
      fc.property(
        fc.nat({ max: 100_000 }),
        fc.nat({ max: 999 }),
        fc.constantFrom(...(Object.keys(factors) as (keyof typeof factors)[])),
        (whole, thousandths, unit) => {
          const exact = (BigInt(whole) * 1000n + BigInt(thousandths)) * factors[unit];
          const text = `${whole}.${String(thousandths).padStart(3, '0')}${unit}`;
          const expected = exact % 1000n === 0n ? Number(exact / 1000n) : null;
          expect(valueOf(parseDuration(text))).to.equal(expected);
        },
      ),
    );
  });
});
