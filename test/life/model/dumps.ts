/** Draws the options of `pgswarm dump`, and compares a dump with the rows that they select. */
import { DUMP_FORMATS } from '../../../src/core/backups/streamed-dump';
import { type Random } from '../../sim/kernel/random';
import { EMPTY, type Contents, type TableContents } from './contents';
import { DEFAULT_DATABASE, type Options, type Sample } from './samples';

export function drawDumpOptions(sample: Sample, random: Random): Options {
  const { contents } = sample.point.held;
  const filled = Object.keys(contents).filter(
    (name) => Object.keys(contents[name]!.tables).length > 0,
  );
  const database = sample.drop?.database ?? random.pick([DEFAULT_DATABASE, ...filled]);
  const names = Object.keys(contents[database]!.tables);
  const selection: Options = {
    ...(database === DEFAULT_DATABASE ? {} : { database }),
    ...(random.chance(0.3) ? { table: random.pick(names) } : {}),
    ...(random.chance(0.3) ? { schema: 'public' } : {}),
  };
  const isPartial = 'table' in selection || 'schema' in selection || sample.drop !== undefined;
  // `--preview` dumps a copy that `pgswarm restore` has made, and knows nothing of its target.
  const isPreviewed = random.chance(0.2);
  const options: Options = {
    ...(isPreviewed ? { preview: true, ...implyTable(sample, selection) } : sample.options),
    ...selection,
    ...('table' in selection && random.chance(0.3)
      ? { into: 'earlier' }
      : drawFormat(isPartial, random)),
  };
  // No backup has the rows of an unlogged table.
  const tables = Object.values(selectDumped(contents, sample, options)['dump']!.tables);
  return tables.some(({ isUnlogged }) => isUnlogged)
    ? { ...options, 'accept-data-loss': true }
    : options;
}

function drawFormat(isPartial: boolean, random: Random): Options {
  const format = random.pick(DUMP_FORMATS);
  return {
    format,
    ...(format === 'plain' && isPartial && random.chance(0.5) ? { transaction: true } : {}),
    ...(random.chance(0.2) ? { 'data-only': true } : {}),
  };
}

/** With `--before-drop`, the default is to dump only that table. */
const implyTable = ({ drop }: Sample, options: Options): Options =>
  drop === undefined || 'table' in options || 'schema' in options ? {} : { table: drop.table };

/** Returns the tables that the options select, without the properties that `parseDump` ignores. */
export function selectDumped(contents: Contents, sample: Sample, options: Options): Contents {
  const {
    database = DEFAULT_DATABASE,
    table,
    into,
  } = { ...options, ...implyTable(sample, options) };
  const tables = Object.entries(contents[String(database)]?.tables ?? {})
    .filter(([name]) => table === undefined || name === table)
    .map(
      ([name, { rows, isUnlogged }]) => [String(into ?? name), tableOf(rows, isUnlogged)] as const,
    );
  return { dump: { ...EMPTY, tables: Object.fromEntries(tables) } };
}

const COPY = /^COPY public\.(\w+) (?:\(n, v, pad\) )?FROM stdin;\n(.*?)^\\\.$/gms;

/** Reads the rows of a dump in the plain format. */
export function parseDump(text: string): Contents {
  const tables = [...text.matchAll(COPY)].map(([, name = '', lines = '']) => {
    const rows = [...lines.matchAll(/^(\d+)\t(\w+)\t/gm)].map(
      ([, n = '', v = '']) => [n, v] as const,
    );
    return [name, tableOf(Object.fromEntries(rows), false)] as const;
  });
  return { dump: { ...EMPTY, tables: Object.fromEntries(tables) } };
}

const tableOf = (rows: TableContents['rows'], isUnlogged: boolean): TableContents => ({
  ...{ rows, isUnlogged, tablespace: null, indexes: [] },
});
