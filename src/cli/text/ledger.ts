/** Formats the ledger of data lost in failovers or discarded by restores. */
import { type Divergence } from '../../core/protocol';
import { type Loss, type LastChange } from '../../core/state';
import { type Status } from '../../core/status';
import { ago, sizeText } from './quantity-text';
import { lossVerdict } from '../../core/failover/data-loss';

/** Number of entries to show. Older entries are available with `-o json`. */
const LINES_MAX = 3;

/** One line for each loss, newest last. */
export function ledgerLines(
  { cluster, losses, givenUp }: Pick<Status, 'cluster' | 'losses' | 'givenUp'>,
  now: Date,
): readonly string[] {
  const all = [...losses, ...givenUp].toSorted(
    (a, b) => Date.parse(a.at) - Date.parse(b.at) || a.term - b.term,
  );
  const earlier = all.length - LINES_MAX;
  const before = earlier > 0 ? [`and ${earlier} earlier: pgswarm status ${cluster} -o json`] : [];
  return [...all.slice(-LINES_MAX).map((loss) => lossText(loss, now)), ...before];
}

function lossText(loss: Loss, now: Date): string {
  const { term, server, at, estimatedBytes, measured } = loss;
  const when = `${headingOf(loss)} in term ${term}, ${ago(at, now)} ago`;
  if (measured !== null) return `${when}: ${measuredText(server, measured)}`;
  const size = estimatedBytes === null ? '' : `at least ${sizeText(estimatedBytes)}, `;
  return `${when}: ${size}not verified by ${server}`;
}

function headingOf({ measured, isGivenUp, isUnacknowledged }: Loss): string {
  if (isGivenUp === true) return 'given up by a restore';
  if (isUnacknowledged === true) return 'unconfirmed commits discarded';
  return measured === null ? 'loss unknown' : 'lost';
}

/** Summarizes the data loss of a switchover or failover. */
export function lossSummary(change: LastChange): string {
  const size = sizeText(change.lostBytes);
  switch (lossVerdict(change)) {
    case 'none':
      return 'nothing lost';
    case 'measured':
      return `${size} lost`;
    case 'unknown':
      return change.lostBytes === 0 ? 'loss unknown' : `loss unknown (at least ${size})`;
  }
}

function measuredText(server: string, loss: Divergence): string {
  const { transactions, bytes, fromLsn, toLsn, keptIn } = loss;
  const count =
    transactions === 0
      ? 'no transaction'
      : `${transactions} transaction${transactions === 1 ? '' : 's'}`;
  return `${count}, ${sizeText(bytes)} (${fromLsn}..${toLsn}), kept in ${keptIn} on ${server}`;
}
