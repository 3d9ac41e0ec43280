/** Single-row commits, which show exactly how far a restore or a promoted standby got. */
import { type Contents } from './contents';
import { MARKS, write } from './writes';

export function withMark(contents: Contents, key: number, value: string): Contents {
  const marks = contents['app']!.tables[MARKS]!;
  const tables = { [MARKS]: { ...marks, rows: { ...marks.rows, [key]: value } } };
  return write(contents, 'app', [], { tables }).after;
}

export function withoutMark(contents: Contents, value: string): Contents {
  const marks = contents['app']!.tables[MARKS]!;
  const rows = Object.fromEntries(Object.entries(marks.rows).filter(([, each]) => each !== value));
  return write(contents, 'app', [], { tables: { [MARKS]: { ...marks, rows } } }).after;
}

export const hasMark = (contents: Contents, key: number): boolean =>
  contents['app']?.tables[MARKS]?.rows[key] !== undefined;
