/** Formats the off-site status as a one-line summary. */
import { type OffSiteStatus } from './status';
import { formatCount } from '../../base/plural';

export function formatOffSiteSummary(status: OffSiteStatus): string {
  const { restorableUntil, problem, progress, oldKeysNeeded, warnings = [] } = status;
  const headline =
    restorableUntil == null
      ? 'no verified recovery point'
      : `restorable up to ${restorableUntil.replace(/\.\d+Z$/, 'Z')}`;
  const keys =
    oldKeysNeeded == null
      ? []
      : [
          oldKeysNeeded
            ? 'the old encryption key is still needed'
            : 'the old encryption key is no longer needed for this location (keep it for backups in any other)',
        ];
  const problems = problem === null ? [] : [problem];
  const uploads = progress === undefined ? [] : [progress];
  return [headline + details(status), ...uploads, ...keys, ...problems, ...warnings].join('; ');
}

function details({ server, backups, waiting }: OffSiteStatus): string {
  if (server === null) return '';
  const facts = [
    ...(backups === null ? [] : [formatCount(backups, 'backup')]),
    ...(waiting === null || waiting === 0 ? [] : [`${formatCount(waiting, 'file')} waiting`]),
    `uploader ${server}`,
  ];
  return ` (${facts.join(', ')})`;
}
