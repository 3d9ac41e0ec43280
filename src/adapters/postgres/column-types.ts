/**
 * Result type parsers for pgswarm's own connections. Integer widths differ between PostgreSQL
 * releases (the timeline in IDENTIFY_SYSTEM is int4 up to 15 and int8 since 16), and pg returns
 * int8 as a string by default. These parsers return all integers as numbers and leave timestamps as
 * strings.
 */
import { type CustomTypesConfig } from 'pg';
import { normalizeLsn } from '../../core/postgres/lsn';

type Parse = (text: string) => unknown;

/**
 * Maps type OIDs (see pg_type.dat) to parsers. Values of all other types are returned as strings.
 */
const PARSERS: Readonly<Record<number, Parse>> = {
  16: (text) => text === 't',
  20: parseSafeInteger,
  21: parseSafeInteger,
  23: parseSafeInteger,
  26: parseSafeInteger,
  114: (text) => JSON.parse(text, normalizeLsnField) as unknown,
  701: Number,
  3220: normalizeLsn,
};

export const COLUMN_TYPE_PARSERS: CustomTypesConfig = {
  getTypeParser: (type: number): Parse => PARSERS[type] ?? ((text) => text),
};

function parseSafeInteger(text: string): number {
  const value = Number(text);
  if (Number.isSafeInteger(value)) return value;
  throw new Error(
    `${text} is too large to be read as a JavaScript number; cast the column to text in the query`,
  );
}

function normalizeLsnField(key: string, value: unknown): unknown {
  return typeof value === 'string' && key.endsWith('Lsn') ? normalizeLsn(value) : value;
}
