/** Announces failovers, their data loss, and the return of the former primary. */
import { getDataLossStatus } from '../../availability/failover/data-loss';
import { formatSize } from '../../base/quantities';
import { type DataLoss, type DataLossStatus } from '../../model/state';
import { type ClusterStatus } from '../status';
import { runbookOf, type Announced, type Notification } from './types';

export function trackFailovers(
  before: Announced | undefined,
  status: ClusterStatus,
  now: string,
): Pick<Announced, 'events' | 'replaced'> & { readonly due: readonly Notification[] } {
  const events = [...listFailovers(status), ...listLosses(status)];
  const fresh = events.filter(
    ({ id }) => before?.isUnseen !== true && before?.events.includes(id) === false,
  );
  const due = [...fresh, ...listDisprovedLosses(before, status, now)];
  const replaced: Record<string, string> = {};
  for (const [id, server] of Object.entries(before?.replaced ?? {})) {
    const message = describeReturn(server, status);
    if (message === null) replaced[id] = server;
    else {
      const summary = 'the cluster has recovered from the failover';
      due.push({
        id: `${id}/recovery`,
        kind: 'recovery',
        cluster: status.cluster,
        at: now,
        summary,
        message,
        runbook: null,
      });
    }
  }
  const failover = fresh.find(({ kind }) => kind === 'failover');
  if (failover !== undefined) replaced[failover.id] = status.lastChange?.from ?? '';
  return {
    due,
    events: events.map(({ id }) => id),
    ...(Object.keys(replaced).length === 0 ? {} : { replaced }),
  };
}

function describeReturn(
  name: string,
  { servers, conditions, primary }: ClusterStatus,
): string | null {
  if (!conditions.some(({ type, status }) => type === 'Ready' && status === 'True')) return null;
  const server = servers.find((each) => each.name === name);
  if (server === undefined) return `${name} was removed from the cluster`;
  if (name === primary) return `${name} is the primary again`;
  return server.streaming || server.state === 'ready to take over'
    ? `${name} has rejoined as a standby`
    : null;
}

const describeOutcome = (loss: DataLossStatus): string =>
  loss === 'none'
    ? 'No data was lost'
    : `Data ${loss === 'unknown' ? 'may have been' : 'was'} lost`;

function listFailovers({ cluster, lastChange, servers }: ClusterStatus): readonly Notification[] {
  if (lastChange?.kind !== 'failover') return [];
  const { from, to, at, reason = 'the cause is unknown' } = lastChange;
  const node = servers.find(({ name }) => name === from)?.node;
  const outcome = describeOutcome(getDataLossStatus(lastChange));
  return [
    {
      id: `${cluster}/failover/${at}`,
      kind: 'failover',
      cluster,
      at,
      summary: `failover from ${from ?? 'the primary'} to ${to}`,
      message: `${outcome}. ${from ?? 'The primary'}${node == null ? '' : ` on node ${node}`} was replaced: ${reason}. For details, run: pgswarm events ${cluster}`,
      runbook: runbookOf('PrimaryAsDeclared'),
    },
  ];
}

const listLosses = ({ cluster, losses }: ClusterStatus): readonly Notification[] =>
  losses
    .filter(
      ({ isUnacknowledged, measured }) =>
        isUnacknowledged !== true &&
        (measured?.transactions !== 0 || measured.isIncomplete === true),
    )
    .map((loss) => ({
      id: `${cluster}/loss/${loss.at}/${loss.measured === null ? 'estimated' : 'measured'}`,
      kind: 'data-loss',
      cluster,
      at: loss.at,
      summary: `a failover ${loss.measured === null ? 'may have lost' : 'lost'} data`,
      message: describeLoss(loss),
      runbook: runbookOf('DataLost'),
    }));

const ESTIMATED_LOSS = /\/loss\/(.+)\/estimated$/;

/** Ends the alarm of a suspected loss that is no longer listed, if the last failover lost nothing. */
function listDisprovedLosses(
  before: Announced | undefined,
  status: ClusterStatus,
  now: string,
): readonly Notification[] {
  const { cluster, lastChange } = status;
  if (lastChange?.kind !== 'failover' || getDataLossStatus(lastChange) !== 'none') return [];
  const listed = listLosses(status).map(({ at }) => at);
  return (before?.events ?? [])
    .flatMap((id) => ESTIMATED_LOSS.exec(id)?.[1] ?? [])
    .filter((at) => !listed.includes(at))
    .map((at) => ({
      id: `${cluster}/loss/${at}/none`,
      kind: 'recovery',
      cluster,
      at: now,
      runbook: null,
      summary: 'the failover lost no data',
      message: `${lastChange.to} has every commit of the former primary`,
    }));
}

function describeLoss({ server, measured, estimatedBytes }: DataLoss): string {
  if (measured !== null) {
    const bound = measured.isIncomplete === true ? 'at least ' : '';
    return `transactions that only ${server} had: ${bound}${measured.transactions}`;
  }
  const estimate =
    estimatedBytes === null || estimatedBytes === 0
      ? ''
      : `, and is estimated at ${formatSize(estimatedBytes)} of WAL`;
  return `the loss is measured when ${server} returns${estimate}`;
}
