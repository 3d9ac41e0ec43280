import { type ClusterView } from '../../core/situation';

/** Explains why the backup list may be incomplete. Null if every server has sent a report. */
export function describeUnlistedBackups({ servers }: ClusterView): string | null {
  const names = servers.filter(({ lastReport }) => lastReport === null).map(({ name }) => name);
  return names.length === 0
    ? null
    : `the operator has not received a backup list from ${names.join(', ')}`;
}
