/** Validation of `spec.archive.remote` that the schema cannot express. */
import { DEFAULTS } from '../../model/spec/generated';
import { type SpecDraft } from '../../model/spec/draft';
import { type ExistingCluster } from '../../model/spec/existing-clusters';
import {
  createFieldError,
  createFieldWarning,
  type ValidationFinding,
} from '../../model/spec/findings';
import { parseHostKey } from './spec';

const AT = 'spec.archive.remote';

export const checkOffSiteSpec = (spec: SpecDraft, own?: ExistingCluster): ValidationFinding[] => [
  ...checkDestination(spec),
  ...checkVolume(spec, own),
  ...checkRetention(spec),
];

/** The servers write to this volume. A cluster that already uses it must remain editable. */
function checkVolume(
  { archive }: SpecDraft,
  own: ExistingCluster | undefined,
): ValidationFinding[] {
  const volume = archive?.remote?.volume;
  if (volume?.startsWith('pgswarm.') !== true) return [];
  const create = volume === own?.archive?.remote?.volume ? createFieldWarning : createFieldError;
  const message =
    'volumes whose names start with "pgswarm." hold the data and archives of clusters';
  const hint = 'create a volume with a different name on the off-site storage, such as backups-nfs';
  return [create(`${AT}.volume`, message, hint)];
}

function checkRetention({ archive, backup }: SpecDraft): ValidationFinding[] {
  if (
    archive?.remote?.retention === undefined ||
    Object.keys(backup?.retention ?? DEFAULTS.backup.retention).length > 0
  ) {
    return [];
  }
  const message = 'nothing expires, because the store keeps every backup that the servers keep';
  return [
    createFieldWarning(
      `${AT}.retention`,
      message,
      'set `keep` or `maxAge` in `spec.backup.retention`',
    ),
  ];
}

function checkDestination({ archive }: SpecDraft): ValidationFinding[] {
  const remote = archive?.remote;
  if (remote === undefined) return [];
  // Check which keys are present, regardless of their values. An invalid destination still counts
  // as specified, and its error is reported separately.
  const destinations = ['s3', 'sftp', 'azure', 'volume'].filter((name) => name in remote);
  if (destinations.length !== 1) {
    const message =
      destinations.length === 0
        ? 'no off-site destination is specified'
        : 'only one off-site destination is allowed';
    return [createFieldError(AT, message, 'specify one of `s3`, `sftp`, `azure` and `volume`')];
  }
  const { hostKey } = remote.sftp ?? {};
  if (hostKey !== undefined && parseHostKey(hostKey) === null) {
    const hint =
      'use the line that `ssh-keyscan -t ed25519 -p PORT HOST` prints, not a fingerprint';
    return [createFieldError(`${AT}.sftp.hostKey`, 'invalid public key', hint)];
  }
  const { endpoint } = remote.s3 ?? remote.azure ?? {};
  if (endpoint?.startsWith('http://') !== true) return [];
  const message = 'plain HTTP exposes the names of clusters, backups and files in transit';
  return [
    createFieldWarning(
      `${AT}.${destinations.join()}.endpoint`,
      message,
      'use https:// unless the store is on a private network',
    ),
  ];
}
