/** Rules that report stalled or failing data disks. */
import { nonEmpty } from '../../base/objects';
import { findDiskFailoverBlocker } from '../../availability/failover/disk-failure';
import { describeDiskFault, findDiskFault } from '../../swarm/servers/disk-health';
import { type ServerView } from '../../model/situation';
import { rule, type Rule } from './rule';

export const diskHealthRules: readonly Rule[] = [
  rule<string>({
    id: 'primary-disk-fault',
    about:
      'The primary cannot commit because its data disk is hung or returning errors, and a failover has not started.',
    when: (view) => {
      const { primary, state } = view;
      const fault = findDiskFault(primary);
      if (primary === null || fault === null || state.change?.phase === 'electing') return null;
      return [describeDiskFault(primary), findDiskFailoverBlocker(view, fault)]
        .filter((part) => part !== null)
        .join('; ');
    },
    condition: { type: 'Ready', reason: 'WritesBlocked' },
  }),
  rule<readonly ServerView[]>({
    id: 'data-disk-fault',
    about:
      "A server's data disk is hung or returning errors. The server cannot be promoted until the disk recovers.",
    when: ({ servers }) => nonEmpty(servers.filter((server) => findDiskFault(server) !== null)),
    because: (found) => found.map(describeDiskFault).join('; '),
    condition: (found) => ({
      type: 'DataVolume',
      reason: found.some((server) => findDiskFault(server)?.state === 'failing')
        ? 'DiskFailing'
        : 'DiskStalled',
    }),
  }),
];
