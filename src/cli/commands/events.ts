/** `pgswarm events`: shows the event history from the operators' volumes and the state record. */
import { historyEntryKey, type HistoryEntry } from '../../core/reconcile/history';
import { formatDuration } from '../../core/base/quantities';
import { resolveTimeOption } from '../arguments';
import { readSpec } from '../cluster';
import { loadEventHistory } from '../history';
import { wrapText, serializeOutput, type TextStyler, type OutputOptions } from '../text/output';
import { type CliPorts } from '../ports';

export interface EventsOptions extends OutputOptions {
  readonly number?: number;
  readonly since?: string;
  readonly watch?: boolean;
  readonly long?: boolean;
}

const DEFAULT_EVENT_COUNT = 20;
/** The rules whose events are minor steps of a larger change. The text shows them only with `--long`. */
const MINOR_RULES =
  /^(contract-|(image|settings)-check-|record-volume$)|(network|secrets?)-create$/;
/** Polling interval for `--watch`. */
const WATCH_EVERY_MS = 2_000;

export async function run(ports: CliPorts, cluster: string, options: EventsOptions): Promise<void> {
  const { output, clock, connect } = ports;
  await readSpec(connect().store, cluster);
  let since =
    options.since === undefined
      ? null
      : new Date(resolveTimeOption(ports, options.since)).toISOString();
  let entries = await fetchEntries(ports, cluster, since, options);
  const period = options.since === undefined ? 'yet' : 'in this period';
  if (entries.length === 0) output.note(`No events for ${cluster} ${period}.`);
  printEntries(ports, selectRecentEntries(entries, options), options);
  // Mark all entries as seen, including those cut off by `--number`, so that `--watch` does not
  // report them as new.
  const seenKeys = new Set(entries.map(historyEntryKey));
  while (options.watch === true && (await clock.pause(WATCH_EVERY_MS))) {
    since = entries.at(-1)?.at ?? since;
    entries = await fetchEntries(ports, cluster, since, options);
    const added = entries.filter((entry) => !seenKeys.has(historyEntryKey(entry)));
    for (const entry of added) seenKeys.add(historyEntryKey(entry));
    printEntries(ports, added, options);
  }
}

/** Returns the most recent entries. The default limit does not apply with `--since`. */
function selectRecentEntries(
  entries: readonly HistoryEntry[],
  { number, since }: EventsOptions,
): readonly HistoryEntry[] {
  const count = number ?? (since === undefined ? DEFAULT_EVENT_COUNT : entries.length);
  return count === 0 ? [] : entries.slice(-count);
}

async function fetchEntries(
  ports: CliPorts,
  cluster: string,
  since: string | null,
  { long, output }: EventsOptions,
): Promise<readonly HistoryEntry[]> {
  const { entries, operatorError } = await loadEventHistory(ports, cluster, since);
  if (operatorError !== null) {
    ports.output.note(
      `Showing only recent events because the full history is unavailable: ${operatorError}`,
    );
  }
  const showsAll = long === true || output !== undefined;
  return entries.filter(({ rule }) => showsAll || !MINOR_RULES.test(rule));
}

function printEntries(
  { output }: CliPorts,
  entries: readonly HistoryEntry[],
  { output: format, watch, long }: EventsOptions,
): void {
  if (format === undefined) {
    for (const entry of entries) output.print(formatEntry(entry, long === true, output.paint));
  } else if (watch !== true) output.print(serializeOutput(entries, format));
  // With `--watch`, the output is an unbounded stream, so serialize each entry separately.
  else {
    for (const entry of entries) {
      output.print(format === 'json' ? JSON.stringify(entry) : serializeOutput([entry], format));
    }
  }
}

function formatEntry(entry: HistoryEntry, isLong: boolean, paint: TextStyler): string {
  const { at, term, rule, message, durationMs, generation, appliedBy, evidence } = entry;
  const head = `${paint('dim', at)}  term ${term}  ${paint('dim', `[${rule}]`)}`;
  const facts = [
    ...(generation === undefined ? [] : [`generation ${generation} (${appliedBy ?? 'unknown'})`]),
    ...(durationMs === undefined ? [] : [`completed in ${formatDuration(durationMs)}`]),
  ].join(', ');
  const details = isLong ? [facts, ...(evidence ?? [])].filter((line) => line !== '') : [];
  return [
    head,
    wrapText(message, 2),
    ...details.map((line) => paint('dim', wrapText(line, 4))),
  ].join('\n');
}
