import { findOffSiteStore } from '../../core/backups/off-site/status';
import { keepsMoreOffSite } from '../../core/backups/off-site/uploader';
import { type ClusterView } from '../../core/model/situation';

/** Explains why the backup list may be incomplete. Null if the servers and the store are known. */
export function describeUnlistedBackups(view: ClusterView): string | null {
  const names = view.servers
    .filter(
      ({ lastReport: last }) =>
        last === null ||
        (last.archive === null && (last.problem !== null || last.volume.kind !== 'tagged')),
    )
    .map(({ name }) => name);
  if (names.length > 0) {
    return `the operator has not received a backup list from ${names.join(', ')}`;
  }
  return keepsMoreOffSite(view.spec) && findOffSiteStore(view) === null
    ? 'the off-site store has not been listed recently'
    : null;
}
