/** `pgswarm events`: shows the event history from the operators' volumes and the state record. */
import { keyOfEntry, type HistoryEntry } from '../../core/history';
import { formatDuration } from '../../core/spec/quantities';
import { readSpec } from '../cluster';
import { DONE, type ExitCode } from '../exit';
import { historyOf } from '../history';
import { fold, serialised, type Format, type Paint } from '../text/output';
import { type CliPorts } from '../ports';

/** A relative or absolute start time. */
export type Since = { readonly agoMs: number } | { readonly at: string };

export interface EventsOptions {
  readonly number?: number;
  readonly since?: Since;
  readonly watch?: boolean;
  readonly long?: boolean;
  readonly output?: Format;
}

const NUMBER = 20;
/** Polling interval for `--watch`. */
const WATCH_EVERY_MS = 2_000;

export async function run(
  ports: CliPorts,
  cluster: string,
  options: EventsOptions,
): Promise<ExitCode> {
  const { output, clock, connect } = ports;
  await readSpec(connect().store, cluster);
  let since = sinceText(options.since, ports.now());
  let entries = await look(ports, cluster, since);
  if (entries.length === 0) output.note(nothing(cluster, options.since !== undefined));
  show(ports, newest(entries, options), options);
  // Include the entries that `--number` omitted, so that `--watch` does not report them as new.
  const seenKeys = new Set(entries.map(keyOfEntry));
  while (options.watch === true && (await clock.pause(WATCH_EVERY_MS))) {
    since = entries.at(-1)?.at ?? since;
    entries = await look(ports, cluster, since);
    const added = entries.filter((entry) => !seenKeys.has(keyOfEntry(entry)));
    for (const entry of added) seenKeys.add(keyOfEntry(entry));
    show(ports, added, options);
  }
  return DONE;
}

const nothing = (cluster: string, isBounded: boolean): string =>
  `No events for ${cluster} ${isBounded ? 'in this period' : 'yet'}.`;

function sinceText(since: Since | undefined, now: Date): string | null {
  if (since === undefined) return null;
  return 'at' in since ? since.at : new Date(now.getTime() - since.agoMs).toISOString();
}

/** Returns the most recent entries. The default limit does not apply with `--since`. */
function newest(
  entries: readonly HistoryEntry[],
  { number, since }: EventsOptions,
): readonly HistoryEntry[] {
  const count = number ?? (since === undefined ? NUMBER : entries.length);
  return count === 0 ? [] : entries.slice(-count);
}

async function look(
  ports: CliPorts,
  cluster: string,
  since: string | null,
): Promise<readonly HistoryEntry[]> {
  const { entries, silence } = await historyOf(ports, cluster, since);
  if (silence !== null)
    ports.output.note(
      `Showing only recent events because the full history is unavailable: ${silence}`,
    );
  return entries;
}

function show(
  { output }: CliPorts,
  entries: readonly HistoryEntry[],
  { output: format, watch, long }: EventsOptions,
): void {
  if (format === undefined) {
    for (const entry of entries) output.print(entryText(entry, long === true, output.paint));
  } else if (watch !== true) output.print(serialised(entries, format));
  // With `--watch` the list is never complete, so serialize each entry separately.
  else {
    for (const entry of entries) {
      output.print(format === 'json' ? JSON.stringify(entry) : serialised([entry], format));
    }
  }
}

function entryText(entry: HistoryEntry, isLong: boolean, paint: Paint): string {
  const { at, term, rule, message, durationMs, generation, appliedBy, evidence } = entry;
  const head = `${paint('dim', at)}  term ${term}  ${paint('dim', `[${rule}]`)}`;
  const facts = [
    ...(generation === undefined ? [] : [`generation ${generation} (${appliedBy ?? 'unknown'})`]),
    ...(durationMs === undefined ? [] : [`completed in ${formatDuration(durationMs)}`]),
  ].join(', ');
  const details = isLong ? [facts, ...(evidence ?? [])].filter((line) => line !== '') : [];
  return [head, fold(message, 2), ...details.map((line) => paint('dim', fold(line, 4)))].join('\n');
}
